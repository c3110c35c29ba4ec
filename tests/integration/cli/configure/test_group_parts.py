"""Edit resources, health checks, constraints and real servers with hbctl, judged by the configuration that results."""

from __future__ import annotations

import codecs
import json
import shlex
import shutil
from pathlib import Path
from typing import Any

import pytest

from hbcore.admin.change import commit_checks
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups.file_editor import read_group_definition
from hbcore.config.load import load_config
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import SECOND, AllFail, GroupDef, OnFail
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module

WEB, DNS = "192.168.100.100", "192.168.100.101"
YAML = f"""\
schema: 1
groups:
  # the shop
  {WEB}:
    name: web
  {DNS}: {{name: dns}}  # internal
"""


@pytest.fixture
def place(tmp_path: Path) -> Path:
    return write_config(tmp_path / "ha.d", {**BASE, "hbcore.yaml": YAML})


def hbctl(place: Path, line: str, stdin: str = "") -> tuple[int, Any]:
    result = run_module("hbcore.cli.hbctl", [*shlex.split(line), "--config", str(place), "--json"], stdin=stdin)
    assert result.stdout, result
    return result.returncode, json.loads(result.stdout)


def change(place: Path, line: str, stdin: str = "") -> None:
    """Make a change. Repeating it, in the form of its equivalent command, must succeed and change nothing."""
    code, first = hbctl(place, line, stdin)
    assert (code, first.get("changed")) == (0, True), first
    code, second = hbctl(place, line if stdin else first["command"].removeprefix("hbctl "), stdin)
    assert (code, second.get("changed"), second.get("command")) == (0, False, first["command"]), second


def load_group(place: Path, index: int) -> GroupDef:
    config = load_config(place).config
    assert config is not None
    return config.groups[index]


def read_files(place: Path) -> tuple[str, str]:
    return (place / "haresources").read_text(), (place / "hbcore.yaml").read_text()


@pytest.mark.system
def test_group_commands_can_be_repeated(place: Path) -> None:
    change(place, "group add 192.168.100.110 Filesystem::/dev/a::/a::ext4 --name db --runs-with web --failover manual")
    change(place, "group edit db --failback 'after 5m'")
    group = load_group(place, 2)
    assert (group.failback_delay_ns, group.runs_with) == (300 * SECOND, (WEB,))
    change(
        place, "group edit db --add 192.168.100.111 --add named::x=1 --after Filesystem --runs-with '' --failback ''"
    )
    group = load_group(place, 2)
    assert ([r.name for r in group.resources[1:]], group.runs_with) == (["192.168.100.111", "Filesystem", "named"], ())
    change(place, "group edit db --drop named --set 192.168.100.111 192.168.100.112")
    change(place, "group edit web --starts-after db")
    change(place, "group remove db")
    assert read_files(place) == (BASE["haresources"], YAML)


@pytest.mark.parametrize(
    "line",
    [
        "resource add web named tsig_key=-",
        "resource add web named::credentials=-::port=53",
        "group edit web --add named::auth=-",
        "fence add node1 fence_wti ip=a password_file=-",
        "resource add web named keyfile=-",
        "resource add web named TOKEN_PATH=-",
    ],
)
def test_dash_that_was_meant_as_a_prompt_is_not_stored(place: Path, line: str) -> None:
    code, answer = hbctl(place, f"{line} --yes", "hunter22\n")
    assert (code, answer["error"]["code"]) == (1, "password-not-secret")
    assert read_files(place) == (BASE["haresources"], YAML)


def test_dash_is_a_value_of_an_ordinary_parameter(place: Path) -> None:
    change(place, "resource add web named::log=- output=-")
    assert load_group(place, 0).resources[-1].args == ("log=-", "output=-")


@pytest.mark.system
def test_resource_keeps_any_parameter_value_and_its_password(place: Path) -> None:
    value = "-p 5433 # a::b=c\n'd'"
    change(place, f"resource add web named {shlex.quote(f'options={value}')} password=- --stop-timeout 2m", "x::y=z\n")
    change(place, "resource edit named --group web port=53 --monitor-interval never --on-fail move")
    resource = load_group(place, 0).resources[-1]
    assert resource.args == (f"options={value}", "port=53") and list(dict(resource.secrets)) == ["password"]
    assert [path.read_text() for path in place.glob("secrets/[!.]*")] == ["x::y=z\n"]
    policy = resource.policy
    assert (policy.stop_ns, policy.monitor_ns, policy.on_fail) == (120 * SECOND, 0, OnFail.MOVE)
    change(place, "resource edit named --group web options= --on-fail ''")
    resource = load_group(place, 0).resources[-1]
    assert (resource.args, resource.policy.on_fail) == (("port=53",), OnFail.RESTART)
    assert "y=z" not in json.dumps(hbctl(place, "config history")[1])
    change(place, "resource edit named --group web password=")
    change(place, "resource remove named --group web")
    assert read_files(place) == (BASE["haresources"], YAML)


def test_storage_is_not_appended_to_a_service(place: Path) -> None:
    for line in ("resource add web Filesystem device=nas:/a directory=/a", "group edit web --add LVM::data"):
        assert hbctl(place, line)[1]["error"]["code"] == "storage-needs-position"
    change(place, "resource add web Filesystem::nas:/a::/a::nfs --after '' --yes")
    assert load_group(place, 0).resources[0].is_storage


@pytest.mark.system
def test_storage_behind_a_service_does_not_satisfy_an_earlier_position(place: Path) -> None:
    share = "Filesystem::nas:/a::/a::nfs"
    late = f"group edit web --add named::x --after httpd --add {share} --after httpd"
    assert "mount-after-service" in json.dumps(hbctl(place, late)[1]) and not load_group(place, 0).has_storage
    change(place, f"{late} --late-mount accept")
    assert hbctl(place, f"resource add web {share} --after {WEB}")[1]["error"]["code"] == "resource-exists"
    change(place, f"group edit web --add {share} --after {WEB}")
    assert load_group(place, 0).resources[1].is_storage


def test_positional_argument_is_set_by_name(place: Path) -> None:
    change(place, "resource add web Filesystem device=/dev/a directory=/a fstype=ext4 --after 192.168.100.100")
    change(place, "resource edit Filesystem device=/dev/b options=noatime")
    assert " Filesystem::/dev/b::/a::ext4::noatime httpd\n" in read_files(place)[0]


@pytest.mark.system
def test_resources_of_one_agent_are_removed_by_the_names_that_they_had_together(place: Path) -> None:
    for name in "ab":
        change(place, f"group edit web --add Filesystem::/dev/{name}::/{name}::ext4 --after {WEB}")
    assert hbctl(place, "resource remove Filesystem")[1]["error"]["code"] == "ambiguous-resource"
    change(place, f"resource add dns Filesystem::/dev/c::/c::ext4 --after {DNS}")
    assert hbctl(place, "resource remove Filesystem")[1]["error"]["code"] == "resource-in-groups"
    services = [load_group(place, index).resources[-1].name for index in (0, 1)]
    for service in services:
        change(place, f"resource disable {service}")
    for device in "abc":
        change(place, f"resource remove Filesystem::/dev/{device}")
    for service in services:
        change(place, f"resource enable {service}")
    assert read_files(place) == (BASE["haresources"], YAML)


def list_findings(result: Any) -> dict[str, str]:
    return {finding["code"]: finding["text"] for finding in result["findings"][""]}


def test_second_instance_of_an_agent_is_announced_and_needs_its_full_name(place: Path) -> None:
    assert "resource-second-instance" not in list_findings(hbctl(place, "resource add web named")[1])
    assert "resource-second-instance" in list_findings(hbctl(place, "resource add web named x=1")[1])
    assert hbctl(place, "resource remove named --group web")[1]["error"]["code"] == "ambiguous-resource"
    change(place, "resource remove named::1 --group web")
    assert load_group(place, 0).resources[-1].args == ("x=1",)


def test_repeated_drop_does_not_remove_a_second_instance(place: Path) -> None:
    change(place, "group edit web --add named --add named::x=1")
    assert hbctl(place, "group edit web --drop named")[1]["error"]["code"] == "ambiguous-resource"
    change(place, "group edit web --drop named::1")
    assert load_group(place, 0).resources[-1].args == ("x=1",)


@pytest.mark.system
@pytest.mark.parametrize("check", ["http=http://{}/health", "http=https://{}:8443/", "tcp={}:80"])
def test_address_is_changed_only_together_with_its_check(place: Path, check: str) -> None:
    old, new = "192.168.100.110", "192.168.100.111"
    change(place, f"group add {old} named --name db --resource-check named {check.format(old)}")
    edit = f"group edit db --set {old} {new}"
    assert hbctl(place, edit)[1]["error"]["code"] == "change-checked-address"
    change(place, f"{edit} --resource-check named {check.format(new)}")
    change(place, "group remove db")


def test_address_is_not_removed_while_another_group_checks_it(place: Path) -> None:
    change(place, f"group check dns --name web-up --tcp {WEB}:80")
    assert hbctl(place, "group remove web")[1]["error"]["code"] == "change-checked-address"


def test_version_can_be_restored_whose_check_tests_a_later_address(place: Path) -> None:
    change(place, "group check dns --name later --tcp 192.168.100.110:80")
    change(place, "group add 192.168.100.110 named --name db")
    code, result = hbctl(place, "config rollback 2 --yes")
    assert (code, result["changed"]) == (0, True)
    assert ["192.168.100.110" in text for text in read_files(place)] == [False, True]


def test_group_and_its_checks_are_one_change(place: Path) -> None:
    checks = "--resource-check 2 'http=http://127.0.0.1/?a:b=c' --resource-check 2 fall=4 --check up link=lo"
    change(place, f"group add 192.168.100.110 named --name db --policy 2:stop_timeout=99 {checks} --all-fail stop")
    group = load_group(place, 2)
    check = group.resources[1].check
    assert check and (check.target, check.fall) == ("http://127.0.0.1/?a:b=c", 4)
    assert ([item.name for item in group.checks], group.all_fail) == (["up"], AllFail.STOP)
    described = read_group_definition(AdminContext(config_dir=place), "db")
    assert (described.members[1].policy, described.members[1].check["fall"]) == ({"stop_timeout": "99"}, "4")
    assert (described.checks, described.options["all_fail"]) == ({"up": {"link": "lo"}}, "stop")
    assert hbctl(place, "group edit db --check up port=1")[1]["error"]["code"] == "group-bad-check"
    change(place, "group edit db --resource-check named '' --check up ''")
    group = load_group(place, 2)
    assert (group.resources[1].check, group.checks, group.all_fail) == (None, (), AllFail.KEEP)
    change(place, "group remove db")
    assert read_files(place) == (BASE["haresources"], YAML)


def test_resource_that_is_moved_and_changed_keeps_its_policy_and_password(place: Path) -> None:
    change(place, "resource add web named x=1 password=- --stop-timeout 99", "secret\n")
    change(place, "resource add web 192.168.100.111")
    order = " ".join(f"--start-order {name}" for name in ("192.168.100.111", WEB, "named", "httpd"))
    change(place, f"group edit web {order} --set named 'named::x=2::password=****'")
    group = load_group(place, 0)
    assert (group.title, [item.name for item in group.resources]) == ("web", ["192.168.100.111", WEB, "named", "httpd"])
    assert (group.resources[2].args, group.resources[2].policy.stop_ns) == (("x=2",), 99 * SECOND)
    assert [(place / path).read_text() for path in group.secret_files] == ["secret\n"]


def test_added_address_never_renames_its_group(place: Path) -> None:
    (place / "haresources").write_text(BASE["haresources"] + "node1 named\n")
    for command in ("group edit web --add", "group edit named --add"):
        assert hbctl(place, f"{command} 192.168.100.111 --after ''")[1]["error"]["code"] == "group-address-first"
    change(place, "resource add named 192.168.100.111")
    assert [item.name for item in load_group(place, -1).resources] == ["named", "192.168.100.111"]


def test_group_without_an_address_does_not_pass_for_deleted_under_its_other_name(place: Path) -> None:
    (place / "haresources").write_text(BASE["haresources"] + "node1 named::a\nnode1 named::b\n")
    assert hbctl(place, "group remove named")[1]["error"]["code"] == "ambiguous-group"
    change(place, "group remove named::a")
    assert hbctl(place, "group remove named")[1]["error"]["code"] == "ambiguous-group"
    assert load_group(place, -1).name == "named::b"


def test_rename_can_be_repeated_but_changes_no_other_group(place: Path) -> None:
    change(place, "group edit web --name shop --failback manual")
    assert hbctl(place, "group edit web --name dns --failback manual")[1]["error"]["code"] == "unknown-group"


def test_change_of_a_shared_check_names_the_other_groups(place: Path) -> None:
    for line in ("group check web --name uplink --link lo", "group check dns --name uplink"):
        assert "check-shared" not in list_findings(hbctl(place, line)[1])
    assert "dns" in list_findings(hbctl(place, "group check web --name uplink --fall 7 --dry-run")[1])["check-shared"]


@pytest.mark.system
def test_checks_are_set_changed_and_removed(place: Path) -> None:
    change(place, "resource check httpd --run 'test -e /' --user root --fall 3")
    change(place, "resource check httpd --tcp 80 --interval 5s")
    change(place, "group check web --http http://127.0.0.1/health --all-fail stop")
    change(place, "group check web --rise 4")
    change(place, "group check web --name uplink --link lo")
    change(place, "group check dns --name uplink")
    group = load_group(place, 0)
    check = group.resources[1].check
    assert check and (check.target, check.interval_ns, check.fall, check.user) == (f"{WEB}:80", 5 * SECOND, 3, "")
    assert [(item.name, item.rise) for item in group.checks] == [("web-http", 4), ("uplink", 2)]
    assert group.all_fail is AllFail.STOP
    assert hbctl(place, "group check web --remove")[1]["error"]["code"] == "check-ambiguous"
    for line in ("group check web --name uplink", "group check web", "group check dns", "resource check httpd"):
        change(place, f"{line} --remove")
    assert read_files(place)[1] == YAML


@pytest.mark.system
def test_constraints_are_added_listed_and_removed(place: Path) -> None:
    change(place, f"constraint add web starts-after {DNS}")
    findings = hbctl(place, "constraint add web prefers-apart dns --dry-run")[1]["findings"][""]
    assert "constraint-not-strict" in [finding["code"] for finding in findings]
    change(place, "constraint add web prefers-apart dns")
    assert hbctl(place, "constraint add dns prefers-apart web")[1]["changed"] is False
    listed = {(item["group"], item["kind"], item["other"]) for item in hbctl(place, "constraint list")[1]}
    assert listed == {("web", "starts-after", "dns"), ("web", "prefers-apart", "dns")}
    assert (load_group(place, 0).starts_after, load_group(place, 1).prefers_apart) == ((DNS,), (WEB,))
    assert hbctl(place, "constraint add dns starts-after web")[0] == 1
    assert "`runs-with` of web" in hbctl(place, f"constraint add web runs-with {WEB}")[1]["error"]["text"]
    change(place, "constraint remove dns prefers-apart web")
    change(place, "constraint remove web starts-after dns")
    assert read_files(place)[1] == YAML


@pytest.mark.system
def test_dependent_has_one_primary_whose_storage_cannot_be_deleted(place: Path) -> None:
    change(place, "group add 192.168.100.110 Filesystem::nas:/a::/a::nfs --name share")
    change(place, "group edit web --runs-with share --starts-after share")
    assert "constraint-one-primary" in str(hbctl(place, "constraint add web runs-with dns")[1])
    assert hbctl(place, "group remove share")[1]["error"]["code"] == "group-storage-needed"
    assert hbctl(place, "resource remove Filesystem")[1]["error"]["code"] == "group-storage-needed"
    store = VersionStore(place)
    files = store.read_files()
    edited = {**files, "haresources": (files["haresources"] or b"").replace(b"Filesystem::nas:/a::/a::nfs", b"")}
    error = commit_checks.check_manual_edit(store, files, edited)
    assert error is not None and error.code == "group-storage-needed"
    change(place, "resource disable Filesystem")
    change(place, "group edit web --runs-with dns")
    change(place, "group remove share")


def test_real_server_is_added_to_an_empty_service(place: Path) -> None:
    text = f"virtual={WEB}:80\n    checktype=connect\n"
    (place / "ldirectord.cf").write_text(text)
    change(place, "lb add 10.0.0.1 --weight 3")
    assert "real=10.0.0.1:80 gate 3\n" in (place / "ldirectord.cf").read_text()
    for verb in ("drain", "restore", "remove"):
        change(place, f"lb {verb} 10.0.0.1 --service {WEB}:80")
    assert (place / "ldirectord.cf").read_text() == text


def test_removing_a_misspelled_name_says_what_exists(place: Path) -> None:
    code, result = hbctl(place, "resource remove http")
    (note,) = (finding for finding in result["findings"][""] if finding["code"] == "nothing-to-remove")
    assert (code, result["changed"]) == (0, False) and "httpd" in note["text"]


@pytest.mark.parametrize(
    ("line", "code"),
    [
        (f"group add {WEB} named", "group-exists"),
        ("group add 192.168.100.101/24/eth0 named --prefer node1", "group-exists"),
        ("resource add web httpd --restarts 1", "resource-exists"),
        ("resource edit httpd --stop-timeout soon", "duration-bad"),
        ("resource edit httpd password=hunter2", "password-in-arguments"),
        (f"resource edit {WEB} nic=eth1", "resource-no-params"),
        ("resource check httpd --interval 5", "check-no-target"),
        ("resource check httpd --http 'a: ['", "review-refused"),
        ("group check web --tcp 80 --link lo", "options-conflict"),
    ],
)
def test_invalid_request_changes_nothing(place: Path, line: str, code: str) -> None:
    status, result = hbctl(place, line)
    assert status != 0 and result["error"]["code"] == code
    assert read_files(place) == (BASE["haresources"], YAML)


def test_disabled_resource_stays_disabled_when_it_gets_another_agent(place: Path) -> None:
    change(place, "resource edit httpd --stop-timeout 99")
    change(place, "resource disable httpd")
    assert read_group_definition(AdminContext(config_dir=place), "web").members[1].policy == {"stop_timeout": "99"}
    change(place, "group edit web --set httpd named")
    (resource,) = load_group(place, 0).disabled
    assert resource.name == "named" and resource.policy.stop_ns != 99 * SECOND


def test_reordered_instances_of_an_agent_keep_their_own_policies(place: Path) -> None:
    """They differ only in their passwords, so they are named by position."""
    (place / "haresources").write_text(f"node1 {WEB} named::password=a named::password=b\n")
    policies = "{'named::2': {stop_timeout: 22}, 'named::1': {stop_timeout: 11}}"
    (place / "hbcore.yaml").write_text(f"schema: 1\ngroups:\n  {WEB}:\n    resources: {policies}\n")
    store = VersionStore(place)
    store.initialize(store.read_committed(), 1.0)  # a change could not add them
    assert hbctl(place, f"group edit {WEB} --start-order named::2 --start-order named::1")[0] == 0
    resources = load_group(place, 0).resources[1:]
    assert [(item.args[0], item.policy.stop_ns // SECOND) for item in resources] == [
        ("password=b", 22),
        ("password=a", 11),
    ]


def test_disk_is_removed_only_while_its_service_is_disabled(place: Path) -> None:
    shutil.copy(place / "resource.d/named", place / "resource.d/rsyncd")
    change(place, "group add 192.168.100.110 Filesystem::nas:/a::/a::nfs rsyncd --name share")
    change(place, "resource disable Filesystem")
    assert hbctl(place, "resource remove Filesystem")[1]["error"]["code"] == "service-storage-needed"
    change(place, "resource disable rsyncd")
    change(place, "resource remove Filesystem")
    change(place, "resource enable rsyncd")


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("fence add node1 fence_apc ip=10。0。0。1", "U+3002"),
        ("fence add node1 fence_apc username=“admin”", "U+201C"),
        ("resource edit httpd --restarts ２", "U+FF12"),
        ("group edit web –-force", "U+2013"),
        ("group edit web --note caf\udce9", "not UTF-8"),
        ("group edit web --prefer node2 --reason \udcce\udcac\udcbb\udca4", "not UTF-8"),  # GBK
    ],
)
def test_pasted_argument_is_refused_with_its_cause(place: Path, line: str, cause: str) -> None:
    status, result = hbctl(place, line)
    assert status == 2 and cause in result["error"]["text"], result


def test_edits_keep_the_encoding_and_the_line_ends_of_each_file(place: Path) -> None:
    head = codecs.BOM_UTF8 + "# 主节点\r\n".encode("gbk")
    fencing = b"fencing:\r\n  NODE1: {agent: fence_apc, ip: 192.0.2.1}\t# caf\xe9\r\n"
    before = {}
    for name in ("ha.cf", "haresources", "hbcore.yaml"):
        before[name] = head + (place / name).read_bytes().replace(b"\n", b"\r\n")
        (place / name).write_bytes(before[name] + fencing * (name == "hbcore.yaml"))
    for line in (
        "group edit web --prefer NODE2 --failback manual --note 主站，“勿动” --reason 维护：换线",
        "config set logfacility local3",
        "fence remove Node1 --yes",
    ):
        code, result = hbctl(place, line)
        assert (code, result.get("changed")) == (0, True), result
    for name, old in before.items():
        new = (place / name).read_bytes()
        assert new != old and new.startswith(head) and new.count(b"\n") == new.count(b"\r\n"), new
        assert len(set(old.split(b"\n")) - set(new.split(b"\n"))) <= 1, new
    assert b"NODE1" not in (place / "hbcore.yaml").read_bytes()
