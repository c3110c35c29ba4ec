"""Parse hbcore.yaml, which holds the settings that heartbeat's three files cannot express.

    schema: 1
    profile: fast                          # standard, fast, vm or wan; or set individual timers:
    timing: {keepalive: 200ms, deadtime: 2, grace: 5, stop_allowance: 10}
    guard: auto                            # or required, off; blocks addresses whose lease has expired
    witness: [node3]                       # nodes that vote but never run a group
    quorum: majority                       # vote even with two nodes, so both must agree; or auto
    fencing: {node1: {agent: fence_ipmilan, ip: 10.0.0.11}}   # see fence_devices.py
    alerts: {to: [/etc/ha.d/alerts.secret]}  # see alert_targets.py
    checks: {proxy: {run: pidof haproxy}}  # see checks.py
    accepted_risks: {paused-vm: {reason: physical nodes}}   # see accepted_risks.py
    groups:
      192.168.100.100: {name: web, exclusive: false}   # display name; whether it must never run on two nodes at once
      192.168.100.101:
        guard: off
        checks: [proxy]                      # a node is eligible only while these pass
        all_fail: stop                       # if no node passes; or keep
        prefer: [node4, node2]               # takeover order after the node named in haresources
        failback: manual                     # stay when the preferred node returns; auto moves the group back
        failover: after 5m                   # delay after the owner is lost; or auto, or manual (on command only)
        stale_data: allow                    # promote a DRBD replica that may be stale; or confirm
        runs_with: web                       # run on the same node as this group, or list of groups
        never_with: mail                     # run on a different node than this group, if there is one
        starts_after: ldap                   # start once this group is running
        hooks: {active: /usr/local/bin/promote}   # see hooks.py
        resources:                           # the policy of each resource
          httpd: {monitor_interval: 30, stop_timeout: 120, restarts: 1, on_fail: move}
          pgsql: {params: {start_opt: -p 5433}}   # see params.py

`RESERVED_KEYS` are set aside for later versions and are rejected with a specific message. `hbcore.config.cluster`
checks that the groups exist, and `hbcore.config.timing` checks the timers against each other.

docs/reference/hbcore.yaml.md is generated from the tables below, by `python -m tests.tools.yaml_reference`.
"""

from __future__ import annotations

import functools
import re
from typing import Any

import yaml
from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.config.parsers import accepted_risks, alert_targets, constraints, fence_devices, hooks, params
from hbcore.config.parsers.checks import CheckDefinitions
from hbcore.config.parsers.ha_cf import EXAMPLES
from hbcore.config.parsers.ha_cf_directives import TIMERS
from hbcore.config.parsers.params import Parameter
from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.config.syntax.values import (
    ParseFailure,
    parse_bool,
    parse_int,
    parse_long_time_ns,
    parse_node_name,
    parse_time_ns,
)
from hbcore.config.syntax.yaml_tree import (
    compose_yaml,
    get_key_line,
    get_line,
    is_null,
    parse_choice,
    parse_mapping,
    parse_section,
)
from hbcore.model.config import (
    DEFAULT_RESOURCE_POLICY,
    MANUAL_TAKEOVER,
    RELATIONS,
    SECOND,
    AcceptedRisk,
    AlertTarget,
    AllFail,
    CheckDef,
    FenceDevice,
    GuardMode,
    Hook,
    OnFail,
    Problem,
    ResourcePolicy,
    StaleData,
)
from hbcore.model.timing import PROFILES

SCHEMA_VERSION = "1"
TOP_LEVEL_KEYS = (
    "schema",
    "profile",
    "timing",
    "guard",
    "witness",
    "quorum",
    "arp_replies",
    "fencing",
    "alerts",
    "checks",
    "groups",
    accepted_risks.SECTION,
)
TIMING_KEYS = (*TIMERS, "grace", "stop_allowance", "fence_delay")
GROUP_KEYS = (
    "name",
    "prefer",
    "failover",
    "failback",
    *RELATIONS,
    "exclusive",
    "stale_data",
    "guard",
    "checks",
    "all_fail",
    "hooks",
    "resources",
)
POLICY_TIME_FIELDS = {  # the field of `ResourcePolicy` for each key
    "monitor_interval": "monitor_ns",
    "monitor_timeout": "status_ns",
    "start_timeout": "start_ns",
    "stop_timeout": "stop_ns",
    "settle": "settle_ns",
    "failure_timeout": "failure_timeout_ns",
}
POLICY_FLAGS = ("has_status", "per_node")
POLICY_KEYS = (*POLICY_TIME_FIELDS, "restarts", "on_fail", *POLICY_FLAGS, "check", "params", "disabled")
RESERVED_KEYS = ("two_node", "no_quorum", "arbiter", "links", "nodes", "ping", "cluster")
GUARD_CHOICES = tuple(g.value for g in GuardMode)
FAILBACK_CHOICES = ("auto", "manual", "after 10s")  # "after" accepts any duration
ALL_FAIL_CHOICES = tuple(a.value for a in AllFail)
STALE_DATA_CHOICES = tuple(s.value for s in StaleData)
QUORUM_CHOICES = ("auto", "majority")
ARP_REPLIES_CHOICES = ("trusted", "untrusted")
ON_FAIL_CHOICES = tuple(o.value for o in OnFail)
MONITOR_NEVER = "never"
TAKEOVER_CHOICES = ("auto", "manual", "after 5m")  # "after" accepts any duration
MIN_MONITOR_INTERVAL_NS = SECOND
MAX_RESTARTS = 1000
TITLE_PATTERN = re.compile(r"[A-Za-z][A-Za-z0-9_.-]{0,31}")


class PolicyEntry(Struct, frozen=True):
    """The monitoring, timeout and failure settings of one resource in hbcore.yaml, with defaults filled in."""

    resource: str
    line: int
    policy: ResourcePolicy
    check: CheckDef | None = None  # its name is "" if it is defined inline
    params: tuple[Parameter, ...] = ()
    disabled: bool = False


class GroupOptions(Struct, frozen=True):
    """A group's settings in hbcore.yaml, with their line numbers. None and "" mean that a setting is omitted.

    `title` is the display name, from the `name` key.
    """

    group: str
    line: int
    exclusive: bool | None = None
    exclusive_line: int = 0
    guard: GuardMode | None = None
    guard_line: int = 0
    policies: tuple[PolicyEntry, ...] = ()
    title: str = ""
    title_line: int = 0
    prefer: tuple[LocatedWord, ...] = ()
    takeover_delay_ns: int = 0  # see `GroupDef.takeover_delay_ns`
    failback: bool | None = None
    constraint_entries: constraints.ConstraintEntries = ()
    failback_delay_ns: int = 0
    checks: tuple[CheckDef, ...] = ()
    all_fail: AllFail = AllFail.KEEP
    hooks: tuple[Hook, ...] = ()
    stale_data: StaleData = StaleData.CONFIRM
    stale_data_line: int = 0


class HbcoreYaml(Struct, frozen=True):
    """The settings in hbcore.yaml. None and "" mean that a setting is omitted.

    `times` holds the timers that are set, as option -> (nanoseconds, line).
    """

    profile: str = ""
    profile_line: int = 0
    times: dict[str, tuple[int, int]] = field(default_factory=dict)
    guard: GuardMode | None = None
    guard_line: int = 0
    groups: tuple[GroupOptions, ...] = ()
    witnesses: tuple[LocatedWord, ...] = ()
    fencing: tuple[FenceDevice, ...] = ()
    majority_line: int = 0  # the line of `quorum: majority`, or 0 if it is not set
    alerts: tuple[AlertTarget, ...] = ()
    accepted_risks: tuple[AcceptedRisk, ...] = ()
    untrusted_arp_line: int = 0  # the line of `arp_replies: untrusted`, or 0 if it is not set


@functools.lru_cache(maxsize=4)  # a change parses its old and new text many times
def parse(text: str, file: str = "hbcore.yaml") -> tuple[HbcoreYaml, tuple[Problem, ...]]:
    """Parse hbcore.yaml, and return its valid settings and its problems, sorted by line."""
    report = ProblemReport(file)
    root = compose_yaml(text, report)
    parsed = HbcoreYaml()
    if root is not None:
        parsed = _parse_root(root, report)
    elif not report.has_errors:  # the file has only whitespace and comments
        report.error(0, "yaml-no-schema", schema=SCHEMA_VERSION)
    return parsed, report.finish()


def _parse_root(root: yaml.Node, report: ProblemReport) -> HbcoreYaml:
    entries = parse_mapping(root, report, "the file", TOP_LEVEL_KEYS, RESERVED_KEYS)
    schema = entries.get("schema")
    if schema is None:
        if not report.has_errors:
            report.error(0, "yaml-no-schema", schema=SCHEMA_VERSION)
    elif not isinstance(schema, yaml.ScalarNode) or schema.value != SCHEMA_VERSION:
        report.error(get_line(schema), "yaml-schema", schema=SCHEMA_VERSION)
    profile, profile_line = parse_choice(entries, "profile", PROFILES, report)
    guard, guard_line = parse_choice(entries, "guard", GUARD_CHOICES, report)
    quorum, quorum_line = parse_choice(entries, "quorum", QUORUM_CHOICES, report)
    arp_replies, arp_replies_line = parse_choice(entries, "arp_replies", ARP_REPLIES_CHOICES, report)
    definitions = CheckDefinitions(entries, report)
    group_nodes = parse_section(entries, "groups", None, report)
    groups = [
        _parse_group(name, get_key_line(entries["groups"], name), node, definitions, report)
        for name, node in group_nodes.items()
    ]
    definitions.report_unused()
    return HbcoreYaml(
        profile or "",
        profile_line,
        _parse_times(parse_section(entries, "timing", TIMING_KEYS, report), report),
        GuardMode(guard) if guard else None,
        guard_line,
        tuple(options for options in groups if options is not None),
        _parse_node_list(entries, "witness", report),
        fence_devices.parse(parse_section(entries, "fencing", None, report), report),
        quorum_line if quorum == "majority" else 0,
        alert_targets.parse(entries, report),
        accepted_risks.parse(entries, report),
        arp_replies_line if arp_replies == "untrusted" else 0,
    )


def _parse_times(entries: dict[str, yaml.Node], report: ProblemReport) -> dict[str, tuple[int, int]]:
    times: dict[str, tuple[int, int]] = {}
    for option, node in entries.items():
        example = EXAMPLES.get(option, f"{option} 60").replace(" ", ": ", 1)
        word = node.value if isinstance(node, yaml.ScalarNode) else ""
        ns = parse_time_ns(word)
        if not word:
            report.error(get_line(node), "no-value", option=option, example=example)
        elif isinstance(ns, ParseFailure):
            report.error(get_line(node), ns.code, option=option, **dict(ns.args))
        elif ns == 0:
            report.error(get_line(node), "time-zero", option=option, example=example)
        else:
            times[option] = (ns, get_line(node))
    return times


def _parse_group(
    name: str, line: int, node: yaml.Node, definitions: CheckDefinitions, report: ProblemReport
) -> GroupOptions | None:
    entries = parse_mapping(node, report, f"group {name}", GROUP_KEYS, ())
    exclusive, exclusive_line = _parse_boolean(entries, "exclusive", report)
    guard, guard_line = parse_choice(entries, "guard", GUARD_CHOICES, report)
    resources = parse_section(entries, "resources", None, report)
    policies = tuple(
        _parse_policy(resource, get_key_line(entries["resources"], resource), policy, definitions, report)
        for resource, policy in resources.items()
    )
    title, title_line = _parse_title(entries, report)
    prefer = _parse_node_list(entries, "prefer", report)
    takeover, takeover_delay_ns, takeover_line = _parse_choice_or_delay(entries, "failover", TAKEOVER_CHOICES, report)
    failback, failback_delay_ns, failback_line = _parse_choice_or_delay(entries, "failback", FAILBACK_CHOICES, report)
    constraint_entries = constraints.parse(entries, report)
    checks = definitions.parse_group_checks(entries.get("checks"))
    all_fail, all_fail_line = parse_choice(entries, "all_fail", ALL_FAIL_CHOICES, report)
    if all_fail and "checks" not in entries:
        report.warning(all_fail_line, "all-fail-unused", group=name)
    if any(check.leader for check in checks) and all_fail != AllFail.STOP:
        report.error(all_fail_line or get_line(entries["checks"]), "leader-check-needs-stop", group=name)
    elif checks and all(check.leader for check in checks):
        report.warning(get_line(entries["checks"]), "leader-check-alone", group=name)
    stale_data, stale_data_line = parse_choice(entries, "stale_data", STALE_DATA_CHOICES, report)
    group_hooks = hooks.parse(entries, report)
    lines = [
        *(entry.line for _, entry in constraint_entries),
        title_line,
        exclusive_line,
        guard_line,
        takeover_line,
        failback_line,
        stale_data_line,
        *(policy.line for policy in policies),
        *(entry.line for entry in prefer),
        get_line(entries["checks"]) if checks else all_fail_line,
        get_line(entries["hooks"]) if group_hooks else 0,
    ]
    if not any(lines):
        return None
    return GroupOptions(
        name,
        line,
        exclusive,
        exclusive_line,
        GuardMode(guard) if guard else None,
        guard_line,
        policies,
        title,
        title_line,
        prefer,
        MANUAL_TAKEOVER if takeover == "manual" else takeover_delay_ns,
        None if failback is None else failback != "manual",
        constraint_entries,
        failback_delay_ns=failback_delay_ns,
        checks=checks,
        all_fail=AllFail(all_fail or AllFail.KEEP),
        hooks=group_hooks,
        stale_data=StaleData(stale_data or StaleData.CONFIRM),
        stale_data_line=stale_data_line,
    )


def _parse_boolean(entries: dict[str, yaml.Node], key: str, report: ProblemReport) -> tuple[bool | None, int]:
    """Return the value of `key` and its line, or (None, 0) if it is omitted or invalid."""
    node = entries.get(key)
    if node is None:
        return None, 0
    value = parse_bool(node.value if isinstance(node, yaml.ScalarNode) else "")
    if isinstance(value, ParseFailure):
        report.error(get_line(node), "yaml-not-boolean", key=key)
        return None, 0
    return value, get_line(node)


def _parse_title(entries: dict[str, yaml.Node], report: ProblemReport) -> tuple[str, int]:
    """Return the group's display name and its line, or ("", 0)."""
    node = entries.get("name")
    if node is None:
        return "", 0
    if not isinstance(node, yaml.ScalarNode) or TITLE_PATTERN.fullmatch(node.value) is None:
        report.error(get_line(node), "yaml-group-name", title=node.value if isinstance(node, yaml.ScalarNode) else "-")
        return "", 0
    return node.value, get_line(node)


def _parse_choice_or_delay(
    entries: dict[str, yaml.Node], key: str, choices: tuple[str, ...], report: ProblemReport
) -> tuple[str | None, int, int]:
    """Parse a setting that is one of `choices` or `after DURATION`.

    Returns its first word, the delay in nanoseconds and its line; (None, 0, 0) if it is omitted or invalid.
    """
    node = entries.get(key)
    keyword, _, delay = node.value.partition(" ") if isinstance(node, yaml.ScalarNode) else ("", "", "")
    if node is None or keyword != "after":
        word, line = parse_choice(entries, key, choices, report)
        return word, 0, line
    ns = parse_long_time_ns(delay.strip())
    if isinstance(ns, ParseFailure):
        report.error(get_line(node), ns.code, option=key, **dict(ns.args))
        return None, 0, 0
    return keyword, ns, get_line(node)


def _parse_node_list(entries: dict[str, yaml.Node], key: str, report: ProblemReport) -> tuple[LocatedWord, ...]:
    """Return the node names listed under `key`. Invalid and duplicate names are reported and omitted."""
    node = entries.get(key)
    if node is None or is_null(node):
        return ()
    if not isinstance(node, yaml.SequenceNode):
        words = node.value.replace(",", " ").split() if isinstance(node, yaml.ScalarNode) else ["NODE"]
        report.error(get_line(node), "yaml-not-node-list", key=key, suggestion=f"{key}: [{', '.join(words)}]")
        return ()
    names: dict[str, LocatedWord] = {}
    for item in node.value:
        name = parse_node_name(item.value if isinstance(item, yaml.ScalarNode) else "a list")
        if isinstance(name, ParseFailure):
            report.error(get_line(item), name.code, option=key, **dict(name.args))
        elif name in names:
            report.error(get_line(item), "yaml-key-duplicate", key=name, section=key)
        else:
            names[name] = LocatedWord(name, get_line(item))
    return tuple(names.values())


def _parse_policy(
    resource: str, key_line: int, node: yaml.Node, definitions: CheckDefinitions, report: ProblemReport
) -> PolicyEntry:
    entries = parse_mapping(node, report, f"resource {resource}", POLICY_KEYS, ())
    overrides: dict[str, Any] = {}
    monitor = entries.get("monitor_interval")
    if isinstance(monitor, yaml.ScalarNode) and monitor.value == MONITOR_NEVER:
        overrides["monitor_ns"] = 0
        del entries["monitor_interval"]
    times = {option: node for option, node in entries.items() if option in POLICY_TIME_FIELDS}
    for option, (ns, line) in _parse_times(times, report).items():
        if option == "monitor_interval" and ns < MIN_MONITOR_INTERVAL_NS:
            report.error(line, "policy-monitor-interval", resource=resource)
        else:
            overrides[POLICY_TIME_FIELDS[option]] = ns
    if restarts := entries.get("restarts"):
        count = parse_int(restarts.value if isinstance(restarts, yaml.ScalarNode) else "", 0, MAX_RESTARTS)
        if isinstance(count, ParseFailure):
            report.error(get_line(restarts), count.code, option="restarts", **dict(count.args))
        else:
            overrides["restarts"] = count
    on_fail, _ = parse_choice(entries, "on_fail", ON_FAIL_CHOICES, report)
    if on_fail:
        overrides["on_fail"] = OnFail(on_fail)
    for key in POLICY_FLAGS:
        flag, _ = _parse_boolean(entries, key, report)
        if flag is not None:
            overrides[key] = flag
    check = definitions.parse_resource_check(entries.get("check"))
    policy = replace(DEFAULT_RESOURCE_POLICY, **overrides)
    disabled = bool(_parse_boolean(entries, "disabled", report)[0])
    return PolicyEntry(resource, key_line, policy, check, params.parse(entries, report), disabled)
