"""Express the resource policy of hbcore.yaml as operations and meta attributes of a CIB primitive.

- `monitor_interval` is the interval of the recurring monitor operation; "never" disables it.
- `start_timeout`, `stop_timeout` and `monitor_timeout` are the timeouts of those operations.
- `restarts` is one less than migration-threshold, which also counts the failure that moves the resource.
- `on_fail` is migration-threshold=1 for "move", and the monitor's on-fail for "ignore".
- `failure_timeout` is failure-timeout.

Only Pacemaker has `promote_timeout`, `demote_timeout`, `promoted_monitor_interval` and `meta.NAME` (any meta
attribute). A monitor without a role does not cover promoted instances, and Pacemaker tells the monitors of a resource
apart by their interval.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from xml.etree.ElementTree import Element, SubElement

from hbcore.api.errors import ControlError
from hbcore.api.requests.resource import META_PREFIX
from hbcore.config.parsers.hbcore_yaml import MONITOR_NEVER
from hbcore.pacemaker.cib import attributes, roles
from hbcore.pacemaker.cib.meta import parse_interval_ms
from hbcore.pacemaker.cib.primitives import DEFAULT_OP_TIMEOUT_S, MONITOR_INTERVAL_S

DEFAULT_INTERVAL = f"{MONITOR_INTERVAL_S}s"
PROMOTION_KEYS = ("promote_timeout", "demote_timeout", "promoted_monitor_interval")
_ACTIONS = {f"{action}_timeout": action for action in ("start", "stop", "monitor", "promote", "demote")}  # by key
_POLICY_ATTRIBUTES = ("migration-threshold", "failure-timeout")  # meta attributes that have a key of their own


def set_policy(primitive: Element, policy: Mapping[str, str]) -> None:
    """Apply values in the notation of hbcore.yaml, by key. "" restores the default. New IDs may be duplicates.

    `promoted_monitor_interval` is left to `set_promoted_monitor`.
    """
    if (interval := policy.get("monitor_interval")) is not None:
        _set_op_attribute(primitive, "monitor", "enabled", "false" if interval == MONITOR_NEVER else "")
        if interval != MONITOR_NEVER:
            _ensure_op(primitive, "monitor").set("interval", _add_unit(interval) or DEFAULT_INTERVAL)
    for key, action in _ACTIONS.items():
        if key in policy:
            _set_op_attribute(primitive, action, "timeout", _add_unit(policy[key]))
    if "failure_timeout" in policy:
        attributes.write_value(primitive, "failure-timeout", _add_unit(policy["failure_timeout"]))
    if (on_fail := policy.get("on_fail")) is not None:
        _set_op_attribute(primitive, "monitor", "on-fail", "ignore" if on_fail == "ignore" else "")
    if on_fail == "move":
        attributes.write_value(primitive, "migration-threshold", "1")
    elif (restarts := policy.get("restarts")) is not None:
        attributes.write_value(primitive, "migration-threshold", restarts and str(int(restarts) + 1))
    elif on_fail is not None and attributes.read_values(primitive).get("migration-threshold") == "1":
        attributes.write_value(primitive, "migration-threshold", "")
    for key, value in policy.items():
        if key.startswith(META_PREFIX):
            attributes.write_value(primitive, key.removeprefix(META_PREFIX), value)


def set_promoted_monitor(cib: Element, primitive: Element, interval: str = "") -> None:
    """Set the interval of the promoted role's monitor, which is added with the settings of the other one if necessary.

    The default is one second longer than the other monitor's interval.
    """
    base = _find_op(primitive, "monitor")
    op = _find_promoted_monitor(primitive)
    settings = {"interval": DEFAULT_INTERVAL} if base is None else base.attrib
    if op is None:
        own = {"id": f"{primitive.get('id')}-monitor-promoted", "role": roles.format_role(cib, roles.PROMOTED)}
        op = SubElement(_ensure_operations(primitive), "op", {**settings, "name": "monitor", **own})
    base_s = parse_interval_ms(settings.get("interval", "")) / 1000 or MONITOR_INTERVAL_S
    op.set("interval", _add_unit(interval) or f"{int(base_s) + 1}s")


def add_role_operations(cib: Element, primitive: Element, advised_timeouts_s: Mapping[str, int]) -> None:
    """Add what a resource lacks to be promotable: a monitor for that role, and the timeouts that its agent advises."""
    if _find_promoted_monitor(primitive) is None:
        set_promoted_monitor(cib, primitive)
    for action in ("promote", "demote", "notify"):
        if advised_timeouts_s.get(action, 0) > DEFAULT_OP_TIMEOUT_S and _find_op(primitive, action) is None:
            _ensure_op(primitive, action).set("timeout", f"{advised_timeouts_s[action]}s")


def remove_role_operations(primitive: Element) -> None:
    """Revert `add_role_operations`. The monitor of the unpromoted role, or else the promoted one, is kept for all."""
    kept = _find_op(primitive, "monitor")
    if kept is None:
        kept = _find_promoted_monitor(primitive)
    for operations in primitive.findall("operations"):
        for op in operations.findall("op"):
            if op is not kept and (_get_role(op) == roles.PROMOTED or op.get("name") in ("promote", "demote")):
                operations.remove(op)
            elif _get_role(op) in (roles.PROMOTED, roles.UNPROMOTED):
                del op.attrib["role"]


def require_distinct_intervals(primitive: Element) -> None:
    """Raise ControlError if two monitors have the same interval, because Pacemaker would run only one of them."""
    seen = set[int | str]()
    for op in _iter_ops(primitive, "monitor"):
        text = op.get("interval", "")
        if (interval := parse_interval_ms(text) or text) in seen:
            raise ControlError("pcmk-same-interval", name=primitive.get("id"), interval=text)
        seen.add(interval)


def read_policy(primitive: Element) -> dict[str, str]:
    """Return the values that `set_policy` can change and that the primitive sets, by key in hbcore.yaml."""
    monitor = _find_op(primitive, "monitor")
    promoted = _find_promoted_monitor(primitive)
    settings = {"enabled": "false"} if monitor is None else monitor.attrib
    meta = attributes.read_values(primitive)
    threshold = meta.get("migration-threshold", "")
    on_fail = "move" if threshold == "1" else ""
    if settings.get("on-fail") == "ignore":
        on_fail = "ignore"
    policy = {
        "monitor_interval": MONITOR_NEVER if settings.get("enabled") == "false" else settings.get("interval", ""),
        "promoted_monitor_interval": "" if promoted is None else promoted.get("interval", ""),
        "on_fail": on_fail,
        "restarts": str(int(threshold) - 1) if threshold.isdecimal() and int(threshold) > 1 else "",
        "failure_timeout": meta.get("failure-timeout", ""),
        **{META_PREFIX + name: value for name, value in meta.items() if name not in _POLICY_ATTRIBUTES},
    }
    for key, action in _ACTIONS.items():
        if (op := _find_op(primitive, action)) is not None:
            policy[key] = op.get("timeout", "")
    return {key: value for key, value in policy.items() if value}


def describe_policy(primitive: Element) -> list[str]:
    """Return the settings other than timeouts that `set_policy` can change, unless they have their defaults."""
    settings = [
        f"{describe_op(op)} {name}={value}"
        for op in _iter_ops(primitive, "monitor")
        for name in ("interval", "enabled", "on-fail")
        if (value := op.get(name)) and (value != DEFAULT_INTERVAL or "role" in op.attrib)
    ]
    if next(_iter_ops(primitive, "monitor"), None) is None:
        settings.append("monitor enabled=false")
    return settings + [f"{name}={value}" for name, value in attributes.read_values(primitive).items()]


def describe_op(op: Element) -> str:
    """Return the name of an operation, with its role if it has one."""
    return op.get("name", "") + (f" ({_get_role(op)})" if "role" in op.attrib else "")


def _add_unit(duration: str) -> str:
    return f"{duration}s" if duration.isdigit() else duration


def _get_role(op: Element) -> str:
    return roles.parse_role(op.get("role"))


def _iter_ops(primitive: Element, action: str) -> Iterator[Element]:
    """Yield the operations for an action, without probes, which are monitors with the interval 0."""
    for op in primitive.iterfind("operations/op"):
        if op.get("name") == action and (action != "monitor" or op.get("interval") not in ("0", "0s")):
            yield op


def _find_op(primitive: Element, action: str) -> Element | None:
    """Return the operation for an action, preferably the one for no role, and never that of the promoted role."""
    candidates = (op for op in _iter_ops(primitive, action) if _get_role(op) != roles.PROMOTED)
    return min(candidates, key=lambda op: "role" in op.attrib, default=None)


def _find_promoted_monitor(primitive: Element) -> Element | None:
    return next((op for op in _iter_ops(primitive, "monitor") if _get_role(op) == roles.PROMOTED), None)


def _ensure_operations(primitive: Element) -> Element:
    operations = primitive.find("operations")
    return SubElement(primitive, "operations") if operations is None else operations


def _ensure_op(primitive: Element, action: str) -> Element:
    if (op := _find_op(primitive, action)) is not None:
        return op
    interval = DEFAULT_INTERVAL if action == "monitor" else "0s"
    settings = {"id": f"{primitive.get('id')}-{action}", "name": action, "interval": interval}
    return SubElement(_ensure_operations(primitive), "op", settings)


def _set_op_attribute(primitive: Element, action: str, name: str, value: str) -> None:
    """Set or, if `value` is "", remove an attribute. For a monitor, this includes that of the promoted role."""
    base = _ensure_op(primitive, action) if value else _find_op(primitive, action)
    for op in (base, _find_promoted_monitor(primitive) if action == "monitor" else None):
        if op is not None and value:
            op.set(name, value)
        elif op is not None:
            op.attrib.pop(name, None)
