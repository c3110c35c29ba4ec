"""Inject common faults into a running cluster and record the first message that an administrator sees for each.

    python -m tests.tools.fault_catalog [WORD]

This writes tests/data/fault-catalog.md. With WORD, it runs only the faults whose description contains it, and only
prints the results. Each fault is real, and is repaired before the next one. A message counts as naming the cause if it
matches the fault's `cause` pattern. The run also fails if a group stays down without its obstacle being shown, or if a
dry run of an advised command is refused.
"""

from __future__ import annotations

import json
import re
import shlex
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.common_faults import read_view
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HBCORED, HOST, repair, reset_cluster, until
from tests.support.daemon.advice import Advice, extract_advice, is_unexplained, iter_advice
from tests.support.paths import ROOT

PAGE = ROOT / "tests/data/fault-catalog.md"
AUTHKEYS_TEXT = "auth 1\n1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615\n"
POLICY_YAML = """schema: 1
groups:
  192.168.100.100:
    resources:
      httpd: {monitor_interval: 1, start_timeout: 3, stop_timeout: 3, monitor_timeout: 3}
"""
DIAGNOSIS_TIMEOUT_S, MONITOR_S = 15.0, 1.0
EXPLANATION_TIMEOUT_S = 5.0
# The advised commands that change the cluster, and have a dry run.
CHANGE_COMMAND = re.compile(
    r"online|standby|takeover|undo|maintenance o|node fence|fence confirm|config (apply|discard)"
    r"|(group|resource) (start|stop|restart|move|unpin|cleanup|enable|disable|remove)"
)
HTTPD = "/etc/ha.d/resource.d/httpd"
HA_CF, HARESOURCES, AUTHKEYS, YAML = (
    f"/etc/ha.d/{name}" for name in ("ha.cf", "haresources", "authkeys", "hbcore.yaml")
)
RELOAD = ("hbctl", "system", "reload")
CHECK = ("hbctl", "config", "check")


def write_httpd(**commands: str) -> str:
    """Return a shell command that replaces the httpd script. `commands` has the shell code for each operation."""
    cases = {"start": "exit 0", "stop": "exit 0", "status": "echo running", **commands}
    text = "".join(f"{operation}) {command} ;;\n" for operation, command in cases.items())
    return f"cat >{HTTPD} <<'END'\n#!/bin/sh\ncase $1 in\n{text}esac\nEND\n"


def edit_file(path: str, *expressions: str) -> str:
    return "sed -i " + " ".join(f"-e '{expression}'" for expression in expressions) + f" {path}\n"


def block_port(port: int, protocol: str = "udp") -> str:
    """Return shell commands that drop incoming traffic to a port. `UNBLOCK` removes the rule."""
    rules = (
        "table inet w",
        "chain inet w i { type filter hook input priority 0; }",
        f"rule inet w i {protocol} dport {port} drop",
    )
    return "".join(f"nft 'add {rule}'\n" for rule in rules)


def relaunch(*options: str) -> str:
    """Return a shell command that terminates hbcored and starts it again with these options."""
    return "pkill hbcored; sleep 1; setsid " + " ".join((*HBCORED, *options)) + " </dev/null >/dev/null 2>&1 &"


INTRODUCTION = """\
The tables show the message that an administrator sees for each fault: the title of the worst
incident in `hbctl status` and the TUI, followed by its first detail. If a cell begins with
another command, it is that command's output. A dash means that there is no message. To diagnose a cluster, use the
troubleshooting guide.

`python -m tests.tools.fault_catalog` injects each fault into a two-node cluster, and generates this page.
"""
HEADINGS = {
    "service": "Services",
    "link": "Network and nodes",
    "key": "Authentication keys",
    "file": "Configuration files",
    "name": "Host and interface names",
    "disk": "Disks",
    "port": "Ports and conflicting software",
}


class Fault(NamedTuple):
    """A fault, and how to inject, observe and undo it.

    Attributes:
        kind: The section of the page, a key of `HEADINGS`.
        description: The fault as the page describes it.
        inject: A shell command, or "lab:" followed by a lab command and its JSON arguments.
        cause: A regular expression that matches a message which names the cause.
        node: The node on which `inject` and `undo` run, or `BOTH`.
        observer: The node on which the messages are read.
        command: The command whose output is read.
        undo: Additional cleanup, in the format of `inject`. The configuration files are always restored.
        obstacles: If the observer shows a wanted group as down, the codes that its first reason may have.
    """

    kind: str
    description: str
    inject: str
    cause: str
    node: str = "node1"
    observer: str = "node1"
    command: tuple[str, ...] = ("hbctl", "status")
    undo: str = ""
    obstacles: tuple[str, ...] = ()


SYNTAX_ERROR = "echo Syntax error on line 12 of /etc/httpd.conf; exit 1"
ENABLE_AT_BOOT = """cd /etc; rm -f rc[2-5].d init.d; mkdir -p rc3.d init.d; cp ha.d/resource.d/httpd init.d
ln -sf /etc/init.d/httpd ha.d/resource.d/httpd; ln -s ../init.d/httpd rc3.d/S01httpd"""
BOTH = "both"
UNBLOCK = "nft delete table inet w"
OCCUPY_PORT = """pkill hbcored; sleep 1
python3 -c 'import socket, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.bind(("", 694)); time.sleep(60)' >/dev/null 2>&1 &
sleep 0.5
"""
MOUNT = f"echo 'node1.xiaofei.com Filesystem::/dev/sdq1::{{}}::ext4' >>{HARESOURCES}"
ADD_LINK = f"echo 'mcast eth0 225.100.0.1 695 1 0' >>{HA_CF}; hbctl system reload; sleep 6\n"
ECHO_GROUP = "echo 'node2.xiaofei.com 192.168.100.101/24/eth0'"
RELOAD_KEYS = "pkill -HUP -x hbcored; sleep 3\n"
SIGN_WITH_KEY_7 = (  # in two steps, because a node in contact with its peer refuses to skip one
    f"echo '7 sha256 {'7' * 32}' >>{AUTHKEYS}; {RELOAD_KEYS}" + edit_file(AUTHKEYS, "s/auth 1/auth 7/") + RELOAD_KEYS
)
WAIT_AFTER_MOVE = """hbctl group add 192.168.100.101 --name app --prefer node1 --yes
hbctl constraint add app starts-after 192.168.100.100 --yes; hbctl group move app node2 --yes
hbctl group stop app --yes; hbctl group stop 192.168.100.100 --yes; hbctl group start app --yes --no-wait"""
START_FAILED = ("why-start-failed-here", "why-start-failed-peer")
STOP_FAILED = ("group-blocked", "why-stop-fails")
FAULTS = [
    Fault("service", "The service fails to start on both nodes.", write_httpd(start=SYNTAX_ERROR, status="exit 3"),
          "Syntax error", BOTH, obstacles=START_FAILED),
    Fault("service", "The service fails to start on node1.", write_httpd(start=SYNTAX_ERROR, status="exit 3"),
          "Syntax error"),
    Fault("service", "The service crashes repeatedly.", write_httpd(status="exit 3"), "httpd failed", BOTH,
          obstacles=START_FAILED),
    Fault("service", "The start script hangs.", write_httpd(start="sleep 60", status="exit 3"), "killed after 3 s",
          BOTH, obstacles=START_FAILED),
    Fault("service", "The stop script fails.", write_httpd(stop="exit 1", status="echo running; exit 0")
          + "hbctl standby --no-wait", "failed to stop", obstacles=STOP_FAILED),
    Fault("service", "The stop script hangs.", write_httpd(stop="sleep 60", status="echo running")
          + "hbctl standby --no-wait", "failed to stop", obstacles=STOP_FAILED),
    Fault("service", "The script is missing on node2.", f"rm {HTTPD}", "script", "node2", "node2"),
    Fault("service", "The script is not executable on node2.", f"chmod -x {HTTPD}", "script", "node2", "node2"),
    Fault("service", "An operator stopped the group.", "hbctl group stop 192.168.100.100 --yes", "stopped by operator"),
    Fault("service", "An operator moved the group.", "hbctl group move 192.168.100.100 node2 --yes", "by operator"),
    Fault("service", "A moved group starts after one that is stopped.", WAIT_AFTER_MOVE, "waiting for 192.168.100.100",
          command=("hbctl", "group", "show", "app"), undo="hbctl group remove app --yes",
          obstacles=("why-waits-for-group",)),
    Fault("service", "The node is in standby.", "hbctl standby --yes", "in standby"),
    Fault("service", "The service's init script is enabled at boot.", ENABLE_AT_BOOT, "enabled at boot",
          undo="rm -r /etc/rc3.d /etc/ha.d/resource.d/httpd"),
    Fault("link", "All heartbeats are cut.", 'lab:cut {"what": "heartbeats"}', "sends no heartbeats|is unreachable"),
    Fault("link", "Heartbeats are cut from node1 to node2.", 'lab:cut {"what": "heartbeats", "from": "node1"}',
          "does not receive them"),
    Fault("link", "node1's cable is pulled.", 'lab:cut {"what": "link", "node": "node1"}', "carrier|lost its network"),
    Fault("link", "node2's cable is pulled.", 'lab:cut {"what": "link", "node": "node2"}', "unreachable"),
    Fault("link", "node2's interface is down.", "ip link set eth0 down",
          "eth0 is down|virtual IP is down", "node2", "node2",
          undo="ip link set eth0 up"),
    Fault("link", "node2's firewall drops heartbeats.", block_port(694), "firewall", "node2", "node2",
          undo=UNBLOCK),
    Fault("link", "One of two heartbeat links is down.", ADD_LINK + block_port(695), "heartbeat link .* is down", BOTH,
          undo=UNBLOCK),
    Fault("link", "The ping node is off.", "lab:ping_off {}", "192.168.100.254", undo="lab:ping_on {}"),
    Fault("link", "node2 loses power.", 'lab:power_off {"node": "node2"}', "unreachable"),
    Fault("link", "node1, which runs the service, loses power.", 'lab:power_off {"node": "node1"}', "unreachable",
          observer="node2"),
    Fault("link", "hbcored is frozen on node2.", 'lab:freeze {"node": "node2"}', "unreachable"),
    Fault("link", "hbcored is killed on node2.", "pkill -9 hbcored", "unreachable", "node2"),
    Fault("link", "hbcored is killed on the local node.", "pkill -9 hbcored", "is not running on this node"),
    Fault("link", "hbcored is stopped on node2.", "hbctl cluster stop", "was stopped on node2", "node2"),
    Fault("link", "The virtual IP is removed.", "ip addr del 192.168.100.100/24 dev eth0", "removed",
          command=("hbctl", "events")),
    Fault("link", "Another host uses the virtual IP.", "lab:foreign_on {}", "IP address conflict",
          undo="lab:foreign_off {}"),
    Fault("link", "The nftables ruleset is flushed.", "nft flush ruleset", "nftables|kernel",
          command=("hbctl", "events")),
    Fault("key", "authkeys differs on node2.",
          SIGN_WITH_KEY_7 + edit_file(AUTHKEYS, "s/6b1f/0000/", "s/auth 7/auth 1/") + RELOAD_KEYS,
          "fail authentication", "node2"),
    Fault("key", "node2 signs with a key number that node1 lacks.", SIGN_WITH_KEY_7, "key 7", "node2"),
    Fault("key", "authkeys is world-readable.", f"chmod 644 {AUTHKEYS}", "chmod 600", command=RELOAD),
    Fault("key", "authkeys is empty.", f": >{AUTHKEYS}", "key", command=RELOAD),
    Fault("key", "authkeys is missing.", f"rm {AUTHKEYS}", "authkeys", command=RELOAD),
    Fault("key", "The key is too short.", f"printf 'auth 1\\n1 sha1 0576e27920f46d92\\n' >{AUTHKEYS}",
          "64 bits", command=CHECK),
    Fault("file", "haresources differs on node2.", f"{ECHO_GROUP} >>{HARESOURCES}; hbctl system reload",
          "edited by hand", "node2"),
    Fault("file", "ha.cf differs on node2.", f"echo 'deadtime 2' >>{HA_CF}; hbctl system reload", "differ", "node2"),
    Fault("file", "A directive is misspelled.", f"echo 'keepalve 2' >>{HA_CF}", "keepalive", command=RELOAD),
    Fault("file", "ha.cf is missing.", f"rm {HA_CF}", "ha.cf", command=RELOAD),
    Fault("file", "A value is missing.", f"echo deadtime >>{HA_CF}", "requires a value", command=CHECK),
    Fault("file", "A time unit is invalid.", f"echo 'deadtime 2s' >>{HA_CF}", "accept the unit", command=RELOAD),
    Fault("file", "A group names an unknown node.", f"echo 'nod1 192.168.100.101' >>{HARESOURCES}", "nod1",
          command=RELOAD),
    Fault("file", "An address is mistyped.", edit_file(HARESOURCES, "s/100.100/100.300/"), "300",
          command=RELOAD),
    Fault("file", "A script name is mistyped.", edit_file(HARESOURCES, "s/httpd/htpd/"), "httpd",
          command=RELOAD),
    Fault("file", "A running group gets a new first address.", edit_file(HARESOURCES, "s/192/192.168.100.101 192/"),
          "edited configuration"),
    Fault("file", "The running group was deleted from haresources.", f"{ECHO_GROUP} >{HARESOURCES}",
          "192.168.100.100", command=RELOAD),
    Fault("file", "hbcore.yaml has a syntax error.", f"echo 'x: [' >>{YAML}", "YAML", command=RELOAD),
    Fault("file", "Pasted text contains a typographic quote.",
          f"printf 'logfacility \\xe2\\x80\\x9clocal0\\n' >>{HA_CF}",
          "local0", command=RELOAD),
    Fault("name", "The host name is not listed in ha.cf.", edit_file(HA_CF, "s/node1.xiaofei/web1.xiaofei/"),
          "is not among the nodes", command=RELOAD),
    Fault("name", "The host name resolves to a loopback address.",
          'sed -i.bak "/$(uname -n)/s/^\\S*/127.0.1.1/" /etc/hosts',
          "127.0.1.1", undo="mv /etc/hosts.bak /etc/hosts"),
    Fault("name", "node2 is started with node1's name.", relaunch("--node", HOST["node1"]),
          "[Dd]uplicate node name|use the node name|uses its name", "node2",
          undo="pkill hbcored"),
    Fault("name", "The virtual IP's interface is misspelled.",
          edit_file(HARESOURCES, "s/eth0/eht0/") + "hbctl system reload",
          "eht0"),
    Fault("disk", "The state disk is full.", "mount -t tmpfs -o size=4k none /var/lib/hbcore; "
          "cat /dev/zero >/var/lib/hbcore/x 2>/dev/null; hbctl standby node2 --no-wait", "No space left",
          undo="umount /var/lib/hbcore; hbctl online node2 --yes"),
    Fault("disk", "The disk that a group mounts is missing.", MOUNT.format("/srv"), "/dev/sdq1", command=CHECK),
    Fault("disk", "The mount point is missing.", MOUNT.format("/no/where"), "/no/where", command=("hbctl", "doctor")),
    Fault("port", "Another program uses the heartbeat port.", OCCUPY_PORT + relaunch(), "694",
          "node2", "node2",
          undo="pkill python3", obstacles=("why-vip-answers",)),
    Fault("port", "The firewall blocks TCP connections from the peer.", block_port(694, "tcp"), "firewall",
          observer="node2", command=("hbctl", "doctor"), undo=UNBLOCK),
    Fault("port", "keepalived is also running.", "cp /bin/sleep /run/keepalived; /run/keepalived 900 >/dev/null 2>&1 &",
          "keepalived"),
]  # fmt: skip


class Diagnosis(NamedTuple):
    """The first message from the fault's command, the first finding of `hbctl doctor`, and `list_flaws`."""

    fault: Fault
    first_message: str
    doctor_finding: str
    flaws: Sequence[str] = ()


def main(keyword: str = "") -> int:
    rows = []
    with tempfile.TemporaryDirectory() as directory:
        config = Path(directory) / "ha.d"
        shutil.copytree(TEMPLATE_DIR, config)
        for name, text in (("authkeys", AUTHKEYS_TEXT), ("hbcore.yaml", POLICY_YAML)):
            (config / name).write_text(text)
            (config / name).chmod(0o600)
        with Cluster(config=config) as cluster:
            cluster.start()
            reset_cluster(cluster)
            for fault in (candidate for candidate in FAULTS if keyword.lower() in candidate.description.lower()):
                rows.append(diagnose_fault(cluster, fault, config))
                print(*rows[-1][1:], format_cause_sources(rows[-1]), sep="\n    ", end="\n\n", flush=True)
    if not keyword:
        PAGE.write_text("\n".join(render_page(rows)) + "\n")
    return 1 if "NEITHER" in map(format_cause_sources, rows) or any(row.flaws for row in rows) else 0


def diagnose_fault(cluster: Cluster, fault: Fault, config: Path) -> Diagnosis:
    """Inject a fault, read the messages about it, and repair the cluster."""
    print(fault.description, flush=True)
    time.sleep(2 * MONITOR_S)  # a status script is trusted only after it has reported the service as running
    for node in HOST if fault.node == BOTH else (fault.node,):
        run_step(cluster, node, fault.inject)
    deadline = time.monotonic() + DIAGNOSIS_TIMEOUT_S
    while not re.search(fault.cause, message := read_first_message(cluster, fault)) and time.monotonic() < deadline:
        time.sleep(0.5)
    doctor_output = run_shell(cluster, fault.observer, "hbctl doctor")
    deadline = time.monotonic() + EXPLANATION_TIMEOUT_S
    while (flaws := list_flaws(cluster, fault, message)) and time.monotonic() < deadline:
        time.sleep(0.5)
    restore_cluster(cluster, fault, config)
    return Diagnosis(fault, message, _extract_first_finding(doctor_output, "no problems found"), flaws)


def list_flaws(cluster: Cluster, fault: Fault, message: str) -> list[str]:
    """Describe each down group with a wrong reason, and each refused command that the status or `message` advises."""
    try:
        status, events = read_view(cluster, fault.observer)
    except OSError:  # the fault has stopped this daemon
        return []
    flaws = []
    for group in status.groups:
        code = group.reasons[0].code if group.reasons else "no reason"
        if is_unexplained(group) or (group.is_down and code not in fault.obstacles):
            flaws.append(f"WRONG REASON: {group.display_name} is {group.state} with {code}")
    for advice in (*iter_advice(status, events), *extract_advice(message, "")[:1]):
        if refusal := find_refusal(cluster, fault, advice):
            flaws.append(f"REFUSED: `hbctl {advice.command}`: {refusal}")
    return flaws


def find_refusal(cluster: Cluster, fault: Fault, advice: Advice) -> str:
    """Return the output of a failed dry run of the advised command, or ""."""
    if not CHANGE_COMMAND.match(advice.command):
        return ""
    if advice.command.startswith("fence confirm") and not fault.inject.startswith("lab:power_off"):
        return ""  # it is advised only for a node that is off
    node = next((node for node, host in HOST.items() if host == advice.node), fault.observer)
    result = cluster.hbctl(node, *shlex.split(advice.command), "--dry-run")
    return result.out + result.err if result.code else ""


def read_first_message(cluster: Cluster, fault: Fault) -> str:
    if fault.command != ("hbctl", "status"):
        text = run_shell(cluster, fault.observer, " ".join(fault.command))
        if fault.command == ("hbctl", "events"):  # an administrator reads the newest event first
            return next((line for line in reversed(text.splitlines()) if re.search(fault.cause, line)), "-")
        lines = [line for line in map(str.strip, text.splitlines()) if "note: " not in line]
        return next((line for line in lines if re.search(fault.cause, line)), lines[0] if lines else "-")
    try:
        return extract_status_message(*read_view(cluster, fault.observer))
    except (OSError, ConnectionError):
        text = run_shell(cluster, fault.observer, "hbctl status").strip()
        return text if text.startswith("hbctl: ") else "-"  # the daemon has just come back


def extract_status_message(status: ClusterStatus, events: Sequence[ClusterEvent]) -> str:
    """Return why a node is stopped, the worst unresolved incident with its first detail, or the reason for a state."""
    # The incident of a stopped node only says that it is offline. The node's own line has the cause.
    messages = [reason.text for node in status.nodes for reason in node.reasons if reason.code == "node-stopped"]
    messages += [
        ". ".join([incident.title.text, *(detail.text for detail in incident.details[:1])])
        for incident in list_incidents(status, events)
        if incident.state != "ok"
    ]
    messages += [reason.text for group in status.groups for reason in group.reasons]
    messages += [reason.text for node in status.nodes for reason in node.reasons]
    return messages[0] if messages else "-"


def run_step(cluster: Cluster, node: str, line: str) -> None:
    if line.startswith("lab:"):
        command, _, arguments = line.removeprefix("lab:").partition(" ")
        cluster.call_lab(command, **json.loads(arguments))
    elif line:
        run_shell(cluster, node, line)


def run_shell(cluster: Cluster, node: str, line: str) -> str:
    hbctl = f'hbctl() {{ "{sys.executable}" -m hbcore.cli.hbctl "$@"; }}\n'
    result = cluster.run(node, "sh", "-c", f"cd /; export PYTHONPATH={ROOT}\n{hbctl}{line}", timeout=60)
    return result.out + result.err


def restore_cluster(cluster: Cluster, fault: Fault, config: Path) -> None:
    """Undo a fault: restore the configuration, start hbcored where needed, and return the service to node1."""
    for node in HOST if fault.node == BOTH else (fault.node,):
        run_step(cluster, node, fault.undo)
    repair(cluster)
    for node in HOST:
        changed = False
        for path in (entry for entry in config.rglob("*") if entry.is_file()):
            node_path = cluster.directory(node, "config") / path.relative_to(config)
            if (
                not node_path.exists()
                or node_path.read_bytes() != path.read_bytes()
                or node_path.stat().st_mode != path.stat().st_mode
            ):
                shutil.copy2(path, node_path)
                changed = True
        run_shell(cluster, node, "pkill keepalived; true")
        if not cluster.pids(node, "hbcore"):
            run_shell(cluster, node, f"setsid {' '.join(HBCORED)} </dev/null >>/var/log/hbcored.err 2>&1 &")
        elif changed:
            run_shell(cluster, node, "pkill -HUP -x hbcored; hbctl system reload")
    try:
        reset_cluster(cluster)
    except (AssertionError, OSError):  # nodes with a duplicate name reject each other until they restart
        for node in HOST:
            run_shell(cluster, node, relaunch())
        reset_cluster(cluster)
    with suppress(AssertionError):  # some alarms outlast their cause, and would appear under the next fault
        until(lambda: not any(cluster.status(node)["alarms"] for node in HOST), DIAGNOSIS_TIMEOUT_S)


def format_cause_sources(row: Diagnosis) -> str:
    """Return which of the two messages name the cause: "first", "doctor", "first and doctor" or "NEITHER"."""
    sources = [
        name
        for name, text in (("first", row.first_message), ("doctor", row.doctor_finding))
        if re.search(row.fault.cause, text)
    ]
    return " and ".join(sources) or "NEITHER"


def _extract_first_finding(text: str, default: str) -> str:
    """Return the first error or warning with its suggested fix, or `default`. Notes are ignored."""
    lines = text.splitlines()
    index = next((n for n, line in enumerate(lines) if ": error: " in line or ": warning: " in line), None)
    if index is None:
        return default
    fix = lines[index + 1].strip() if len(lines) > index + 1 and lines[index + 1].startswith("  fix: ") else ""
    return " ".join((re.sub(r"^\S+ (error|warning): ", "", lines[index]), fix)).strip()


def _format_message(row: Diagnosis) -> str:
    """Return the first message, or the finding of `hbctl doctor` if only that names the cause."""
    if format_cause_sources(row) == "doctor":
        return f"`hbctl doctor`: {row.doctor_finding}"
    if row.fault.command == ("hbctl", "status"):
        return row.first_message
    return f"`{' '.join(row.fault.command)}`: {row.first_message}"


def render_page(rows: list[Diagnosis]) -> Iterator[str]:
    yield "# Catalog of faults"
    yield ""
    yield INTRODUCTION
    named_count = sum(format_cause_sources(row) != "NEITHER" for row in rows)
    yield f"The message names the cause in {named_count} of {len(rows)} faults."
    kind = ""
    for row in rows:
        if row.fault.kind != kind:
            kind = row.fault.kind
            yield from ("", f"## {HEADINGS[kind]}", "", "| Fault | Message |", "|---|---|")
        cells = (row.fault.description, _format_message(row))
        yield "| " + " | ".join(cell.replace("|", "\\|").replace("\n", " ") for cell in cells) + " |"


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:2]))
