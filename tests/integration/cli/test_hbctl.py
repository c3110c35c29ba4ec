"""Test hbctl as a process against a real control socket, by its output, exit code and the commands that it sends."""

from __future__ import annotations

import json
import os
import pty
import select
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.api.action_commands import format_action
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.server.server import ApiServer
from hbcore.paths import get_user_state_dir
from tests.support.api.hbctl import HBCTL, NODE1, NODE2, ServerThread, runtime, served
from tests.support.api.memory_backend import FakeBackend, sample_status
from tests.support.forking import run_module
from tests.support.paths import ROOT

__all__ = ["runtime", "served"]  # fixtures


def test_status_shows_cluster_nodes_links_and_groups(served: ServerThread) -> None:
    result = served.hbctl("status", "--wide")
    assert result.returncode == 0 and result.stderr == ""
    for word in (
        "cluster web",
        NODE1,
        NODE2,
        "two-way",
        "0.4 ms",
        "eth0:0",
        "httpd",
        "protection gaps",
        "reason: ",
        "s old",
    ):
        assert word in result.stdout
    assert "\x1b" not in result.stdout


def test_status_json_matches_the_api_status(served: ServerThread) -> None:
    actual = json.loads(served.hbctl("status", "--json").stdout)
    expected = msgspec.to_builtins(served.cluster.current_status)
    assert {**actual, "at": 0} == {**expected, "at": 0, "incidents": []}


@pytest.mark.parametrize("words", [["--json", "status"], ["status", "--json"]])
def test_global_options_are_accepted_before_and_after_the_command(served: ServerThread, words: list[str]) -> None:
    assert json.loads(served.hbctl(*words).stdout)["cluster"] == "web"
    elsewhere = {**served.env, "HBCORE_RUNTIME": "/nowhere"}
    for line in (["--socket", str(served.server.path), *words], [*words, "--socket", str(served.server.path)]):
        assert run_module("hbcore.cli.hbctl", line, env=elsewhere).returncode == 0


def test_status_imports_no_slow_modules(served: ServerThread) -> None:
    code = "import sys\nfrom hbcore.cli.hbctl import main\nmain(['status'])\nprint(*sys.modules)"
    result = subprocess.run([sys.executable, "-c", code], env=served.env, capture_output=True, text=True, check=True)
    assert "Cluster web" in result.stdout
    assert not {"argparse", "hbcore.api.client.public", "paramiko", "pyroute2", "yaml", "textual", "rich"} & set(
        result.stdout.split()
    )


@pytest.mark.parametrize(
    ("words", "want"),
    [
        (["standby"], {"verb": "standby", "node": NODE1, "scope": "all"}),
        (["standby", "node2"], {"verb": "standby", "node": NODE2}),
        (["standby", "foreign"], {"verb": "standby", "node": NODE1, "scope": "foreign"}),
        (["standby", "node2.x", "failback"], {"verb": "standby", "node": NODE2, "scope": "failback"}),
        (["online", NODE2], {"verb": "online", "node": NODE2}),
        (["online"], {"verb": "online", "node": NODE1}),
        (["takeover"], {"verb": "takeover", "node": NODE1, "scope": "all"}),
        (["takeover", "local"], {"verb": "takeover", "node": NODE1, "scope": "local"}),
        (["group", "stop", "vip"], {"verb": "group-stop", "group": "vip", "node": None}),
        (["group", "move", "v", "node2"], {"verb": "group-move", "group": "vip", "node": NODE2}),
        (["group", "unpin", "vip"], {"verb": "group-unpin", "group": "vip"}),
        (["maintenance", "on", "--group", "vip"], {"verb": "maintenance-on", "group": "vip", "node": None}),
        (["maintenance", "off", "--node", "node1"], {"verb": "maintenance-off", "group": None, "node": NODE1}),
        (["resource", "restart", "ht"], {"verb": "group-restart", "group": "vip", "resource": "httpd"}),
        (["group", "move", "vip", "--for", "2h"], {"verb": "group-move", "duration_s": 7200}),
        (["resource", "cleanup", "httpd"], {"verb": "cleanup", "group": "vip", "resource": "httpd", "node": None}),
        (["resource", "cleanup", "ht", "--group", "v"], {"verb": "cleanup", "group": "vip", "resource": "httpd"}),
        (["fence", "confirm", "node2", "--yes"], {"verb": "fence", "node": NODE2, "confirm_off": True}),
    ],
)
def test_command_line_maps_to_its_action(served: ServerThread, words: list[str], want: dict[str, Any]) -> None:
    result = served.hbctl(*words, "--reason", "kernel update")
    assert result.returncode == 0, result.stderr
    (action,) = served.cluster.actions
    assert {key: getattr(action, key) for key in want} == want
    assert action.plan_digest is None, "without a prompt, no plan was confirmed"
    assert (served.cluster.actors[0].reason, served.cluster.actors[0].tool) == ("kernel update", "hbctl")


@pytest.mark.parametrize(
    "action",
    [
        Action(verb="standby", node=NODE2, scope="local", duration_s=90),
        Action(verb="group-move", group="vip", node=NODE2, duration_s=7200),
        Action(verb="group-restart", group="vip", resource="httpd"),
        Action(verb="cleanup", group="vip"),
        Action(verb="cleanup", group="vip", resource="httpd"),
        Action(verb="maintenance-on"),
        Action(verb="maintenance-on", node=NODE2),
        Action(verb="maintenance-off", group="vip"),
        Action(verb="fence", node=NODE2, confirm_off=True),
        Action(verb="fence", node=NODE2, confirm_off=True, ignore_arp=True),
        Action(verb="force-quorum", node=NODE1),
        Action(verb="drbd-promote", group="vip", node=NODE1),
    ],
    ids=lambda action: format_action(action, {}),
)
def test_equivalent_command_sends_the_same_action(served: ServerThread, action: Action) -> None:
    status = served.cluster.current_status
    served.cluster.current_status = replace(status, groups=[replace(status.groups[0], title="web shop")])
    result = served.hbctl(*shlex.split(format_action(action, {"vip": "web shop"}))[1:], "--yes")
    assert served.cluster.actions == [replace(action, tool="hbctl")], result


@pytest.mark.parametrize("line", ["drbd promote vip", "group cleanup vip", "maintenance off", "takeover"])
@pytest.mark.parametrize("levels", [[4], [2, 4]], ids=["dangerous", "dangerous-after-the-preview"])
def test_dangerous_plan_of_any_verb_needs_yes_without_a_terminal(
    served: ServerThread, line: str, levels: list[int]
) -> None:
    served.cluster.levels = [*levels, *levels]
    result = served.hbctl(*line.split(), stdin="vip\n")
    assert result.returncode == 1 and "node2 is then alone" in result.stderr and "--yes" in result.stderr
    result = served.hbctl(*line.split(), "--json", stdin="vip\n")
    assert json.loads(result.stdout)["error"]["code"] == "consent-required"
    assert (result.returncode, served.cluster.actions) == (1, [])
    served.cluster.levels = [4]
    assert served.hbctl(*line.split(), "--yes").returncode == 0 and len(served.cluster.actions) == 1


def test_script_stops_a_group_although_the_plan_changes_after_its_preview(served: ServerThread) -> None:
    served.cluster.levels = [1, 3]
    assert served.hbctl("group", "stop", "vip").returncode == 0 and len(served.cluster.actions) == 1


def test_list_and_show_print_parts_of_the_status(served: ServerThread) -> None:
    for kind, column, names in (("node", 0, [NODE1, NODE2]), ("group", 0, ["vip"]), ("resource", 1, ["vip", "vip"])):
        header, *rows = (line for line in served.hbctl(kind, "list").stdout.splitlines() if line[0] != " ")
        assert header.split()[0] == kind.upper() and [row.split()[column] for row in rows] == names
        last = json.loads(served.hbctl(kind, "list", "--json").stdout)[-1]
        assert json.loads(served.hbctl(kind, "show", last["name"][:5], "--json").stdout) == last
        assert served.hbctl(kind, "show", last["name"]).stdout.splitlines()[1].split()[0] == last["name"]
        assert served.hbctl(kind, "show", "nothing").returncode == 1
    assert served.hbctl("agent", "list", "OCF*sys").stdout == "ocf:heartbeat:Filesystem\n"


def test_empty_argument_does_not_stand_for_this_node(served: ServerThread) -> None:
    for words in (("standby", ""), ("maintenance", "on", "--node", "")):
        assert json.loads(served.hbctl(*words, "--json").stdout)["error"]["code"] == "unknown-node", words
    for words in (("--host", ""), ("--socket", ""), ("--timeout", "nan")):
        assert served.hbctl("standby", *words).returncode == 2, words


def test_repeated_command_succeeds_only_if_its_effect_is_in_place(served: ServerThread) -> None:
    served.cluster.unchanged = Message(code="already-standby", text="already in standby")
    result = served.hbctl("standby", "--json")
    assert (result.returncode, json.loads(result.stdout)["changed"]) == (0, False)
    assert served.hbctl("standby", "--compat").returncode == 1
    served.cluster.hang = True
    result = served.hbctl("standby", "--timeout", "0.2")
    assert result.returncode == 1 and "httpd is still stopping" in result.stdout


def test_waiting_shows_progress_on_stderr(served: ServerThread) -> None:
    served.cluster.hang = True
    with subprocess.Popen([*HBCTL, "standby"], env=served.env, stderr=subprocess.PIPE, bufsize=0) as waiting:
        try:
            _wait_for_line(waiting.stderr, "httpd is still stopping")
        finally:
            waiting.kill()


@pytest.mark.system
def test_status_watch_follows_changes_and_reports_a_lost_daemon(served: ServerThread) -> None:
    with subprocess.Popen([*HBCTL, "status", "--watch"], env=served.env, stdout=subprocess.PIPE, bufsize=0) as watch:
        try:
            _wait_for_line(watch.stdout, f"started  {NODE1}")
            served.run(served.server.close())
            _wait_for_line(watch.stdout, "UNKNOWN")
            served.run(served.server.start())
            served.publish(NODE2)
            _wait_for_line(watch.stdout, f"started  {NODE2}")
        finally:
            watch.kill()


def test_events_are_filtered_before_the_limit_applies(served: ServerThread) -> None:
    wanted = ClusterEvent(id=1, at=1.0, node=NODE1, code="wanted", text="wanted", subject="vip", severity="error")
    others = [replace(wanted, subject="db"), replace(wanted, node=NODE2), replace(wanted, severity="info")]
    served.cluster.log = [
        wanted,
        *(replace(item, id=2, code="other", text="other") for item in others),
    ]
    filters = ["events", "--group", "vip", "--node", NODE1, "--severity", "warning", "--limit", "1", "--json"]
    assert json.loads(served.hbctl(*filters).stdout)["code"] == "wanted"
    with subprocess.Popen([*HBCTL, *filters, "-f"], env=served.env, stdout=subprocess.PIPE, bufsize=0) as follower:
        try:
            _wait_for_line(follower.stdout, "wanted")
        finally:
            follower.kill()


def test_output_and_agents_commands_print_text_and_json(served: ServerThread) -> None:
    output_lines = served.hbctl("resource", "logs", "httpd").stdout.splitlines()
    assert f"start of httpd on {NODE1}: failed (exit code 7) after 12.0 ms" in output_lines[0]
    assert output_lines[1:] == ["  Starting httpd", "  ", "  port 80 is taken"]
    (record,) = json.loads(served.hbctl("resource", "logs", "httpd", "--json").stdout)["operations"]
    assert (record["lines"][-1], record["exit_code"]) == ("port 80 is taken", 7)
    assert served.hbctl("agent", "list", "--class", "ocf").stdout == "ocf:heartbeat:Filesystem\n"
    assert json.loads(served.hbctl("agent", "list", "--json").stdout) == ["Filesystem", "ocf:heartbeat:Filesystem"]
    agent_lines = served.hbctl("agent", "show", "ocf:heartbeat:Filesystem").stdout.splitlines()
    assert agent_lines == [
        "ocf:heartbeat:Filesystem   ocf   /usr/lib/ocf/x",
        "  Mounts",
        "",
        "required",
        "  device (string)",
        "      device",
        "",
        "optional",
        "  slow (boolean, default 'false')",
        "      wait long",
    ]
    assert json.loads(served.hbctl("agent", "show", "Filesystem", "--json").stdout)["parameters"][0]["required"]


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (["standby", "node3"], 1, "Unknown node node3; closest match: node"),
        (["standby", "node"], 1, f"is ambiguous: it matches {NODE1}, {NODE2}"),
        (["resource", "cleanup", "htpd"], 1, "Unknown resource htpd; closest match: httpd"),
        (["resource", "logs", "httpd", "--group", "web"], 1, "Unknown group web. The groups are: vip"),
        (["resource", "logs", "httpd", "--operation", "strat"], 2, "start"),
        (["resource", "logs", "httpd", "--operation", "stop"], 1, "No output is recorded for httpd"),
        (["agent", "list", "--class", "ofc"], 2, "ocf"),
        (["agent", "show"], 2, "AGENT"),
        (["agent", "show", "ocf:x:y"], 1, "ocf:x:y is not installed"),
        (["group", "stop", "vipp"], 1, "Unknown group vipp; closest match: vip"),
        (["node", "fence", "node2"], 1, "fence confirm"),
        (["fence", "confirm", "node"], 1, "Unknown node node; closest match"),
        (["fence", "confirm", "node2.x"], 1, "closest match: node2.xiaofei.com"),
        (["events", "--since", "yesterdey"], 2, "yesterdey is not a valid time"),
        (["report", "--until", "3h"], 2, "the period ends before it begins"),
        (["standby", "node1", "forein"], 2, "did you mean foreign?"),
        (["takeover", "node1", "node2"], 2, "'node2' is not a valid scope"),
        (["stauts"], 2, "did you mean status?"),
        (["group", "mvoe", "vip"], 2, "did you mean group move?"),
        (["node", "standby"], 2, "'node standby'"),
        (["standby", "--timeout", "0"], 2, "--timeout"),
        (["standby", "--timeout", "x"], 2, "--timeout"),
        (["events", "--limit", "x"], 2, "--limit"),
        (["group", "move", "vip", "--for", "2x"], 2, "--for"),
        (["status", "--socket", "x/y", "--host", "z"], 2, "not both"),
        (["status", "--host", "-oProxyCommand=x"], 2, ""),
        (["status", "--host=-oProxyCommand=x"], 2, "is not a valid target"),
        (["config", "check", "/no/where"], 2, "/no/where does not exist"),
        (["config", "check", "/etc/hostname"], 2, "/etc/hostname is not a configuration file"),
        ([], 2, "COMMAND"),
    ],
)
def test_invalid_command_line_is_rejected_with_a_message(
    served: ServerThread, words: list[str], code: int, said: str
) -> None:
    result = served.hbctl(*words)
    assert (result.returncode, said in result.stderr, result.stdout) == (code, True, ""), result.stderr
    assert "Traceback" not in result.stderr and served.cluster.actions == []


def test_dry_run_shows_the_plan_and_changes_nothing(served: ServerThread) -> None:
    result = served.hbctl("standby", "node1", "--dry-run")
    assert result.returncode == 0 and served.cluster.actions == []
    assert f"move  vip  {NODE1} -> {NODE2}  down about 1 s" in result.stdout
    assert "undo" not in result.stdout and "! node2 is then alone" in result.stdout
    plan = json.loads(served.hbctl("standby", "--dry-run", "--json").stdout)
    assert plan["level"] == 2 and served.cluster.actions == []


def test_wait_reports_completion_or_what_is_still_pending(served: ServerThread) -> None:
    result = served.hbctl("standby", "--wait")
    assert result.returncode == 0 and "done in 12.0 ms" in result.stdout
    served.cluster.hang = True
    assert served.hbctl("standby", "--no-wait").returncode == 0
    result = served.hbctl("standby", "--timeout", "0.2")
    assert result.returncode == 1 and "httpd is still stopping" in result.stdout
    result = served.hbctl("standby", "--wait", "--timeout", "0.2", "--json")
    assert json.loads(result.stdout)["result"]["done"] is False and result.returncode == 1


def test_refused_command_exits_1(served: ServerThread) -> None:
    nodes = [
        *served.cluster.current_status.nodes,
        msgspec.structs.replace(served.cluster.current_status.nodes[0], name="nowhere"),
    ]
    served.cluster.current_status = msgspec.structs.replace(served.cluster.current_status, nodes=nodes)
    result = served.hbctl("online", "nowhere")
    assert result.returncode == 1 and "refused: no such node" in result.stderr
    result = served.hbctl("online", "nowhere", "--json")
    assert result.returncode == 1 and json.loads(result.stdout)["plan"]["refusal"]["code"] == "no-such-node"
    assert served.hbctl("online", "nowhere", "--dry-run").returncode == 1


def test_missing_daemon_exits_3(runtime: Path) -> None:
    env = {**os.environ, "HBCORE_RUNTIME": str(runtime), "PYTHONPATH": str(ROOT)}
    for words in (["status"], ["events", "--follow"], ["standby"], ["stdio"]):
        result = run_module("hbcore.cli.hbctl", words, env=env)
        assert result.returncode == 3 and "hbcored is not running" in result.stderr
    result = subprocess.run([*HBCTL, "status", "--json"], env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 3 and json.loads(result.stdout)["error"]["code"] == "no-daemon"


def test_events_are_filtered_by_limit_and_since(served: ServerThread) -> None:
    assert [line[-7:] for line in served.hbctl("events", "--limit", "2").stdout.splitlines()] == ["event 4", "event 5"]
    assert served.hbctl("events", "--since", "10m").stdout == ""
    lines = served.hbctl("events", "--json", "--since", "1970-01-01T00:16:44+00:00").stdout.splitlines()
    assert [json.loads(line)["id"] for line in lines] == [4, 5]


def test_password_in_reason_is_redacted_before_sending(served: ServerThread) -> None:
    served.hbctl("online", NODE2, "--reason", "new password: SECRET")
    assert [(a.reason, b.reason) for a, b in zip(served.cluster.actions, served.cluster.actors, strict=True)] == [
        ("new password: ****", "new password: ****")
    ]


@pytest.mark.system
def test_split_brain_alarm_derived_from_both_nodes_can_be_acknowledged(served: ServerThread) -> None:
    """Both nodes run the group, and neither knows that the other does."""
    (served.runtime / "nodes").mkdir()
    other = FakeBackend()
    other.current_status = replace(sample_status(NODE2), node=NODE2)
    server = ApiServer(other, served.runtime / "nodes" / NODE2)
    served.run(server.start())
    try:
        result = served.hbctl("alert", "ack", "--reason", "I am at it")
        assert served.hbctl("health").returncode == 2
    finally:
        served.run(server.close())
    assert result.returncode == 0 and NODE2 in result.stdout, result
    assert [action.alarm for action in served.cluster.actions] == ["split-brain-exclusive vip"]


def test_watch_prints_changes_and_reconnects(served: ServerThread, runtime: Path) -> None:
    watch = subprocess.Popen([*HBCTL, "events", "--follow"], env=served.env, stdout=subprocess.PIPE, bufsize=0)
    try:
        assert watch.stdout is not None
        _wait_for_line(watch.stdout, "event 5")
        served.publish(NODE2)
        _wait_for_line(watch.stdout, f"group vip: started {NODE1} -> started {NODE2}")
        served.run(served.server.close())
        _wait_for_line(watch.stdout, "Retrying in")
        served.run(served.server.start())
        _wait_for_line(watch.stdout, "connected to")
        watch.send_signal(signal.SIGINT)
        assert watch.wait(30) == 130
    finally:
        watch.kill()
        watch.communicate()


def _wait_for_line(stream: Any, text: str) -> None:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        ready, _, _ = select.select([stream], [], [], 0.5)
        if ready and text in stream.readline().decode():
            return
    raise AssertionError(text)


def test_closed_pipe_is_not_an_error(served: ServerThread) -> None:
    command = " ".join([*HBCTL, "events", "--json", "|", "head", "-1"])
    result = subprocess.run(
        ["bash", "-c", f"set -o pipefail; {command}"], env=served.env, capture_output=True, check=False
    )
    assert result.stderr == b"" and result.returncode == 0


@pytest.mark.system
@pytest.mark.parametrize(
    "command", ["hbcore.cli.hbctl status", "hbtui --once", "hbcore.cli.compat.main cl_status hbstatus"]
)
@pytest.mark.parametrize("closed", ["<&-", "<&- 2>&-"])
def test_commands_work_with_closed_standard_streams(served: ServerThread, command: str, closed: str) -> None:
    """Some monitoring agents run commands this way."""

    def run(redirection: str) -> tuple[int, str]:
        argv = ["sh", "-c", f"{sys.executable} -m {command} {redirection}"]
        result = subprocess.run(argv, env=served.env, capture_output=True, text=True, timeout=60, check=False)
        assert "Traceback" not in result.stderr
        return result.returncode, result.stdout.partition("\n")[0][:12]

    assert run(closed) == run("</dev/null") != (0, "")


# -- stdio bridge ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("extra", ["--role admin", "--direct --role admin"])
def test_arguments_that_a_sudo_wildcard_admits_cannot_raise_the_role(served: ServerThread, extra: str) -> None:
    result = served.hbctl("stdio", "--role", "viewer", *extra.split(), stdin='{"id":1,"method":"query"}\n')
    hello, response = map(json.loads, result.stdout.splitlines())
    assert hello["role"] == "viewer" and response["error"]["data"] == "role-too-low"


def test_client_cannot_raise_the_bridges_role_or_forge_the_ssh_origin(served: ServerThread) -> None:
    requests = [
        {"id": 1, "method": "hello", "params": {"role": "admin", "tool": "hbtui", "ssh": "forged"}},
        {"id": 2, "method": "act", "params": {"verb": "standby"}},
        {"id": 3, "method": "status"},
    ]
    env = {"SSH_CONNECTION": "192.0.2.7 50000 192.0.2.1 22"}
    lines = "".join(json.dumps(line) + "\n" for line in requests)

    def bridge(role: str) -> list[dict[str, Any]]:
        result = subprocess.run(
            [*HBCTL, "stdio", "--role", role],
            env=served.env | env,
            input=lines,
            capture_output=True,
            text=True,
            timeout=60,
            check=True,
        )
        return sorted(map(json.loads, result.stdout.splitlines()), key=lambda line: line.get("id", 0))

    hello, second_hello, act, status = bridge("viewer")
    assert hello["role"] == second_hello["result"]["role"] == "viewer" and hello["product"] == "hbcore"
    assert act["error"]["data"] == "role-too-low" and status["result"]["cluster"] == "web"
    assert served.cluster.actions == []
    hello, second_hello, act, status = bridge("operator")
    assert act["result"]["accepted"]
    (actor,) = served.cluster.actors
    assert (actor.ssh, actor.tool, actor.uid) == (env["SSH_CONNECTION"], "hbtui", os.geteuid())


def test_bridge_reports_a_missing_daemon_on_stdout_and_stderr(runtime: Path) -> None:
    env = {**os.environ, "HBCORE_RUNTIME": str(runtime), "PYTHONPATH": str(ROOT)}
    result = subprocess.run([*HBCTL, "stdio"], env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 3
    assert json.loads(result.stdout)["error"]["data"] == "no-daemon" and "hbcored is not running" in result.stderr


# -- on a terminal -----------------------------------------------------------------------------------------------------


def _run_in_terminal(served: ServerThread, args: list[str], answer: str, prompt: str) -> tuple[int, str]:
    """Run hbctl in a pty, type `answer` when `prompt` appears, and return the exit code and output."""
    pid, screen = pty.fork()
    if pid == 0:
        os.execve(sys.executable, [*HBCTL, *args], served.env)
    output, typed, deadline = "", False, time.monotonic() + 60
    while time.monotonic() < deadline:
        if select.select([screen], [], [], 0.2)[0]:
            try:
                data = os.read(screen, 4096)
            except OSError:
                break
            output += data.decode()
        if not typed and prompt in output:
            os.write(screen, answer.encode() + b"\n")
            typed = True
    os.close(screen)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), output


@pytest.mark.parametrize(
    ("words", "answer", "until", "happens"),
    [
        (["standby", "node2"], "y", "[y/N]", True),
        (["standby", "node2"], "", "[y/N]", False),
        (["standby", "node2"], "n", "[y/N]", False),
        (["online", "node2"], "n", "[y/N]", False),  # the failback interrupts the service
        (["group", "stop", "vip"], "y", "Type vip", False),
        (["group", "stop", "vip"], "vip", "Type vip", True),
        (["fence", "confirm", "node2"], "node2", "Type node2", False),
        (["fence", "confirm", "node2"], NODE2, "Type node2", True),
        (["fence", "confirm", "node2", "--ignore-arp"], "y", "Type node2", False),
        (["fence", "confirm", "node2", "--ignore-arp"], NODE2, "Type node2", True),
    ],
)
def test_terminal_shows_the_plan_and_asks_for_confirmation(
    served: ServerThread, words: list[str], answer: str, until: str, happens: bool
) -> None:
    code, output = _run_in_terminal(served, words, answer, until)
    assert "down about" in output and output.index("down about") < output.index(until)
    assert (code, len(served.cluster.actions)) == ((0, 1) if happens else (1, 0)), output
    if happens:
        assert served.cluster.actions[0].plan_digest, "the command must be tied to the displayed plan"
    else:
        assert "No changes were made" in output


@pytest.mark.parametrize("words", [["group", "start", "vip"], ["standby", "--yes"], ["standby", "--json"]])
def test_terminal_does_not_prompt_when_no_confirmation_is_needed(served: ServerThread, words: list[str]) -> None:
    code, output = _run_in_terminal(served, words, "", "never")
    assert code == 0 and len(served.cluster.actions) == 1 and "[y/N]" not in output


def test_json_on_a_terminal_is_no_consent(served: ServerThread) -> None:
    code, output = _run_in_terminal(served, ["fence", "confirm", "node2", "--json"], NODE2, "Type")
    assert (code, served.cluster.actions) == (1, []) and "consent-required" in output


def test_dangerous_plan_without_a_subject_is_confirmed_with_the_name_of_the_cluster(served: ServerThread) -> None:
    served.cluster.levels = [4, 4]
    name = served.cluster.current_status.cluster
    code, output = _run_in_terminal(served, ["maintenance", "off"], name, f"Type {name}")
    assert (code, len(served.cluster.actions)) == (0, 1), output


def test_color_is_used_on_a_terminal_unless_no_color_is_set(
    served: ServerThread, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "\x1b[32monline" in _run_in_terminal(served, ["status"], "", "never")[1]
    monkeypatch.setenv("NO_COLOR", "1")
    assert "\x1b" not in _run_in_terminal(served, ["status"], "", "never")[1]


def test_pacemaker_command_suggests_the_hbctl_equivalent() -> None:
    result = subprocess.run([*HBCTL, "crm_mon"], capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, result.stdout) == (2, "") and result.stderr.count("\n") == 1
    assert result.stderr.startswith("hbctl: crm_mon belongs to Pacemaker. The equivalent is: hbctl status ")


def test_report_is_printed_written_to_a_file_or_given_as_json(served: ServerThread, tmp_path: Path) -> None:
    result = served.hbctl("report", "--since", "10m")
    assert result.returncode == 0 and "OUTAGES" in result.stdout
    assert json.loads(served.hbctl("report", "--json").stdout)["outages"] == []
    path = tmp_path / "page"
    assert served.hbctl("report", "--output", str(path)).stdout == ""
    assert "OUTAGES" in path.read_text() and path.stat().st_mode & 0o777 == 0o600
    assert served.hbctl("report", "--since", "yesterdey").returncode == 2


def test_plain_undo_shows_the_last_command_and_always_asks(
    served: ServerThread, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SUDO_USER", "alice")
    assert served.hbctl("standby", "node2").stdout.endswith("hbctl undo\n")
    monkeypatch.setenv("SUDO_USER", "bob")
    assert served.hbctl("undo").returncode == 2
    assert _run_in_terminal(served, ["undo", "--yes"], "y", "[y/N]")[0] == 2
    code, output = _run_in_terminal(served, ["undo"], "y", "[y/N]")
    assert code == 0 and "aXYZ" not in output
    assert output.index("hbctl standby") < output.index("alice") < output.index("[y/N]")
    assert [action.undo_id for action in served.cluster.actions] == ["", "aXYZ"]
    assert json.loads(served.hbctl("undo", "--dry-run", "--json").stdout)["error"]["code"] == "undo-nothing"


def test_plain_undo_refuses_another_cluster_and_an_untrusted_file(served: ServerThread) -> None:
    def find_error(*options: str) -> object:
        return json.loads(served.hbctl("undo", "--dry-run", "--json", *options).stdout)["error"]["code"]

    served.hbctl("standby", "node2")
    assert find_error("--socket", "/run/other.sock") == "undo-elsewhere"
    served.cluster.current_status = replace(served.cluster.current_status, cluster="other")
    assert find_error() == "undo-other-cluster"
    (path,) = get_user_state_dir().glob("last-command-*")
    assert path.stat().st_mode & 0o777 == 0o600
    path.chmod(0o660)
    assert find_error() == "undo-nothing"
