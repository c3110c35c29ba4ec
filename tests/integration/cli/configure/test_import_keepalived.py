"""`hbctl config import keepalived`: the published configurations in tests/data/keepalived, and keepalived's traps.

Each JSON file there has the facts that keepalived 2.2.7 derives from the file next to it.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import stat
import subprocess
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from hbcore.admin.keepalived.importer import KeepalivedFile, Twin, import_keepalived, read_node
from hbcore.admin.keepalived.syntax import ImportReport
from hbcore.cli import hbctl
from hbcore.config.load import load_config
from hbcore.config.lvs import load as lvs_load
from hbcore.model.config import MS, SECOND, AllFail, CheckKind, ClusterConfig, GroupDef
from tests.support.paths import ROOT

CASES = ROOT / "tests/data/keepalived"
REFUSED = {
    "19-plain": ("import-no-name", 5),
    "37-no-majority": ("import-more-peers", 1),
    "39-director-without-cluster": ("import-no-instance", 0),
    "40-hooks-link-tracking-vmac": ("import-vmac", 23),
}
NAMES = sorted(path.stem for path in CASES.glob("*.conf"))
HOOK_EVENTS = {"notify_master": "active", "notify_backup": "standby", "notify_fault": "fault", "notify_stop": "stop"}
PASSWORD = "example1"


class Outcome(NamedTuple):
    code: int
    problems: list[dict[str, Any]]
    directory: Path

    @property
    def config(self) -> ClusterConfig:
        assert self.code == 0, self.errors
        config = load_config(self.directory).config
        assert config is not None
        return config

    @property
    def group(self) -> GroupDef:
        (group,) = self.config.groups
        return group

    @property
    def codes(self) -> set[str]:
        return {problem["code"] for problem in self.problems}

    @property
    def errors(self) -> list[tuple[str, int]]:
        return [(problem["code"], problem["line"]) for problem in self.problems if problem["severity"] == "error"]


class Importer:
    """Runs the command in this process, and checks what must hold for every input."""

    def __init__(self, directory: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.directory, self.capsys = directory, capsys

    def __call__(self, *texts: str, options: tuple[str, ...] = ()) -> Outcome:
        """Import one text for each of lb1, lb2 and so on. A single text gets lb2 as its twin."""
        sources = []
        for number, text in enumerate(texts, 1):
            (path := self.directory / f"lb{number}.conf").write_text(text)
            sources.append(f"lb{number}={path}")
        output = self.directory / "new/ha.d"
        peer = ("--peer", "lb2") if len(texts) == 1 else ()
        code = hbctl.main(
            ["config", "import", "keepalived", *sources, "--output", str(output), "--json", *peer, *options]
        )
        printed = self.capsys.readouterr().out
        written = {path.name: path.read_text() for path in output.glob("*")}
        assert output.parent.exists() is (code == 0)
        assert PASSWORD not in printed + "".join(written.values())
        problems = json.loads(printed)["problems"]
        assert not [problem for problem in problems if re.search(r"^import-|\{[a-z]+\}", problem["text"])]
        if code == 0:
            for name in ("authkeys", "tunnel.key"):
                assert stat.S_IMODE((output / name).stat().st_mode) == 0o600
                assert written[name].split()[-1] not in printed
        return Outcome(code, problems, output)


@pytest.fixture
def run(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Importer:
    return Importer(tmp_path, capsys)


def instance(*lines: str, priority: int = 100, name: str = "web", address: str = "10.0.0.100/24") -> str:
    """Return a vrrp_instance. `lines` start on its second line."""
    fixed = ("interface eth0", "virtual_router_id 51", f"priority {priority}", f"virtual_ipaddress {{ {address} }}")
    return "\n".join((f"vrrp_instance {name} {{", *lines, *fixed, "}\n"))


def script(name: str = "ok", weight: int = 0, command: str = "/bin/true") -> str:
    """Return a vrrp_script of four lines."""
    return f'vrrp_script {name} {{\nscript "{command}"\nweight {weight}\n}}\n'


def virtual_server(*checkers: str, settings: str = "protocol TCP") -> str:
    servers = (f"real_server 10.0.0.{n} 80 {{\n{checker}\n}}" for n, checker in enumerate(checkers, 1))
    return "\n".join(("virtual_server 10.0.0.100 80 {", settings, *servers, "}\n"))


# -- Published configurations ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", [name for name in NAMES if name != "19-plain"])
def test_effective_settings_match_keepalived(name: str) -> None:
    facts = json.loads((CASES / f"{name}.json").read_text())
    setup = read_node("lb1", KeepalivedFile(str(CASES / f"{name}.conf")), ImportReport())
    instances = [one for unit in setup.units for one in unit.instances]
    assert [[one.name for one in unit.instances] for unit in setup.units if len(unit.instances) > 1] == [
        group["members"] for group in facts["sync_groups"]
    ]
    assert len(setup.services) == len(facts["virtual_servers"])
    for one, expected in zip(instances, facts["instances"], strict=True):
        active = [(t, t.check) for t in one.trackers if t.check and not t.dropped]
        actual = {
            "name": one.name,
            "interface": one.interface,
            "priority": one.priority,
            "preempt": one.preempt,
            "preempt_delay": one.preempt_delay_s,
            "unicast_peers": list(one.unicast_peers),
            "checks": [
                {
                    "name": check.name,
                    "command": check.target,
                    "interval": check.interval_ns / SECOND,
                    "weight": tracker.weight,
                    "timeout": check.timeout_ns / SECOND,
                    "fall": check.fall,
                    "rise": check.rise,
                }
                for tracker, check in active
                if check.kind is CheckKind.RUN
            ],
            "ignored_checks": [{"name": t.name, "reason": t.dropped} for t in one.trackers if t.dropped],
            "hooks": {notify.keyword: shlex.join(notify.argv) for notify in one.notify_scripts},
            "tracked_interfaces": [check.target for _, check in active if check.kind is CheckKind.LINK],
            "routes": len(one.routes),
        }
        assert actual == {key: expected[key] for key in actual}


@pytest.mark.parametrize("name", sorted(REFUSED))
def test_untranslatable_file_is_explained_and_nothing_is_written(run: Importer, name: str) -> None:
    outcome = run((CASES / f"{name}.conf").read_text())
    assert outcome.code == 1 and outcome.errors[0] == REFUSED[name]


@pytest.mark.parametrize("name", [name for name in NAMES if name not in REFUSED])
def test_published_file_imports_passes_check_and_matches_its_facts(run: Importer, tmp_path: Path, name: str) -> None:
    def use_stubs(text: str) -> str:
        return re.sub(r"/etc/keepalived/|(/usr/bin/)?(?=killall|pidof)", f"{tmp_path}/", text)

    for stub in ("check1.sh", "hook1.sh", "hook2.sh", "hook3.sh", "killall", "pidof"):
        (tmp_path / stub).write_text("#!/bin/sh\n")
        (tmp_path / stub).chmod(0o755)
    facts = json.loads(use_stubs((CASES / f"{name}.json").read_text()))
    outcome = run(use_stubs((CASES / f"{name}.conf").read_text()))
    groups = outcome.config.groups
    if all(resource.agent != "ocf" for group in groups for resource in group.resources):
        assert hbctl.main(["config", "check", str(outcome.directory)]) == 0, run.capsys.readouterr().out
    units = [facts["instances"]] if facts["sync_groups"] else [[one] for one in facts["instances"]]
    for group, members in zip(groups, units, strict=True):
        assert group.prefer == ("lb1", "lb2") and not group.exclusive
        assert [(a.ip, a.prefix, a.labeled_device) for a in group.addresses] == [
            (vip["address"], vip["prefix"], vip["label"] or vip["interface"]) for one in members for vip in one["vips"]
        ]
        assert outcome.config.has_auto_failback(group) is members[0]["preempt"]
        assert group.failback_delay_ns == members[0]["preempt_delay"] * SECOND
        assert [
            (c.target, c.interval_ns / SECOND, c.timeout_ns / SECOND, c.fall, c.rise)
            for c in group.checks
            if c.kind is CheckKind.RUN
        ] == [(c["command"], c["interval"], c["timeout"], c["fall"], c["rise"]) for m in members for c in m["checks"]]
        tracked = {c.target for c in group.checks if c.kind is CheckKind.LINK} | {a.device for a in group.addresses}
        assert tracked >= {device for one in members for device in one["tracked_interfaces"]}
        assert sum(resource.kind == "heartbeat:Route" for resource in group.resources) == members[0]["routes"]
        hooks = [(keyword, command, one) for one in members for keyword, command in one["hooks"].items()]
        assert sorted((hook.event.value, hook.command.split(" INSTANCE ")[0]) for hook in group.hooks) == sorted(
            (event, command)
            for keyword, command, _ in hooks
            for specific, event in HOOK_EVENTS.items()
            if keyword in (specific, "notify")
        )
    assert {link.target for link in outcome.config.links} >= set(facts["instances"][0]["unicast_peers"])
    services = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    for service, expected in zip(services, facts["virtual_servers"], strict=True):
        assert service.endpoint is not None
        assert (service.endpoint.host, service.endpoint.port, service.protocol.upper()) == tuple(
            expected[key] for key in ("address", "port", "protocol")
        )
        assert (service.scheduler, service.persistent) == (expected["scheduler"], expected["persistence"])
        method = {"DR": "gate", "NAT": "masq"}[expected["forwarding"]]
        assert [(r.endpoint.host, r.endpoint.port, r.weight, r.forward.value) for r in service.real_servers] == [
            (real["address"], real["port"], real["weight"], method) for real in expected["real_servers"]
        ]
        assert service.checktype == ("connect" if expected["real_servers"][0]["checks"] else "on")


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat")
@pytest.mark.parametrize("name", ["32-checks-hooks", "34-hooks"])
def test_published_file_with_ocf_agents_passes_check(run: Importer, name: str) -> None:
    outcome = run(re.sub(r"/etc/keepalived/\w+\.sh", "/bin/true", (CASES / f"{name}.conf").read_text()))
    assert hbctl.main(["config", "check", str(outcome.directory)]) == 0, run.capsys.readouterr().out


# -- Priorities and checks ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("weight", "priority", "option", "reason"),
    [
        (-2, 101, "", ""),
        (2, 101, "", ""),
        (-2, 150, "", "import-weight-too-small"),
        (-1, 101, "", "import-weight-too-small"),  # a backup does not preempt at an equal priority
        (-20, 101, "nopreempt", "import-weight-nopreempt"),
        (0, 150, "nopreempt", ""),
    ],
)
def test_check_is_enabled_only_if_it_changes_the_winner(
    run: Importer, weight: int, priority: int, option: str, reason: str
) -> None:
    text = script(weight=weight) + instance("track_script { ok }", option, priority=priority)
    outcome = run(text, options=("--peer-priority", "100"))
    assert [check.name for check in outcome.group.checks] == ([] if reason else ["ok"])
    assert {code for code in outcome.codes if code.startswith("import-weight")} == {reason} - {""}
    assert outcome.group.all_fail is (AllFail.KEEP if weight else AllFail.STOP)


def tracking(priority: int, *weights: int, option: str = "") -> str:
    """Return a node's file with a script of each weight."""
    names = [f"check{number}" for number in range(len(weights))]
    scripts = (script(name, weight, f"/bin/true {name}") for name, weight in zip(names, weights, strict=True))
    tracker = instance("track_script {", *names, "}", option, priority=priority)
    return "global_defs { script_user root }\n" + "".join(scripts) + tracker


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        ([tracking(100, -20), tracking(90, -20)], ""),
        ([tracking(100, 0, 0, option="nopreempt"), tracking(90, 0, 0)], ""),
        ([tracking(100, -20, -50), tracking(90, -20, -50)], "weights-several"),
        ([tracking(100, 2), tracking(90, 2)], "weight-too-small check-not-run"),
        ([tracking(100, -20, option="nopreempt"), tracking(90, -20)], "failover-added"),
        ([tracking(100, -20), tracking(90, -20), tracking(50, -20)], "majority failover-added"),
        ([tracking(100, -2), tracking(90, 0)], "weight-too-small check-not-run failover-lost"),
        ([tracking(100, -20), tracking(90, -20, option="preempt_delay 60")], "failover-earlier"),
        ([tracking(100, 0), tracking(90, -20)], "check-weight"),
        ([tracking(100), tracking(90, option="nopreempt"), tracking(80)], "majority preemption-differs"),
        ([tracking(100, option="dont_track_primary"), tracking(90)], "no-equivalent"),
        ([tracking(101), instance(address="10.0.0.100/24 label eth0:1")], "label"),
    ],
)
def test_each_difference_from_keepalived_is_a_warning(run: Importer, texts: list[str], expected: str) -> None:
    outcome = run(*texts)
    warnings = {problem["code"] for problem in outcome.problems if problem["severity"] == "warning"}
    assert outcome.code == 0 and warnings == {f"import-{code}" for code in expected.split()}


def test_highest_effective_priority_wins_whatever_the_state(run: Importer) -> None:
    outcome = run(
        instance("state MASTER", priority=110),
        script(weight=50) + instance("state BACKUP", "track_script { ok }", name="other"),
        instance(priority=120),
    )
    assert outcome.group.prefer == ("lb2", "lb3", "lb1")
    assert outcome.codes >= {"import-majority", "import-check-spreads"}


def test_weight_in_track_script_overrides_the_definition(run: Importer) -> None:
    assert run(script(weight=-1) + instance("track_script { ok weight 0 }")).group.all_fail is AllFail.STOP


def test_sync_group_drops_weighted_checks_and_gets_group_arguments(run: Importer) -> None:
    sync_group = "vrrp_sync_group both {\ngroup { web db }\nnotify /bin/true\n}\n"
    web, db = instance("track_script { ok }"), instance(name="db", address="fd00::5")
    outcome = run(script(weight=-20) + sync_group + web + db)
    assert [(address.ip, address.prefix) for address in outcome.group.addresses] == [
        ("10.0.0.100", 24),
        ("fd00::5", 128),
    ]
    assert not outcome.group.checks and "import-dropped-weighted-in-sync-group" in outcome.codes
    assert outcome.group.hooks[0].command == "/bin/true GROUP both MASTER 0"


@pytest.mark.parametrize(
    ("intervals_s", "deadtime_ms", "is_slower"),
    [([1], 3700, False), ([5], 18100, False), ([0.2], 800, False), ([1, 5], 18100, True), ([0.01], 500, True)],
)
def test_detection_time_is_kept(run: Importer, intervals_s: list[float], deadtime_ms: int, is_slower: bool) -> None:
    texts = (instance(f"advert_int {s}", name=f"i{n}", address=f"10.0.0.10{n}") for n, s in enumerate(intervals_s))
    outcome = run("".join(texts))
    assert outcome.config.timing.deadtime_ns == deadtime_ms * MS
    assert ("import-deadtime" in outcome.codes) is is_slower


def test_hooks_keep_the_detection_time_and_their_users(run: Importer) -> None:
    hooks = ("""notify_master "/bin/echo 'a: b' #1" nobody""", "notify_master /bin/false", "notify /bin/true")
    outcome = run(instance(*hooks, "advert_int 2", "preempt_delay 30", priority=129))
    assert [(shlex.split(hook.command), hook.user) for hook in outcome.group.hooks[:2]] == [
        (["/bin/echo", "a: b", "#1"], "nobody"),
        (["/bin/true", "INSTANCE", "web", "MASTER", "129"], ""),
    ]
    assert outcome.config.timing.deadtime_ns == 7000 * MS and outcome.group.failback_delay_ns == 30 * SECOND
    assert outcome.codes >= {"import-hooks", "import-repeated"}


def test_script_that_stops_keepalived_is_an_error_and_an_absent_one_a_warning(run: Importer, tmp_path: Path) -> None:
    path = tmp_path / "check.sh"
    text = script(command=str(path), weight=-1) + instance("track_script { ok }")
    path.write_text("#!/bin/sh\npidof nginx || systemctl stop keepalived\n")
    path.chmod(0o755)
    assert run(text).errors == [("program-stops-keepalived", 6)]
    path.unlink()
    outcome = run(text)
    assert outcome.code == 0 and "import-script-absent" in outcome.codes


@pytest.mark.parametrize(
    "text",
    [
        script(command="/not/on/this/machine/killall -0 keepalived") + instance("track_script { ok }"),
        script(command="/not/on/this/machine/check.sh keepalived") + instance("track_script { ok }"),
        "vrrp_track_process self {\nprocess keepalived\n}\n" + instance("track_process { self }"),
        instance('notify_fault "/bin/systemctl start keepalived"'),
        instance() + virtual_server('MISC_CHECK {\nmisc_path "/bin/pidof keepalived"\n}'),
    ],
    ids=["script", "argument", "process", "notify", "real-server"],
)
def test_command_that_needs_keepalived_is_an_error(run: Importer, text: str) -> None:
    """Such a check would fail on all nodes at the switchover, and leave the address on none."""
    assert [code for code, _ in run(text).errors] == ["program-needs-keepalived"]


# -- Privileges of scripts ---------------------------------------------------------------------------------------------

SCRIPT_USES = {
    "check": script(command="COMMAND") + instance("track_script { ok }"),
    "hook": instance('notify_master "COMMAND"'),
    "misc-check": instance() + virtual_server('MISC_CHECK {\nmisc_path "COMMAND"\n}'),
}
SECURITY = "global_defs { enable_script_security }\n"


@pytest.mark.parametrize("use", SCRIPT_USES)
@pytest.mark.parametrize(
    ("settings", "node_has_user", "is_unprivileged", "codes"),
    [
        ("", True, True, set()),
        ("", False, False, set()),
        ("", None, False, {"import-script-root"}),
        (SECURITY, True, True, set()),
        (SECURITY, False, False, {"import-script-user-missing"}),
        (SECURITY, None, True, {"import-script-user-assumed"}),
    ],
)
def test_default_user_is_that_of_the_node(
    tmp_path: Path, use: str, settings: str, node_has_user: bool | None, is_unprivileged: bool, codes: set[str]
) -> None:
    """`node_has_user` is None if there is only a copy of the node's file."""
    path = tmp_path / "keepalived.conf"
    path.write_text(settings + SCRIPT_USES[use].replace("COMMAND", "/bin/true"))
    copies = None if node_has_user is None else {str(path): path.read_text()}
    result = import_keepalived({"lb1": KeepalivedFile(str(path), copies, bool(node_has_user))}, Twin("lb2"))
    assert {problem.code for problem in result.problems if problem.code.startswith("import-script")} == codes
    assert ("keepalived_script" in "".join(result.texts.values())) is is_unprivileged
    assert (result.plan is None) is ("import-script-user-missing" in codes)


@pytest.mark.parametrize("use", SCRIPT_USES)
def test_script_that_keepalived_disables_as_unsafe_is_refused(run: Importer, tmp_path: Path, use: str) -> None:
    path = tmp_path / "shared/check"
    path.parent.mkdir()
    path.touch(0o755)
    text = SECURITY + "global_defs { script_user root }\n" + SCRIPT_USES[use].replace("COMMAND", str(path))
    path.parent.chmod(0o777)
    assert [code for code, _ in run(text).errors] == ["import-script-unsafe"]
    path.parent.chmod(0o755)
    outcome = run(text)
    assert outcome.code == 0 and "import-script-security" in outcome.codes


def test_check_that_runs_as_root_only_on_the_preferred_node_is_refused(run: Importer) -> None:
    preferred = script() + instance("track_script { ok }", priority=101)
    backup = "global_defs { script_user nobody }\n" + script() + instance("track_script { ok }")
    assert run(preferred, backup).errors == [("import-script-user-differs", 7)]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change its user")
@pytest.mark.parametrize(("settings", "option"), [("script_user nobody", ""), ("script_user root", "user nobody")])
def test_misc_check_runs_as_its_user(run: Importer, settings: str, option: str) -> None:
    checker = f"MISC_CHECK {{\nmisc_path /usr/bin/id\n{option}\n}}"
    outcome = run(f"global_defs {{ {settings} }}\n" + instance() + virtual_server(checker))
    (service,) = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    assert subprocess.check_output(shlex.split(service.checkcommand)) == subprocess.check_output(["id", "nobody"])


def test_arguments_are_not_interpreted_by_a_shell(run: Importer) -> None:
    words = ["a b", "a;id", "a$(id)", "a`id`", "a: b, c}", "*", "a&b<c>"]
    command = shlex.join(["/usr/bin/printf", "%s,", *words])
    checker = f'MISC_CHECK {{\nmisc_path "{command}"\n}}'
    outcome = run(script(command=command) + instance("track_script { ok }") + virtual_server(checker))
    (service,) = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    for imported in (outcome.group.checks[0].target, service.checkcommand):
        assert subprocess.check_output(shlex.split(imported), text=True) == ",".join(words) + ","


# -- Syntax and refusals -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "code", "line"),
    [
        (instance("advert_int {{ interval }}"), "import-template", 2),
        (f"$PASS={PASSWORD}\n" + instance(), "import-preprocessor", 1),
        (instance('notify "/bin/true'), "import-quote", 2),
        (instance("advert_int often"), "import-bad-number", 2),
        (instance(address="VIP"), "import-bad-address", 5),
        (instance(address="10.0.0.0/24"), "ip-is-network", 1),
        (instance("virtual_ipaddress_excluded { 10.0.0.100/25 }"), "vip-duplicate", 1),
        (instance("track_file { state }"), "import-tracker", 2),
        (instance("virtual_routes { blackhole 10.1.0.0/16 }"), "import-route-option", 2),
        (instance("virtual_routes { default via 10.0.0.9 metric low }"), "import-route-option", 2),
        (instance("virtual_routes { default via fd00::9 src fd00::5 }"), "import-route-option", 2),
        (instance("virtual_routes {", "default via 10.0.0.8", "0.0.0.0/0 dev eth0", "}"), "import-route-duplicate", 1),
        (instance("track_scripts { ok }"), "import-misplaced-block", 2),
        (instance().rstrip("}\n") + " }\n" + instance(), "import-misplaced-block", 6),
        (instance("unicast_peer { 10.0.0.2 }"), "import-fewer-peers", 1),
        (script(command="ss -l | grep :80") + instance(), "import-shell-syntax", 2),
        (script("a", -1) + script("b", -1) + instance("track_script {", "a", "b", "}"), "import-weights-combined", 11),
        ("include lb1.conf\n", "import-too-large", 1),
        (instance("@lb1 nopreempt"), "import-twin-conditional", 0),
        (instance() + virtual_server("TCP_CHECK { }", "PING_CHECK { }"), "import-checker-differs", 12),
        (instance() + virtual_server("notify_down /bin/true"), "import-server-hook", 10),
    ],
    ids=lambda value: value if isinstance(value, str) and "\n" not in value else "",
)
def test_error_names_its_line(run: Importer, text: str, code: str, line: int) -> None:
    outcome = run(text)
    assert outcome.code == 1 and (code, line) in outcome.errors


def test_prefix_length_of_a_host_address_is_ignored(run: Importer) -> None:
    unicast = instance("unicast_src_ip 10.0.0.1/24", "unicast_peer { 10.0.0.2/24 }")
    outcome = run(unicast + virtual_server("").replace(" 80", "/24 80"))
    assert [link.target for link in outcome.config.links] == ["10.0.0.1", "10.0.0.2"]
    (service,) = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    assert service.real_servers[0].endpoint.host == "10.0.0.1"


@pytest.mark.parametrize("option", ["preempt", "nopreempt"])
def test_group_with_services_keeps_keepaliveds_preemption(run: Importer, option: str) -> None:
    outcome = run(instance(option, "virtual_routes { default via 10.0.0.9 metric 50 }") + virtual_server(""))
    assert outcome.config.has_auto_failback(outcome.group) is (option == "preempt")


@pytest.mark.parametrize(("gateway", "metric"), [("10.0.0.9", 0), ("fd00::9", 1024)])
def test_route_with_the_hosts_protocol_is_identified_by_its_metric(run: Importer, gateway: str, metric: int) -> None:
    outcome = run(instance(f"virtual_routes {{ default via {gateway} protocol static }}"))
    assert outcome.group.resources[-1].parameters["table"] == f"main protocol static metric {metric}"


@pytest.mark.parametrize("broadcast", ["10.0.0.100", "10.0.0.254", "10.0.255.255", "0.0.0.0"])
def test_unusual_broadcast_address_is_kept_with_a_warning(run: Importer, broadcast: str) -> None:
    outcome = run(instance(address=f"10.0.0.100/24 brd {broadcast}"))
    assert outcome.group.addresses[0].broadcast == broadcast and "ip-broadcast-unusual" in outcome.codes


def test_every_untranslated_directive_is_reported_without_its_password(run: Importer) -> None:
    lines = ("garp_master_delay 1", f"auth_pas {PASSWORD}", "no_accept")
    outcome = run(instance(*lines, f"authentication {{ auth_pass {PASSWORD}\"' }}", "advert_int 1 2"))
    assert outcome.code == 0
    assert [(problem["line"], problem["code"]) for problem in outcome.problems if problem["line"] > 1] == [
        (2, "import-not-needed"),
        (3, "import-unknown"),
        (4, "import-no-equivalent"),
        (5, "import-authentication"),
        (6, "import-extra-words"),
    ]


def test_includes_and_host_conditions_are_resolved(run: Importer, tmp_path: Path) -> None:
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d/web.conf").write_text(instance().replace("priority 100", "@lb2 priority 9\r\n@^lb2 priority 8"))
    text = "! comment\ninclude conf.d/*.conf\ninclude none/*\n"
    outcome = run(text, text)
    assert outcome.group.prefer == ("lb2", "lb1")
    assert {(Path(p["file"]).name, p["line"]) for p in outcome.problems if p["code"] == "import-include-empty"} == {
        ("lb1.conf", 3),
        ("lb2.conf", 3),
    }


@pytest.mark.parametrize(
    ("other", "code"),
    [(instance(address="10.0.0.101/24"), "import-unit-missing"), (instance("notify /bin/true"), "import-differs")],
    ids=["addresses", "hooks"],
)
def test_nodes_that_disagree_are_refused(run: Importer, other: str, code: str) -> None:
    assert {error for error, _ in run(instance(priority=101), other).errors} == {code}


def test_existing_configuration_is_not_overwritten(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "ldirectord.cf").write_text("mine")
    source = f"lb1={CASES / '18-plain.conf'}"
    assert (
        hbctl.main(["config", "import", "keepalived", source, "--peer", "lb2", "--output", str(tmp_path), "--json"])
        == 1
    )
    assert json.loads(capsys.readouterr().out)["error"]["code"] == "init-exists"
    assert os.listdir(tmp_path) == ["ldirectord.cf"] and (tmp_path / "ldirectord.cf").read_text() == "mine"


@pytest.mark.parametrize("words", ["lb1=x", "x --peer lb2", "lb1=x lb2=y --peer lb3", "lb1=x --peer LB1"])
def test_incomplete_node_list_is_a_usage_error(tmp_path: Path, words: str) -> None:
    assert hbctl.main(["config", "import", "keepalived", *words.split(), "--output", str(tmp_path)]) == 2


# -- Virtual servers ---------------------------------------------------------------------------------------------------


def test_http_checker_and_its_inherited_timers_are_translated(run: Importer) -> None:
    checker = "SSL_GET {\nurl {\npath /health\nregex ^up\n}\nconnect_port 8443\nnb_get_retry 3\n}"
    settings = "protocol TCP\ndelay_loop 4\nconnect_timeout 2\ninhibit_on_failure\nsorry_server 10.0.0.9 81"
    outcome = run(instance() + virtual_server(checker, checker, settings=settings))
    (service,) = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    assert (service.service, service.request, service.receive, service.checkport) == ("https", "/health", "^up", 8443)
    assert (service.checkinterval, service.timeout, service.failurecount, service.quiescent) == (4, 2, 4, True)
    assert service.fallback is not None and (service.fallback.endpoint.port, service.fallback.forward) == (81, "masq")
    assert outcome.group.is_director and service.scheduler == "wlc"
    assert service.httpstatus == ((200, 299),), "keepalived's default rejects a redirect"


def test_status_codes_are_imported_exactly(run: Importer) -> None:
    checker = "HTTP_GET {\nurl {\npath /\nstatus_code 200 301-302\nstatus_code 401\n}\n}"
    outcome = run(instance() + virtual_server(checker, checker))
    (service,) = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    assert service.httpstatus == ((200, 200), (301, 302), (401, 401))


def test_inhibit_on_failure_is_reported_for_a_persistent_service(run: Importer) -> None:
    settings = "protocol TCP\ninhibit_on_failure\npersistence_timeout 50"
    assert "import-inhibit-persistent" in run(instance() + virtual_server("TCP_CHECK {\n}", settings=settings)).codes


def test_virtual_server_group_gives_a_service_for_each_address(run: Importer) -> None:
    group = "virtual_server_group all {\n10.0.0.100-101 80\nfwmark 7\n}\n"
    outcome = run(instance("state EQUAL") + group + virtual_server("").replace("10.0.0.100 80", "group all"))
    services = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    assert [one.endpoint.host if one.endpoint else one.mark for one in services] == ["10.0.0.100", "10.0.0.101", 7]
    assert outcome.codes >= {"import-state", "lvs-no-address"}


def test_misc_check_gets_the_arguments_that_keepalived_gave_it(run: Importer) -> None:
    checkers = (f"""MISC_CHECK {{\nmisc_path "/bin/echo 'a  b' http://10.0.0.{n}/x 80"\n}}""" for n in (1, 2))
    outcome = run(instance() + virtual_server(*checkers))
    (service,) = lvs_load.load(outcome.directory, "ldirectord.cf")[0].services
    argv = [*shlex.split(service.checkcommand), "10.0.0.100", "80", "10.0.0.2", "80"]
    assert subprocess.run(argv, capture_output=True, text=True, check=True).stdout == "a  b http://10.0.0.2/x 80\n"


@pytest.mark.parametrize(
    ("process", "command"),
    [("php-fpm8.2", r"pgrep -x 'php-fpm8\.2'"), ("/usr/sbin/haproxy", ""), ("java -jar app.jar", ""), ("", "")],
)
def test_tracked_process_is_translated_only_if_its_name_identifies_it(
    process: str, command: str, run: Importer
) -> None:
    """With a longer name, `pgrep -x` would fail on every node. Without its arguments, any `java` would pass."""
    outcome = run(f"vrrp_track_process app {{\nprocess {process}\n}}\n" + instance("track_process { app }"))
    if command:
        assert [check.target for check in outcome.group.checks] == [command]
    else:
        assert outcome.errors == [("import-process-name", 2)]


@pytest.mark.parametrize("command", ["</dev/tcp/127.0.0.1/80", "/bin/bash -c '</dev/tcp/127.0.0.1/80'"])
def test_port_check_is_run_by_bash(run: Importer, command: str) -> None:
    (check,) = run(script(command=command) + instance("track_script { ok }")).group.checks
    assert shlex.split(check.target) == ["/bin/bash", "-c", "</dev/tcp/127.0.0.1/80"]


def test_unknown_scheduler_is_an_error(run: Importer) -> None:
    service = "virtual_server 10.0.0.100 80 {\nlb_algo loadbalance\nprotocol TCP\nreal_server 10.0.0.1 80 {\n}\n}\n"
    assert run(service + instance()).errors == [("import-bad-value", 2)]


@pytest.mark.parametrize(("weight", "differs"), [(0, False), (-20, True)])
def test_check_that_will_run_other_notify_scripts_is_reported(run: Importer, weight: int, differs: bool) -> None:
    text = script(weight=weight) + instance("track_script { ok }", "track_interface { eth1 }", "notify_fault /bin/true")
    assert ("import-check-state" in run(text).codes) is differs
