"""Generate docs/reference/hbcore.yaml.md: `python -m tests.tools.yaml_reference`.

Keys, choices and limits come from the parsers' tables. Defaults are read from a minimal configuration that the real
parsers have loaded. The descriptions are in this module, and the surrounding text is in the template next to it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from string import Template

from hbcore.alerts import dispatcher, notifications
from hbcore.config import cluster
from hbcore.config.exclusivity import NON_EXCLUSIVE_SCRIPTS
from hbcore.config.parsers import (
    accepted_risks,
    alert_targets,
    checks,
    fence_devices,
    ha_cf,
    haresources,
    hbcore_yaml,
    hooks,
)
from hbcore.config.syntax.values import format_time
from hbcore.daemon.drivers.fencing import CHECK_INTERVAL_S, RECHECK_INTERVAL_S
from hbcore.engine.groups.lifecycle import FAILURE_BACKOFF_NS, MAX_BACKOFF_DOUBLINGS
from hbcore.group_options import GROUP_OPTIONS, GroupOption
from hbcore.messages import format_message
from hbcore.model.config import (
    LONG_START_POLICY,
    SECOND,
    CheckDef,
    CheckKind,
    ClusterConfig,
    FenceDevice,
    Hook,
    HookEvent,
    ResourcePolicy,
    Timing,
)
from hbcore.model.timing import PROFILES, WATCHDOG_NS, compute_lease_timing, unfenced_takeover_ns
from tests.support.config.profiles import assemble
from tests.support.paths import ROOT

PAGE = ROOT / "docs/reference/hbcore.yaml.md"
OPTION_LINKS = {
    "stale_data": "[DRBD](drbd.md#stale_data)",
    "disk_claim": "[Shared disks](storage.md#shared-disks)",
    "hidden_files": "[Hidden files](storage.md#hidden-files)",
    "late_mount": "[Storage order](storage.md#storage-order)",
    "local_data": "[The data of a database](profiles.md#the-data-of-a-database)",
}
TEMPLATE = Path(__file__).with_suffix(".md.in")
KEY_COLUMNS = ("Key", "Value", "Default", "Description")
VALUE_COLUMNS = ("Value", "Description")
REQUIRED, NO_DEFAULT = "required", "none"


def render_page() -> str:
    """Return the page. Raise ValueError if the descriptions do not match the keys and choices of the parsers."""
    config = _load_minimal_config()
    group = config.groups[0]
    return Template(TEMPLATE.read_text()).substitute(
        top_level_table=_render_top_level_table(config),
        profile_table=_render_profile_table(),
        timing_table=_render_timing_table(config.timing),
        guard_table=_render_guard_table(),
        group_table=_render_group_table(),
        hook_event_table=_render_hook_event_table(),
        hook_table=_render_hook_table(),
        max_hooks=hooks.MAX_HOOKS_PER_EVENT,
        policy_table=_render_policy_table(group.resources[-1].policy),
        on_fail_table=_render_on_fail_table(),
        check_table=_render_check_table(),
        max_checks=checks.MAX_CHECKS,
        fence_table=_render_fence_table(config.fencing[0]),
        alert_table=_render_alert_table(),
        acceptance_table=_render_acceptance_table(),
        reserved_keys=_format_literals(hbcore_yaml.RESERVED_KEYS),
        non_exclusive_scripts=_format_literals(sorted(sorted(NON_EXCLUSIVE_SCRIPTS), key=str.lower)),
        failure_backoff=format_time(FAILURE_BACKOFF_NS),
        max_backoff_factor=2**MAX_BACKOFF_DOUBLINGS,
        fence_check_interval=_format_seconds(CHECK_INTERVAL_S),
        fence_recheck_interval=_format_seconds(RECHECK_INTERVAL_S),
        max_fence_devices=fence_devices.MAX_DEVICES,
        together=fence_devices.TOGETHER,
        alert_stagger=_format_seconds(notifications.NODE_STAGGER_S),
        max_deliveries=dispatcher.MAX_DELIVERIES_PER_PERIOD,
        rate_limit_period=_format_seconds(dispatcher.RATE_LIMIT_PERIOD_S),
    )


def _load_minimal_config() -> ClusterConfig:
    """Load a cluster with one group and one fence device, in which every optional setting has its default."""
    parsed = cluster.ParsedFiles(
        ha_cf.parse("node node1 node2\nbcast eth0\n")[0],
        haresources.parse("node1 192.0.2.1 httpd\n")[0],
        hbcore_yaml.parse(f"schema: {hbcore_yaml.SCHEMA_VERSION}\nfencing: {{node1: {{agent: fence_apc}}}}\n")[0],
    )
    config, problems = assemble(parsed)
    assert config is not None, problems
    return config


def _render_table(columns: Sequence[str], keys: Iterable[str], rows: Mapping[str, Sequence[str]]) -> str:
    """Return a Markdown table with one row for each of the parser's `keys`. `rows` has the remaining cells."""
    keys = list(keys)
    if mismatched := sorted(set(keys) ^ set(rows)):
        raise ValueError(f"accepted but not documented, or the reverse: {', '.join(mismatched)}")
    lines = [columns, ["---"] * len(columns), *([f"`{key}`", *rows[key]] for key in keys)]
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines)


def _format_literals(words: Iterable[str]) -> str:
    return ", ".join(f"`{word}`" for word in words)


def _format_seconds(seconds: float) -> str:
    return f"{seconds / 60:g} min" if seconds % 60 == 0 else f"{seconds:g} s"


def _render_top_level_table(config: ClusterConfig) -> str:
    rows = {
        "schema": (f"`{hbcore_yaml.SCHEMA_VERSION}`", REQUIRED, "The version of the file format"),
        "name": (
            "name",
            "`cluster` in ha.cf",
            "The cluster's name in headers, confirmations and alerts. It can be changed at any time",
        ),
        "profile": (
            _format_literals(PROFILES),
            f"`{config.applied_defaults[0].profile}`",
            "A [preset of timers](#profile)",
        ),
        "timing": ("mapping", NO_DEFAULT, "[Individual timers](#timing)"),
        "guard": (
            _format_literals(hbcore_yaml.GUARD_CHOICES),
            f"`{config.groups[0].guard}`",
            "Whether the [kernel guard](#guard) is used",
        ),
        "witness": (
            "list of nodes",
            NO_DEFAULT,
            "Nodes that [vote but never run a group](../guide/quorum.md). At least two other nodes must remain",
        ),
        "quorum": (
            _format_literals(hbcore_yaml.QUORUM_CHOICES),
            "`majority`" if config.majority else "`auto`",
            "`auto` uses majority voting with three or more nodes. `majority` also uses it with two, so that groups "
            "run only while both agree. `hbctl node` sets it temporarily; otherwise omit it",
        ),
        "arp_replies": (
            _format_literals(hbcore_yaml.ARP_REPLIES_CHOICES),
            "`trusted`" if config.trusts_arp else "`untrusted`",
            "`untrusted` is for [networks that answer ARP or NDP for a machine that is off](../guide/cloud.md). It "
            "needs a majority, or power fencing for both nodes of a pair, which then fences for every group",
        ),
        "fencing": ("mapping", NO_DEFAULT, "The [fence devices](#fencing) of each node"),
        "pair_watchdog": (
            "`/dev/watchdog`, `/dev/watchdogN`, `off`",
            NO_DEFAULT,
            "The [watchdog of a fenced pair](fencing.md#the-watchdog-of-a-pair). Other clusters ignore it. "
            "`hbctl cluster setup` and `hbctl fence add` set it, unless it is `off`",
        ),
        "vm_pauses": (
            _format_literals(hbcore_yaml.VM_PAUSES_CHOICES),
            "`never`" if config.is_never_paused else "`possible`",
            "`never` states that no node is ever paused, suspended or restored with its memory. Only then is the "
            "[watchdog](fencing.md#fencing-by-watchdog) of a virtual machine proof. It also allows a fenced virtual "
            "machine to be powered on again",
        ),
        "alerts": ("mapping", NO_DEFAULT, "The [recipients of alerts](#alerts)"),
        "checks": ("mapping", NO_DEFAULT, "[Health checks](#checks), by name"),
        "groups": ("mapping", NO_DEFAULT, "The [options of each group](#groups)"),
        "accepted_risks": ("mapping", NO_DEFAULT, "The [accepted risks](#accepted_risks), by name"),
    }
    return _render_table(KEY_COLUMNS, hbcore_yaml.TOP_LEVEL_KEYS, rows)


def _render_profile_table() -> str:
    purposes = {
        "standard": "Nodes on one switch",
        "fast": "Nodes on one switch, with real-time scheduling. hbcored does not start if that is denied",
        "vm": "Virtual machines that are occasionally paused for a second",
        "wan": "Two sites",
    }
    rows = {
        name: (format_time(PROFILES[name].keepalive_ns), format_time(PROFILES[name].deadtime_ns), purpose)
        for name, purpose in purposes.items()
    }
    return _render_table(("Profile", "`keepalive`", "`deadtime`", "Use for"), PROFILES, rows)


def _render_timing_table(timing: Timing) -> str:
    unfenced_ns = unfenced_takeover_ns(compute_lease_timing(timing), timing.grace_ns, timing.stop_allowance_ns)
    descriptions = {
        "keepalive": "The interval between heartbeats",
        "warntime": "Silence after which a heartbeat is reported as late",
        "deadtime": "Silence after which a node is considered lost",
        "initdead": "How long a starting node waits for its peers",
        "deadping": "Silence after which a ping node is considered down",
        "grace": "The grace period, at least `deadtime`. A shorter loss of contact causes no fencing, no watchdog "
        f"reset and no stop. A watchdog still resets a hung node after {format_time(WATCHDOG_NS)}, or "
        "[later in a pair](fencing.md#the-watchdog-of-a-pair)",
        "stop_allowance": "For a group with [`unfenced_disk: accept`](#unfenced_disk), how long an isolated owner "
        "may take to stop it. The "
        f"peer waits for `grace`, this time and a margin (about {round(unfenced_ns / SECOND)} s by default) before it "
        "takes over. `hbctl config check` prints the delay, and a slower stop raises a warning",
        "fence_delay": "With two nodes, the head start that keeps them from "
        "[fencing each other](#fencing-with-two-nodes). It must be longer than `keepalive`",
    }
    rows = {key: ("duration", format_time(getattr(timing, f"{key}_ns")), text) for key, text in descriptions.items()}
    return _render_table(("Key", "Value", "Default (`standard`)", "Description"), hbcore_yaml.TIMING_KEYS, rows)


def _render_guard_table() -> str:
    rows = {
        "auto": ["Use the guard if the kernel supports it"],
        "required": ["Refuse to start without kernel support. `hbctl config check` on the node reports this"],
        "off": ["Do not use the guard"],
    }
    return _render_table(VALUE_COLUMNS, hbcore_yaml.GUARD_CHOICES, rows)


def _describe_option(option: GroupOption) -> tuple[str, str, str]:
    """Return the cells of a group option. They link to its section, in the template or on another page."""
    text = format_message(option.help_code)
    description = text[0].upper() + text[1:]
    if f"# {option.key}\n" in TEMPLATE.read_text():
        description += f". See [`{option.key}`](#{option.key})"
    elif link := OPTION_LINKS.get(option.key):
        description += f". See {link}"
    return _format_literals(option.forms), f"`{option.default}`" if option.default else "see description", description


def _render_group_table() -> str:
    group_list = "group or list of groups"
    rows = {
        "name": (
            f"`{hbcore_yaml.TITLE_PATTERN.pattern}`",
            NO_DEFAULT,
            "A display name, which commands and constraints also accept",
        ),
        "id": (
            "word",
            "first resource",
            "The [ID](changes.md#the-id-of-a-group) to which its stop, pin and home belong. Commands write it",
        ),
        "nodes": (
            "list of nodes",
            "all servers",
            "The [only nodes](changes.md#the-nodes-of-a-group) that may run the group; at least two",
        ),
        "prefer": (
            "list of nodes",
            "order in ha.cf",
            "The order of preference after the node named in haresources. Unlisted nodes come last",
        ),
        "runs_with": (
            "group",
            NO_DEFAULT,
            "Run on the same node as the other group, and move with it. Do not start while it is not running",
        ),
        "prefers_apart": (
            group_list,
            NO_DEFAULT,
            "Avoid the other group's node if another is available. The group listed later in haresources moves",
        ),
        "starts_after": (
            group_list,
            NO_DEFAULT,
            "Start once the other group is running on any node. Stop before it only if `runs_with` names it too",
        ),
        "hooks": ("mapping", NO_DEFAULT, "[Commands to run](#hooks) when the group changes its state on a node"),
        "checks": (
            "check or list of checks",
            NO_DEFAULT,
            "[Health checks](#checks) that run on every node. A node is eligible only while all of them pass",
        ),
        **{key: _describe_option(option) for key, option in GROUP_OPTIONS.items()},
        "resources": ("mapping", NO_DEFAULT, "The [policy of each resource](#resources)"),
    }
    return _render_table(KEY_COLUMNS, hbcore_yaml.GROUP_KEYS, rows)


def _render_hook_event_table() -> str:
    rows = {
        "active": ["The group has started on the node"],
        "standby": ["The group is stopped on the node, which is able to run it"],
        "fault": ["The group is stopped on the node, which cannot run it"],
        "stop": ["hbcored shuts down, and has stopped the group"],
    }
    return _render_table(("Event", "Occurs when"), hooks.EVENT_KEYS, rows)


def _render_hook_table() -> str:
    default = Hook(HookEvent.ACTIVE, "")
    rows = {
        "run": ("command", REQUIRED, "The program and its arguments. Quotes work as in a shell, but no shell is used"),
        "timeout": ("duration", format_time(default.timeout_ns), "When the command is killed and counts as failed"),
        "user": ("user name", "the user of hbcored", "The user that runs the command"),
        "secrets": (
            "mapping",
            NO_DEFAULT,
            "Environment variables of the command, each with its [secret file](#secrets)",
        ),
    }
    return _render_table(KEY_COLUMNS, hooks.HOOK_KEYS, rows)


def _render_policy_table(policy: ResourcePolicy) -> str:
    durations = {
        "monitor_interval": f"The interval between `status` checks, at least "
        f"{format_time(hbcore_yaml.MIN_MONITOR_INTERVAL_NS)}, or `{hbcore_yaml.MONITOR_NEVER}`. The first checks "
        "follow the start at once and after 1 s",
        "start_timeout": "The timeout of the `start` operation. For a service in an exclusive group, the default is "
        f"{format_time(LONG_START_POLICY.start_ns)}, and it lasts until the first passed `check`; see "
        "[long starts](resources.md#long-starts)",
        "stop_timeout": "The timeout of the `stop` operation. A [planned stop](resources.md#planned-stops) also gets "
        "its unit's timeout",
        "monitor_timeout": "The timeout of the `status` operation",
        "settle": "How long `status` may still say stopped after a successful `start`. After that, the start has "
        "failed",
        "failure_timeout": "How long a failure counts",
    }
    rows = {
        **{
            key: ("duration", format_time(getattr(policy, hbcore_yaml.POLICY_TIME_FIELDS[key])), text)
            for key, text in durations.items()
        },
        "kill_after": (
            "duration",
            "that of its [profile](profiles.md), or never",
            "For a systemd service that has failed, how long its stop may take before its processes are killed",
        ),
        "restarts": (
            f"0 to {hbcore_yaml.MAX_RESTARTS}",
            str(policy.restarts),
            "The number of restarts in place within `failure_timeout`",
        ),
        "on_fail": (_format_literals(hbcore_yaml.ON_FAIL_CHOICES), f"`{policy.on_fail}`", "The reaction to a failure"),
        "has_status": (
            "`true`, `false`",
            "`true`",
            "`false` declares that a script in `resource.d` or `init.d` has no `status` action. It is never probed or "
            "monitored, and counts as running from its start to its stop. This is the risk `no-status`",
        ),
        "per_node": (
            "`true`, `false`",
            "`false`",
            "`true` declares that every node may run its own instance. Several exclusive groups may contain the "
            "service if each declares this. Not for addresses, file systems on block devices, or DRBD",
        ),
        "check": (
            "name or definition",
            NO_DEFAULT,
            "A [health check](#checks) that runs while the resource is started. A failure counts as a failed `status`",
        ),
        "params": ("mapping", NO_DEFAULT, "[Parameters](#params) for the agent, in addition to those in haresources"),
        "secrets": ("mapping", NO_DEFAULT, "Environment variables of a script, each with its [secret file](#secrets)"),
        "disabled": ("`true`, `false`", "`false`", "Run the group without this resource and those that follow it"),
    }
    return _render_table(KEY_COLUMNS, hbcore_yaml.POLICY_KEYS, rows)


def _render_on_fail_table() -> str:
    rows = {
        "restart": [
            "Restart the resource and those after it. Once `restarts` is exceeded, move the group, or restart in "
            "place again if no other node can run it"
        ],
        "move": ["Move the group to another node immediately"],
        "ignore": ["Only report the failure"],
    }
    return _render_table(("`on_fail`", "Description"), hbcore_yaml.ON_FAIL_CHOICES, rows)


def _render_check_table() -> str:
    check = CheckDef("", CheckKind.RUN, "")
    duration, count = f"duration, at least {format_time(checks.MIN_TIME_NS)}", f"1 to {checks.MAX_THRESHOLD}"
    rows = {
        "http": (
            "URL or path",
            NO_DEFAULT,
            "Passes if a GET request returns a status below 400. Certificates are not verified",
        ),
        "tcp": (
            "`[HOST:]PORT`",
            NO_DEFAULT,
            "Passes if the connection is accepted. As in a URL, the [host is optional](checks.md)",
        ),
        "run": ("command", NO_DEFAULT, "Passes if the command exits with status 0. Quotes work, but there is no shell"),
        "systemd": ("unit", NO_DEFAULT, "Passes if the unit is active"),
        "link": ("interface", NO_DEFAULT, "Passes if the interface is up and has a carrier"),
        "patroni": (
            "URL",
            NO_DEFAULT,
            "Passes on the leader of [Patroni](../guide/patroni.md). It implies `leader`, and its defaults are "
            "`interval: 1`, `timeout: 3`, `rise: 1` and `fall: 1`",
        ),
        "interval": (duration, format_time(check.interval_ns), "The time from the start of one run to the next"),
        "timeout": (duration, "`interval`", "A run that takes longer is killed, and counts as a failure"),
        "rise": (count, str(check.rise), "Consecutive successes after which a failing check passes"),
        "fall": (count, str(check.fall), "Consecutive failures after which a passing check fails"),
        "user": ("user name", "root", "The user that runs the command of a `run` check, or that of Patroni's REST API"),
        "secrets": (
            "mapping",
            NO_DEFAULT,
            "Environment variables of a `run` check, each with its [secret file](#secrets)",
        ),
        "leader": (
            "`true`, `false`",
            "`false`",
            "The check passes only on the [leader of a service](../guide/patroni.md), so a failure on the other nodes "
            "is no fault. Only for groups with `all_fail: stop`",
        ),
        "password_file": ("path", NO_DEFAULT, "For `patroni`, the [secret file](#secrets) with the password of `user`"),
        "ca": ("path", "the system's", "For `patroni`, the authority of its certificate, which is always verified"),
        "cert": ("path", NO_DEFAULT, "For `patroni`, a file with a client certificate and its key"),
    }
    return _render_table(KEY_COLUMNS, checks.CHECK_KEYS, rows)


def _render_fence_table(device: FenceDevice) -> str:
    rows = {
        "agent": (f"`{fence_devices.AGENT_NAME.pattern}`", REQUIRED, "The fence agent"),
        "action": (
            _format_literals(fence_devices.ACTIONS),
            "`reboot`" if device.reboot else "`off`",
            "Whether the node is powered on again after it is fenced. For a virtual machine, see `vm_pauses`",
        ),
        "timeout": ("duration", format_time(device.timeout_ns), "The timeout of each call of the agent"),
        "cuts_power": (
            "`true`",
            "none",
            "Declares that the agent powers the node off. Required for an [unknown agent](fencing.md#other-agents)",
        ),
    }
    return _render_table(KEY_COLUMNS, fence_devices.DEVICE_KEYS, rows)


def _render_alert_table() -> str:
    rows = {
        "to": (
            f"one entry, or a list of up to {alert_targets.MAX_TARGETS}",
            REQUIRED,
            "Each entry is an Apprise URL, `secrets/NAME`, or the absolute path of a file with one URL per line",
        )
    }
    return _render_table(KEY_COLUMNS, alert_targets.ALERT_KEYS, rows)


def _render_acceptance_table() -> str:
    rows = {
        "reason": ("text", REQUIRED, "Why the risk is acceptable"),
        "nodes": ("list of nodes", NO_DEFAULT, "The nodes that the acceptance covers"),
        "groups": ("list of groups", NO_DEFAULT, "The groups that it covers, by their keys in `groups`"),
        "by": ("text", NO_DEFAULT, "Who accepted the risk"),
        "date": ("text", NO_DEFAULT, "When it was accepted"),
    }
    return _render_table(KEY_COLUMNS, accepted_risks.ACCEPTANCE_KEYS, rows)


if __name__ == "__main__":
    PAGE.write_text(render_page())
