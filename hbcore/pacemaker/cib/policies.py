"""Express the resource policy of hbcore.yaml as operations and meta attributes of a CIB primitive.

- `monitor` is the interval of the recurring monitor operation; "never" disables it.
- `start`, `stop` and `status` are the timeouts of the start, stop and monitor operations.
- `restarts` is one less than migration-threshold, which also counts the failure that moves the resource.
- `on_fail` is migration-threshold=1 for "move", and the monitor's on-fail for "ignore".
- `failure_timeout` is failure-timeout.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from xml.etree.ElementTree import Element, SubElement

from hbcore.config.parsers.hbcore_yaml import MONITOR_NEVER
from hbcore.pacemaker.cib.primitives import MONITOR_INTERVAL_S

DEFAULT_INTERVAL = f"{MONITOR_INTERVAL_S}s"
_ACTIONS = {"start": "start", "stop": "stop", "status": "monitor"}  # by the key of its timeout
_META_ATTRIBUTES = ("migration-threshold", "failure-timeout")


def set_policy(primitive: Element, policy: Mapping[str, str]) -> None:
    """Apply values in the notation of hbcore.yaml, by key. "" restores the default. New IDs may be duplicates."""
    if (interval := policy.get("monitor")) is not None:
        _set_op_attribute(primitive, "monitor", "enabled", "false" if interval == MONITOR_NEVER else "")
        if interval != MONITOR_NEVER:
            _set_op_attribute(primitive, "monitor", "interval", _add_unit(interval) or DEFAULT_INTERVAL)
    for key, action in _ACTIONS.items():
        if key in policy:
            _set_op_attribute(primitive, action, "timeout", _add_unit(policy[key]))
    if "failure_timeout" in policy:
        _set_meta_attribute(primitive, "failure-timeout", _add_unit(policy["failure_timeout"]))
    if (on_fail := policy.get("on_fail")) is not None:
        _set_op_attribute(primitive, "monitor", "on-fail", "ignore" if on_fail == "ignore" else "")
    if on_fail == "move":
        _set_meta_attribute(primitive, "migration-threshold", "1")
    elif (restarts := policy.get("restarts")) is not None:
        _set_meta_attribute(primitive, "migration-threshold", restarts and str(int(restarts) + 1))
    elif on_fail is not None and "migration-threshold=1" in describe_policy(primitive):
        _set_meta_attribute(primitive, "migration-threshold", "")


def read_policy(primitive: Element) -> dict[str, str]:
    """Return the values that `set_policy` can change and that the primitive sets, by key in hbcore.yaml."""
    monitor = _find_op(primitive, "monitor")
    attributes = {"enabled": "false"} if monitor is None else monitor.attrib
    meta = {pair.get("name"): pair.get("value", "") for pair in primitive.iterfind("meta_attributes/nvpair")}
    threshold = meta.get("migration-threshold", "")
    policy = {
        "monitor": MONITOR_NEVER if attributes.get("enabled") == "false" else attributes.get("interval", ""),
        "on_fail": "ignore" if attributes.get("on-fail") == "ignore" else "move" if threshold == "1" else "",
        "restarts": str(int(threshold) - 1) if threshold.isdecimal() and int(threshold) > 1 else "",
        "failure_timeout": meta.get("failure-timeout", ""),
    }
    for key, action in _ACTIONS.items():
        if (op := _find_op(primitive, action)) is not None:
            policy[key] = op.get("timeout", "")
    return {key: value for key, value in policy.items() if value}


def describe_policy(primitive: Element) -> list[str]:
    """Return the settings other than timeouts that `set_policy` can change, unless they have their defaults."""
    settings = [
        f"monitor {name}={value}"
        for op in _iter_ops(primitive, "monitor")
        for name in ("interval", "enabled", "on-fail")
        if (value := op.get(name)) and value != DEFAULT_INTERVAL
    ]
    if next(_iter_ops(primitive, "monitor"), None) is None:
        settings.append("monitor enabled=false")
    pairs = primitive.iterfind("meta_attributes/nvpair")
    return settings + [f"{p.get('name')}={p.get('value')}" for p in pairs if p.get("name") in _META_ATTRIBUTES]


def _add_unit(duration: str) -> str:
    return f"{duration}s" if duration.isdigit() else duration


def _iter_ops(primitive: Element, action: str) -> Iterator[Element]:
    """Yield the operations for an action, without probes, which are monitors with the interval 0."""
    for op in primitive.iterfind("operations/op"):
        if op.get("name") == action and (action != "monitor" or op.get("interval") not in ("0", "0s")):
            yield op


def _find_op(primitive: Element, action: str) -> Element | None:
    """Return the operation for an action. With a monitor for each role, the one for no role comes first."""
    return min(_iter_ops(primitive, action), key=lambda op: "role" in op.attrib, default=None)


def _set_op_attribute(primitive: Element, action: str, name: str, value: str) -> None:
    """Set or, if `value` is "", remove an attribute."""
    op = _find_op(primitive, action)
    if op is None and value:
        operations = primitive.find("operations")
        op = SubElement(SubElement(primitive, "operations") if operations is None else operations, "op")
        interval = DEFAULT_INTERVAL if action == "monitor" else "0s"
        op.attrib |= {"id": f"{primitive.get('id')}-{action}", "name": action, "interval": interval}
    if op is not None and value:
        op.set(name, value)
    elif op is not None:
        op.attrib.pop(name, None)


def _set_meta_attribute(primitive: Element, name: str, value: str) -> None:
    sets = [item for item in primitive.findall("meta_attributes") if item.find("rule") is None]
    existing = [(item, pair) for item in sets for pair in item.findall("nvpair") if pair.get("name") == name]
    for attribute_set, pair in existing:
        if value:
            pair.set("value", value)
        else:
            attribute_set.remove(pair)
    if value and not existing:
        parent = sets[0] if sets else SubElement(primitive, "meta_attributes", {"id": f"{primitive.get('id')}-meta"})
        SubElement(parent, "nvpair", {"id": f"{primitive.get('id')}-{name}", "name": name, "value": value})
