"""Secrets that are written out in the shared files, which a witness would receive."""

from __future__ import annotations

import pytest

from hbcore.admin.change.version_sync import export_outline, export_to_witness
from hbcore.admin.check.secrets import find_witness_leaks
from hbcore.api.methods import is_open_to_witness
from hbcore.host.storage.config_versions import StoredVersion

FILES = {"ha.cf": "node a b c\nbcast eth0\n", "haresources": "a db\n", "hbcore.yaml": "schema: 1\nwitness: [c]\n"}
PARAMS = "groups: {db: {resources: {db: {params: {%s}}}}}"


def build_files(name: str, addition: str) -> dict[str, bytes]:
    texts = {**FILES, name: FILES.get(name, "") + addition + "\n"}
    return {file: text.encode() for file, text in texts.items()}


@pytest.mark.parametrize(
    ("file", "addition", "line", "code"),
    [
        ("ha.cf", "respawn root /bin/agent --token=CANARY", 3, "witness-sees-command"),
        ("haresources", "a app::password=CANARY", 2, "witness-sees-password"),
        ("haresources", "a Filesystem:://nas/x::/x::cifs::user=a,password=CANARY", 2, "witness-sees-password"),
        ("hbcore.yaml", PARAMS % "password: CANARY", 3, "witness-sees-password"),
        ("hbcore.yaml", PARAMS % "dsn: 'pg://app:CANARY@db'", 3, "witness-sees-password"),
        ("hbcore.yaml", "checks: {unused: {http: 'http://app:CANARY@db/'}}", 3, "witness-sees-command"),
        ("hbcore.yaml", "groups: {db: {hooks: {active: move-ip --token=CANARY}}}", 3, "witness-sees-command"),
        ("hbcore.yaml", "alerts: {to: ['https://chat.example.com/CANARY']}", 3, "witness-sees-alert-url"),
        ("ldirectord.cf", 'virtual=10.0.0.1:3306\n    passwd = "CANARY"', 2, "witness-sees-lvs-password"),
    ],
)
def test_written_out_secret_is_an_error_only_with_a_witness(file: str, addition: str, line: int, code: str) -> None:
    files = build_files(file, addition)
    (problem,) = find_witness_leaks(files)
    assert (problem.location.file, problem.location.line, problem.code) == (file, line, code)
    assert "CANARY" not in repr(problem)
    files["hbcore.yaml"] = files["hbcore.yaml"].replace(b"[c]", b"[]")
    assert find_witness_leaks(files) == ()


@pytest.mark.parametrize(
    ("file", "addition"),
    [
        ("hbcore.yaml", PARAMS % "password_file: secrets/db"),
        ("hbcore.yaml", "checks: {passenger: {run: check --token-file=/etc/token}}"),
        ("hbcore.yaml", "alerts: {to: [/etc/ha.d/alerts.secret, secrets/alert-ops.0123456789ab]}"),
        ("ldirectord.cf", '#   passwd = "test"'),
    ],
)
def test_reference_to_a_secret_is_accepted(file: str, addition: str) -> None:
    assert find_witness_leaks(build_files(file, addition)) == ()


@pytest.mark.parametrize(
    ("changes", "is_sent"),
    [({}, True), ({"haresources": b"a db::password=x\n"}, False), ({"hbcore.yaml": b"schema: 1\n"}, False)],
)
def test_witness_fetches_only_versions_that_were_checked_for_it(changes: dict[str, bytes], is_sent: bool) -> None:
    files: dict[str, bytes | None] = {**build_files("ha.cf", ""), **changes}
    version = StoredVersion(number=1, id="1", at=1.0, files=files, command="mysql -pCANARY", reason="CANARY")
    assert bool(export_to_witness(version).files) is is_sent
    assert ("CANARY" in repr(export_to_witness(version))) is is_sent
    assert "CANARY" not in repr(export_outline(version))


def test_witness_cannot_ask_for_the_version_of_a_server() -> None:
    assert is_open_to_witness("version", b'{"id": "1", "for_witness": true}')
    assert not is_open_to_witness("version", b'{"id": "1"}')
    assert not is_open_to_witness("version", b'{"id": "", "for_witness": true}')
    assert is_open_to_witness("versions", b'{"for_witness": true}')
    assert not is_open_to_witness("versions", b"{}")
