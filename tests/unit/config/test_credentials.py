"""The refusals of settings that would expose a credential, or do without one."""

from __future__ import annotations

import pytest

from hbcore.admin.check.secrets import find_witness_leaks
from hbcore.config import credentials
from hbcore.config.load import parse_valid
from hbcore.config.lvs import ldirectord
from hbcore.config.parsers import authkeys
from hbcore.model.config import ClusterConfig

HA_CF = "node n1 n2\nbcast eth0\n"


def load(resource: str = "db", options: str = "", ha_cf: str = HA_CF) -> ClusterConfig:
    yaml = f"schema: 1\ngroups: {{192.0.2.1: {{{options}}}}}\n"
    texts = {"ha.cf": ha_cf, "haresources": f"n1 192.0.2.1 {resource}\n", "hbcore.yaml": yaml}
    config = parse_valid({name: text.encode() for name, text in texts.items()})
    assert config is not None
    return config


def list_refused(config: ClusterConfig) -> list[str]:
    problems = credentials.find_secret_arguments(config)
    assert "CANARY" not in repr(problems)
    return [problem.code for problem in problems if problem.is_refusal]


@pytest.mark.parametrize(
    ("resource", "options", "codes"),
    [
        ("db::password=CANARY", "", ["secret-in-arguments"]),
        ("db", "resources: {db: {params: {password_file: secrets/db}}}", ["secret-in-arguments"]),
        ("db", "resources: {db: {secrets: {password: secrets/db}}}", []),
        ("ocf:a:db::password=CANARY", "", []),
        ("ocf:a:db", "resources: {db: {params: {password_file: secrets/db}}}", []),
        ("Filesystem:://nas/a::/a::cifs::user=u,password=CANARY", "", ["secret-in-mount-options"]),
        ("Filesystem:://nas/a::/a::cifs::credentials=/etc/nas", "", []),
    ],
)
def test_resource_is_refused_if_a_process_would_have_its_password(
    resource: str, options: str, codes: list[str]
) -> None:
    assert list_refused(load(resource, options)) == codes


@pytest.mark.parametrize(
    ("command", "is_refused"),
    [
        ("/bin/client --password=CANARY", True),
        ("/bin/client -u monitor -pCANARY ping", True),
        ("/bin/mysqladmin -pCANARY ping", True),
        ("/bin/curl https://me:CANARY@localhost/", True),
        ("/bin/client --password CANARY", True),
        ("/bin/sh -c 'client --api-key CANARY ping'", True),
        ("/bin/curl -fsu me:CANARY https://localhost/", True),
        ("/bin/curl --user me:CANARY https://localhost/", True),
        ("/bin/curl -H 'Authorization: Bearer CANARY' https://localhost/", True),
        ("/bin/redis-cli -h localhost -a CANARY ping", True),
        ("/bin/client --password-file=/etc/client", False),
        ("/bin/client --password-file /etc/client --token /etc/token --no-password db", False),
        ("/bin/client --password --quiet", False),
        ("/bin/sh -c 'client --password $PW'", False),
        ("/bin/curl --negotiate -u : https://localhost/", False),
        ("/bin/curl -u me https://localhost:8443/", False),
        ("/bin/docker exec -u www:www web curl http://localhost/", False),
        ("/bin/sudo -u postgres pg_isready -p5432", False),
        ("/bin/ss -u -plnt", False),
        ("/bin/sh -c 'MYSQL_PWD=$(cat /etc/client) mysqladmin ping'", False),
    ],
)
def test_command_with_a_password_is_refused(command: str, is_refused: bool) -> None:
    for options in (f'hooks: {{active: "{command}"}}', f'resources: {{db: {{check: {{run: "{command}"}}}}}}'):
        assert list_refused(load(options=options)) == ["secret-in-command"] * is_refused


def test_respawned_program_with_a_password_is_refused() -> None:
    assert list_refused(load(ha_cf=f"{HA_CF}respawn root /bin/client --token=CANARY\n")) == ["secret-in-program"]


@pytest.mark.parametrize(
    "options", ["hooks: {active: {run: a, SECRETS}}", "resources: {db: {check: {run: a, SECRETS}}}"]
)
def test_secrets_of_a_command_are_distributed_and_part_of_the_digest(options: str) -> None:
    first, second = (load(options=options.replace("SECRETS", f"secrets: {{PW: secrets/{n}}}")) for n in "ab")
    assert first.list_secret_files("n1") == ("secrets/a",) and first.digest() != second.digest()


def test_path_of_a_secret_is_no_leak_to_a_witness() -> None:
    yaml = b"schema: 1\nwitness: [n3]\ngroups: {db: {resources: {db: {secrets: {password: secrets/db}}}}}\n"
    assert not find_witness_leaks({"ha.cf": b"node n1 n2 n3\n", "haresources": b"n1 db\n", "hbcore.yaml": yaml})


@pytest.mark.parametrize(("links", "count"), [("serial /dev/ttyS0", 0), ("serial /dev/ttyS0\nbcast eth0", 1)])
@pytest.mark.parametrize(
    ("keys", "codes"),
    [
        ("1 crc", ["key-crc-network"]),
        (f"1 sha256 {'a' * 64}\n2 crc", ["key-crc-network"]),
        (f"1 sha256 {'a' * 64}\n2 sha1 HI!", ["key-guessable"]),
        ("1 sha1 verystrongsecretkey", ["key-guessable"]),
        ("1 sha1 0576e27920f46d9", ["key-guessable"]),
        ("1 sha1 0576e27920f46d92", []),
        ("1 sha1 k7w2mzq9x4vbt8rjn3dhg5", []),
    ],
)
def test_forgeable_key_is_refused_on_a_network_even_if_another_signs(
    links: str, count: int, keys: str, codes: list[str]
) -> None:
    config = load(ha_cf=f"node n1 n2\n{links}\n")
    problems = credentials.find_forgeable_keys(config, authkeys.parse(f"auth 1\n{keys}\n")[0])
    assert [problem.code for problem in problems if problem.is_refusal] == codes * count


@pytest.mark.parametrize(
    ("options", "codes"),
    [
        ("service=imaps\n login=me\n passwd=x", ["lvs-needs-verifycert"]),
        ("service=https\n login=token", ["lvs-needs-verifycert"]),
        ("service=imaps\n login=me\n passwd=x\n verifycert=no", []),
        ("service=imaps", []),
        ("checktype=external\n checkcommand=/bin/client --password=x", ["secret-in-program"]),
    ],
)
def test_balancer_check_that_would_reveal_its_password_is_refused(options: str, codes: list[str]) -> None:
    director, problems = ldirectord.parse(f"virtual=192.0.2.1:443\n real=192.0.2.2:443 gate\n {options}\n")
    assert [problem.code for problem in problems if problem.is_refusal] == codes
    assert not director.services[0].verifycert, "an upgrade must not fail a server whose certificate is self-signed"
