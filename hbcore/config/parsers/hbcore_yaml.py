"""hbcore.yaml: what the three files have no word for.

    schema: 1
    profile: fast                          # standard, fast, vm or wan; or single times:
    timing: {keepalive: 200ms, deadtime: 2, grace: 5, stop_allowance: 10}
    guard: auto                            # required or off
    witness: [node3]                       # nodes that vote, and never run a group
    quorum: majority                       # with two nodes, too: both have to agree; or auto
    fencing: {node1: {agent: fence_ipmilan, ip: 10.0.0.11}}   # what switches each node off: fence_devices.py
    alerts: {to: [/etc/ha.d/alerts.secret]}  # where messages go: alert_targets.py
    groups:
      192.168.100.100: {name: web, weight: light}   # what people call it; or heavy
      192.168.100.101:
        guard: off
        prefer: [node4, node2]               # who takes it after its home, the first first
        failback: manual                     # it stays where it is when its home is back; auto: it goes home
        takeover: after 5m                   # its owner was lost for so long; auto, or manual: only by order
        together: web                        # it runs where that group runs; or a list
        apart: mail                          # on another node than that group, as long as there is one
        after: ldap                          # it starts once that group runs
        resources:                           # how each is looked after
          httpd: {monitor: 30, stop: 120, restarts: 1, on_fail: move}

Owns that shape; the other words of the configuration to come have their places kept, and are refused by name until a
version reads them.
Must not know which groups there are (hbcore/config/cluster.py's), what the times mean together
(hbcore/config/timing.py's), nor sentences.
"""

from __future__ import annotations

import re
from typing import Any

import yaml
from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.config.parsers import alert_targets, constraints, fence_devices
from hbcore.config.parsers.ha_cf import EXAMPLES
from hbcore.config.parsers.ha_cf_directives import TIMES
from hbcore.config.syntax.lines import Findings, Placed
from hbcore.config.syntax.values import Fault, long_time_ns, time_ns, whole
from hbcore.config.syntax.values import node as node_name
from hbcore.config.syntax.yaml_tree import below, choice, compose, entries_of, is_null, line_of
from hbcore.model.config import (
    DEFAULT_RESOURCE_POLICY,
    MANUAL_TAKEOVER,
    RELATIONS,
    SECOND,
    AlertTarget,
    FenceDevice,
    GuardMode,
    OnFail,
    Problem,
    ResourcePolicy,
    Weight,
)
from hbcore.model.timing import PROFILES

SCHEMA = "1"
KEYS = ("schema", "profile", "timing", "guard", "witness", "quorum", "fencing", "alerts", "groups")
TIMING_KEYS = (*TIMES, "grace", "stop_allowance")
GROUP_KEYS = ("name", "prefer", "takeover", "failback", *RELATIONS, "weight", "guard", "resources")
CARE_TIMES = ("monitor", "start", "stop", "status", "forget")
CARE_KEYS = (*CARE_TIMES, "restarts", "on_fail")
LATER = ("two_node", "no_quorum", "arbiter", "links", "nodes", "ping", "cluster")
WEIGHTS = tuple(w.value for w in Weight)
GUARDS = tuple(g.value for g in GuardMode)
FAILBACKS = ("auto", "manual")
QUORUMS = ("auto", "majority")
ON_FAILS = tuple(o.value for o in OnFail)
NEVER = "never"  # monitor
TAKEOVERS = ("auto", "manual", "after 5m")  # any time
LEAST_NS = SECOND  # between two monitors
MOST_RESTARTS = 1000
TITLE = re.compile(r"[A-Za-z][A-Za-z0-9_.-]{0,31}")


class Cared(Struct, frozen=True):
    """How the resource of that name is to be looked after; what is not said is as it ever is."""

    resource: str
    line: int
    care: ResourcePolicy


class Tag(Struct, frozen=True):
    """What a group is tagged with, and in which lines; None and "": not said. `title`: its name for people."""

    group: str
    line: int
    weight: Weight | None = None
    weight_line: int = 0
    guard: GuardMode | None = None
    guard_line: int = 0
    cares: tuple[Cared, ...] = ()
    title: str = ""
    title_line: int = 0
    prefer: tuple[Placed, ...] = ()
    takeover_ns: int = 0  # GroupDef.takeover_ns
    failback: bool | None = None
    related: constraints.Said = ()


class HbcoreYaml(Struct, frozen=True):
    """What one hbcore.yaml says; "", None and absent keys: nothing. `times`: option -> (nanoseconds, line)."""

    profile: str = ""
    profile_line: int = 0
    times: dict[str, tuple[int, int]] = field(default_factory=dict)
    guard: GuardMode | None = None
    guard_line: int = 0
    tags: tuple[Tag, ...] = ()
    witness: tuple[Placed, ...] = ()
    fencing: tuple[FenceDevice, ...] = ()
    majority_line: int = 0  # of `quorum: majority`, 0 = that is not said
    alerts: tuple[AlertTarget, ...] = ()


def parse(text: str, file: str = "hbcore.yaml") -> tuple[HbcoreYaml, tuple[Problem, ...]]:
    """What the text says, and all problems; a faulty entry is left out."""
    found = Findings(file)
    root = compose(text, found)
    said = HbcoreYaml()
    if root is not None:
        said = _root(root, found)
    elif not found.failed:  # nothing but blanks and comments
        found.error(0, "yaml-no-schema", schema=SCHEMA)
    return said, found.close()


def _root(root: yaml.Node, found: Findings) -> HbcoreYaml:
    entries = entries_of(root, found, "the file", KEYS, LATER)
    schema = entries.get("schema")
    if schema is None:
        if not found.failed:
            found.error(0, "yaml-no-schema", schema=SCHEMA)
    elif not isinstance(schema, yaml.ScalarNode) or schema.value != SCHEMA:
        found.error(line_of(schema), "yaml-schema", schema=SCHEMA)
    profile, profile_line = choice(entries, "profile", PROFILES, found)
    guard, guard_line = choice(entries, "guard", GUARDS, found)
    quorum, quorum_line = choice(entries, "quorum", QUORUMS, found)
    groups = [_group(name, node, found) for name, node in below(entries, "groups", None, found).items()]
    return HbcoreYaml(
        profile or "",
        profile_line,
        _times(below(entries, "timing", TIMING_KEYS, found), found),
        GuardMode(guard) if guard else None,
        guard_line,
        tuple(tag for tag in groups if tag is not None),
        _names(entries, "witness", found),
        fence_devices.devices(below(entries, "fencing", None, found), found),
        quorum_line if quorum == "majority" else 0,
        alert_targets.targets(entries, found),
    )


def _times(entries: dict[str, yaml.Node], found: Findings) -> dict[str, tuple[int, int]]:
    times: dict[str, tuple[int, int]] = {}
    for option, node in entries.items():
        example = EXAMPLES.get(option, f"{option} 60").replace(" ", ": ", 1)
        word = node.value if isinstance(node, yaml.ScalarNode) else ""
        ns = time_ns(word)
        if not word:
            found.error(line_of(node), "no-value", option=option, example=example)
        elif isinstance(ns, Fault):
            found.error(line_of(node), ns.code, option=option, **dict(ns.args))
        elif ns == 0:
            found.error(line_of(node), "time-zero", option=option, example=example)
        else:
            times[option] = (ns, line_of(node))
    return times


def _group(name: str, node: yaml.Node, found: Findings) -> Tag | None:
    if isinstance(node, yaml.ScalarNode) and node.value in WEIGHTS:
        found.error(line_of(node), "yaml-short-weight", group=name, weight=node.value)
        return None
    entries = entries_of(node, found, f"group {name}", GROUP_KEYS, ())
    weight, weight_line = choice(entries, "weight", WEIGHTS, found)
    guard, guard_line = choice(entries, "guard", GUARDS, found)
    resources = below(entries, "resources", None, found)
    cares = tuple(Cared(r, line_of(n), _care(r, n, found)) for r, n in resources.items())
    title, title_line = _title(entries, found)
    prefer = _names(entries, "prefer", found)
    takeover_ns, takeover_line = _takeover(entries, found)
    back, back_line = choice(entries, "failback", FAILBACKS, found)
    related = constraints.read(entries, found)
    lines = [
        *(one.line for _, one in related),
        title_line,
        weight_line,
        guard_line,
        takeover_line,
        back_line,
        *(care.line for care in cares),
        *(one.line for one in prefer),
    ]
    if not any(lines):
        return None
    return Tag(
        name, next(filter(None, lines)), Weight(weight) if weight else None, weight_line,
        GuardMode(guard) if guard else None, guard_line, cares, title, title_line, prefer, takeover_ns,
        None if back is None else back == "auto", related,
    )  # fmt: skip


def _title(entries: dict[str, yaml.Node], found: Findings) -> tuple[str, int]:
    """What people call the group, and its line."""
    node = entries.get("name")
    if node is None:
        return "", 0
    if not isinstance(node, yaml.ScalarNode) or TITLE.fullmatch(node.value) is None:
        found.error(line_of(node), "yaml-title", title=node.value if isinstance(node, yaml.ScalarNode) else "-")
        return "", 0
    return node.value, line_of(node)


def _takeover(entries: dict[str, yaml.Node], found: Findings) -> tuple[int, int]:
    """How long the group waits for a lost owner, as GroupDef.takeover_ns, and its line."""
    node = entries.get("takeover")
    after, _, time = node.value.partition(" ") if isinstance(node, yaml.ScalarNode) else ("", "", "")
    if node is None or after != "after":
        word, line = choice(entries, "takeover", TAKEOVERS, found)
        return (MANUAL_TAKEOVER if word == "manual" else 0), line
    ns = long_time_ns(time.strip())
    if isinstance(ns, Fault):
        found.error(line_of(node), ns.code, option="takeover", **dict(ns.args))
        return 0, 0
    return ns, line_of(node)


def _names(entries: dict[str, yaml.Node], key: str, found: Findings) -> tuple[Placed, ...]:
    """A list of nodes; what is at fault in it is told and left out."""
    node = entries.get(key)
    if node is None or is_null(node):
        return ()
    if not isinstance(node, yaml.SequenceNode):
        words = node.value.replace(",", " ").split() if isinstance(node, yaml.ScalarNode) else ["NODE"]
        found.error(line_of(node), "yaml-names", key=key, write=f"{key}: [{', '.join(words)}]")
        return ()
    names: dict[str, Placed] = {}
    for item in node.value:
        name = node_name(item.value if isinstance(item, yaml.ScalarNode) else "a list")
        if isinstance(name, Fault):
            found.error(line_of(item), name.code, option=key, **dict(name.args))
        elif name in names:
            found.error(line_of(item), "yaml-key-twice", key=name, what=key)
        else:
            names[name] = Placed(name, line_of(item))
    return tuple(names.values())


def _care(resource: str, node: yaml.Node, found: Findings) -> ResourcePolicy:
    entries = entries_of(node, found, f"resource {resource}", CARE_KEYS, ())
    said: dict[str, Any] = {}
    monitor = entries.get("monitor")
    if isinstance(monitor, yaml.ScalarNode) and monitor.value == NEVER:
        said["monitor_ns"] = 0
        del entries["monitor"]
    times = {option: node for option, node in entries.items() if option in CARE_TIMES}
    for option, (ns, line) in _times(times, found).items():
        if option == "monitor" and ns < LEAST_NS:
            found.error(line, "care-monitor-often", resource=resource)
        else:
            said[f"{option}_ns"] = ns
    if restarts := entries.get("restarts"):
        count = whole(restarts.value if isinstance(restarts, yaml.ScalarNode) else "", 0, MOST_RESTARTS)
        if isinstance(count, Fault):
            found.error(line_of(restarts), count.code, option="restarts", **dict(count.args))
        else:
            said["restarts"] = count
    on_fail, _ = choice(entries, "on_fail", ON_FAILS, found)
    if on_fail:
        said["on_fail"] = OnFail(on_fail)
    return replace(DEFAULT_RESOURCE_POLICY, **said)
