"""Parse hbcore.yaml, which holds the settings that heartbeat's three files cannot express.

    schema: 1
    name: shop                             # only displayed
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
        id: mail                             # what its stop, pin and home belong to; by default, its first resource
        failover: after 5m                   # and the other options in hbcore.group_options
        checks: [proxy]                      # a node is eligible only while these pass
        nodes: [node1, node2, node4]         # the only nodes that may run it
        prefer: [node4, node2]               # takeover order after the node named in haresources
        runs_with: web                       # run on the same node as this group
        prefers_apart: mail                  # run on a different node than this group, if there is one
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
from hbcore.config.parsers.ha_cf_directives import TIMERS
from hbcore.config.parsers.params import Parameter
from hbcore.config.syntax.lines import LocatedWord, ProblemReport
from hbcore.config.syntax.values import (
    ParseFailure,
    make_failure,
    parse_bool,
    parse_duration,
    parse_int,
    parse_node_name,
)
from hbcore.config.syntax.yaml_misreads import prefer_causes
from hbcore.config.syntax.yaml_tree import (
    compose_yaml,
    get_key_line,
    get_line,
    is_null,
    match_choice,
    parse_choice,
    parse_duration_entry,
    parse_mapping,
    parse_section,
    report_failure,
)
from hbcore.group_options import AFTER, BOOLEAN, GROUP_OPTIONS, GroupOption
from hbcore.model.config import (
    DEFAULT_RESOURCE_POLICY,
    RELATIONS,
    SECOND,
    AcceptedRisk,
    AlertTarget,
    AllFail,
    CheckDef,
    CheckKind,
    FenceDevice,
    GuardMode,
    Hook,
    OnFail,
    Problem,
    ResourcePolicy,
)
from hbcore.model.heartbeat import MAX_NAME, is_valid_name
from hbcore.model.timing import PROFILES

SCHEMA_VERSION = "1"
TOP_LEVEL_KEYS = (
    "schema",
    "name",
    "profile",
    "timing",
    "guard",
    "witness",
    "quorum",
    "arp_replies",
    "fencing",
    "pair_watchdog",
    "vm_pauses",
    "alerts",
    "checks",
    "groups",
    accepted_risks.SECTION,
)
TIMING_KEYS = (*TIMERS, "grace", "stop_allowance", "fence_delay")
GROUP_KEYS = ("name", "id", "nodes", "prefer", *RELATIONS, "checks", *GROUP_OPTIONS, "hooks", "resources")
POLICY_TIME_FIELDS = {  # the field of `ResourcePolicy` for each key
    "monitor_interval": "monitor_ns",
    "monitor_timeout": "status_ns",
    "start_timeout": "start_ns",
    "stop_timeout": "stop_ns",
    "kill_after": "kill_after_ns",
    "settle": "settle_ns",
    "failure_timeout": "failure_timeout_ns",
}
POLICY_FLAGS = ("has_status", "per_node")
POLICY_KEYS = (*POLICY_TIME_FIELDS, "restarts", "on_fail", *POLICY_FLAGS, "check", "params", "secrets", "disabled")
RESERVED_KEYS = ("two_node", "no_quorum", "arbiter", "links", "nodes", "ping", "cluster")
GUARD_CHOICES = GROUP_OPTIONS["guard"].choices
QUORUM_CHOICES = ("auto", "majority")
VM_PAUSES_CHOICES = ("possible", "never")
ARP_REPLIES_CHOICES = ("trusted", "untrusted")
PAIR_WATCHDOG_VALUE = re.compile(r"off|/dev/watchdog[0-9]*")
ON_FAIL_CHOICES = tuple(o.value for o in OnFail)
MONITOR_NEVER = "never"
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
    has_start_timeout: bool = False  # otherwise the default depends on the resource and its group


class OptionValue(Struct, frozen=True):
    """The value of one of `GROUP_OPTIONS`.

    Attributes:
        word: One of the option's choices, or `AFTER`. It is "" if the option is omitted and has no fixed default.
        delay_ns: The duration that follows `AFTER`.
        line: Its line, or 0 if it is omitted.
    """

    word: str
    delay_ns: int = 0
    line: int = 0


class GroupOptions(Struct, frozen=True):
    """A group's settings in hbcore.yaml, with their line numbers.

    `title` is the display name, from the `name` key. `values` has those of `GROUP_OPTIONS` that are set, by key.
    """

    group: str
    line: int = 0
    title: str = ""
    title_line: int = 0
    id: str = ""
    nodes: tuple[LocatedWord, ...] = ()
    nodes_line: int = 0  # 0 without the key, which differs from an empty list
    prefer: tuple[LocatedWord, ...] = ()
    constraint_entries: constraints.ConstraintEntries = ()
    checks: tuple[CheckDef, ...] = ()
    values: dict[str, OptionValue] = field(default_factory=dict)
    hooks: tuple[Hook, ...] = ()
    policies: tuple[PolicyEntry, ...] = ()

    def get_value(self, key: str) -> OptionValue:
        """Return the value of one of `GROUP_OPTIONS`, or its default."""
        return self.values.get(key) or OptionValue(GROUP_OPTIONS[key].default)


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
    pair_watchdog: str = ""  # "" if it is off or not set
    is_never_paused: bool = False
    name: str = ""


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
    return parsed, prefer_causes(report.finish())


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
        _parse_pair_watchdog(entries.get("pair_watchdog"), report),
        parse_choice(entries, "vm_pauses", VM_PAUSES_CHOICES, report)[0] == "never",
        _parse_name(entries.get("name"), report),
    )


def parse_cluster_name(word: str) -> str | ParseFailure:
    """Validate the cluster's name. It follows the rule for groups, because confirmations ask the user to type it."""
    return word if TITLE_PATTERN.fullmatch(word) else make_failure("cluster-name-bad")


def _parse_name(node: yaml.Node | None, report: ProblemReport) -> str:
    if node is None:
        return ""
    name = parse_cluster_name(node.value if isinstance(node, yaml.ScalarNode) and not is_null(node) else "")
    if isinstance(name, ParseFailure):
        report.error(get_line(node), name.code)
        return ""
    return name


def _parse_pair_watchdog(node: yaml.Node | None, report: ProblemReport) -> str:
    if node is None:
        return ""
    if not isinstance(node, yaml.ScalarNode) or not PAIR_WATCHDOG_VALUE.fullmatch(node.value):
        report.error(get_line(node), "pair-watchdog-invalid")
        return ""
    return "" if node.value == "off" else str(node.value)


def _parse_times(entries: dict[str, yaml.Node], report: ProblemReport) -> dict[str, tuple[int, int]]:
    """Return the nanoseconds and the line of each valid duration."""
    return {
        key: (ns, get_line(node)) for key, node in entries.items() if (ns := parse_duration_entry(entries, key, report))
    }


def _parse_group(
    name: str, line: int, node: yaml.Node, definitions: CheckDefinitions, report: ProblemReport
) -> GroupOptions | None:
    """Return a group's settings, or None if it has no valid ones."""
    entries = parse_mapping(node, report, f"group {name}", GROUP_KEYS, ())
    title, title_line = _parse_title(entries, report)
    options = GroupOptions(
        name,
        line,
        title=title,
        title_line=title_line,
        id=_parse_id(entries, report),
        nodes=_parse_node_list(entries, "nodes", report),
        nodes_line=get_key_line(node, "nodes") if "nodes" in entries else 0,
        prefer=_parse_node_list(entries, "prefer", report),
        constraint_entries=constraints.parse(entries, report),
        checks=definitions.parse_group_checks(entries.get("checks")),
        values=_parse_option_values(entries, report),
        hooks=hooks.parse(entries, report),
        policies=tuple(
            _parse_policy(resource, get_key_line(entries["resources"], resource), policy, definitions, report)
            for resource, policy in parse_section(entries, "resources", None, report).items()
        ),
    )
    _check_all_fail(options, entries.get("checks"), report)
    return None if options == GroupOptions(name, line) else options


def _parse_option_values(entries: dict[str, yaml.Node], report: ProblemReport) -> dict[str, OptionValue]:
    values = {}
    for key, node in entries.items():
        if key not in GROUP_OPTIONS:
            continue
        value = parse_option_value(GROUP_OPTIONS[key], node.value if isinstance(node, yaml.ScalarNode) else "a list")
        if isinstance(value, ParseFailure):
            report_failure(value, key, node, report)
        else:
            values[key] = replace(value, line=get_line(node))
    return values


def parse_option_value(option: GroupOption, text: str) -> OptionValue | ParseFailure:
    """Parse the value of a group option, from hbcore.yaml or from a request."""
    if option.choices == BOOLEAN:
        flag = parse_bool(text)
        if isinstance(flag, ParseFailure):
            return make_failure("yaml-not-boolean", key=option.key)
        return OptionValue(str(flag).lower())
    keyword, _, delay = text.partition(" ")
    if option.has_delay and keyword == AFTER:
        ns = parse_duration(delay)
        return ns if isinstance(ns, ParseFailure) else OptionValue(AFTER, ns)
    word = match_choice(option.key, text, option.forms)
    return word if isinstance(word, ParseFailure) else OptionValue(word)


def _check_all_fail(options: GroupOptions, checks_node: yaml.Node | None, report: ProblemReport) -> None:
    """Check that `all_fail` suits the group's health checks."""
    all_fail = options.get_value("all_fail")
    if checks_node is None:
        if all_fail.line:
            report.warning(all_fail.line, "all-fail-unused", group=options.group)
        return
    if not any(check.leader for check in options.checks):
        return
    if all_fail.word != AllFail.STOP:
        report.error(all_fail.line or get_line(checks_node), "leader-check-needs-stop", group=options.group)
    elif (patroni_count := sum(check.kind is CheckKind.PATRONI for check in options.checks)) > 1:
        report.error(get_line(checks_node), "patroni-checks-several", group=options.group)
    elif not patroni_count and all(check.leader for check in options.checks):  # Patroni reports a broken follower
        report.warning(get_line(checks_node), "leader-check-alone", group=options.group)


def _parse_boolean(entries: dict[str, yaml.Node], key: str, report: ProblemReport) -> bool | None:
    """Return the value of `key`, or None if it is omitted or invalid."""
    node = entries.get(key)
    if node is None:
        return None
    value = parse_bool(node.value if isinstance(node, yaml.ScalarNode) else "")
    if isinstance(value, ParseFailure):
        report.error(get_line(node), "yaml-not-boolean", key=key)
        return None
    return value


def _parse_title(entries: dict[str, yaml.Node], report: ProblemReport) -> tuple[str, int]:
    """Return the group's display name and its line, or ("", 0)."""
    node = entries.get("name")
    if node is None:
        return "", 0
    if not isinstance(node, yaml.ScalarNode) or TITLE_PATTERN.fullmatch(node.value) is None:
        report.error(get_line(node), "yaml-group-name", title=node.value if isinstance(node, yaml.ScalarNode) else "-")
        return "", 0
    return node.value, get_line(node)


def _parse_id(entries: dict[str, yaml.Node], report: ProblemReport) -> str:
    """Return the group's `id`, or "". It may be any first resource, and is the subject of overrides in heartbeats."""
    node = entries.get("id")
    if node is None:
        return ""
    if not isinstance(node, yaml.ScalarNode) or is_null(node) or not is_valid_name(node.value):
        report.error(get_line(node), "yaml-group-id", max=MAX_NAME)
        return ""
    return str(node.value)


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
            report_failure(name, key, item, report)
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
            report_failure(count, "restarts", restarts, report)
        else:
            overrides["restarts"] = count
    on_fail, _ = parse_choice(entries, "on_fail", ON_FAIL_CHOICES, report)
    if on_fail:
        overrides["on_fail"] = OnFail(on_fail)
    for key in POLICY_FLAGS:
        flag = _parse_boolean(entries, key, report)
        if flag is not None:
            overrides[key] = flag
    check = definitions.parse_resource_check(entries.get("check"))
    policy = replace(DEFAULT_RESOURCE_POLICY, **overrides)
    disabled = bool(_parse_boolean(entries, "disabled", report))
    return PolicyEntry(
        resource, key_line, policy, check, params.parse(entries, report), disabled, "start_ns" in overrides
    )
