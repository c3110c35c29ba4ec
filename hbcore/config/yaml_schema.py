"""Build the JSON Schema of hbcore.yaml, which is published as docs/reference/hbcore.yaml.schema.json.

Keys, choices, patterns and limits come from the parsers' tables. The schema accepts every valid file. It cannot find
all errors, because many depend on the other files, on the host, or on several settings together.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from typing import Any

from hbcore.config.parsers import (
    accepted_risks,
    alert_targets,
    checks,
    commands,
    fence_devices,
    hbcore_yaml,
    hooks,
    params,
)
from hbcore.config.syntax.values import FALSE_WORDS, TRUE_WORDS
from hbcore.duration import DURATION_PATTERN
from hbcore.group_options import AFTER, BOOLEAN, GROUP_OPTIONS, GroupOption
from hbcore.model.config import SECRETS_DIR
from hbcore.model.timing import PROFILES

Schema = dict[str, Any]

_NULL: Schema = {"type": "null"}
# hbcored reads every scalar as text, but other YAML parsers turn some into numbers and booleans.
_SCALAR: Schema = {"type": ["string", "number", "boolean"]}
_DURATION: Schema = {
    "description": "Seconds, or a number with a unit, as in 500ms or 5m",
    "type": ["number", "string"],
    "exclusiveMinimum": 0,
    "pattern": f"^{DURATION_PATTERN}$",
}


def format_schema() -> str:
    return json.dumps(build_schema(), indent=2) + "\n"


def build_schema() -> Schema:
    """Return the schema. Raise ValueError if it does not describe exactly the keys that the parsers accept."""
    root = _record(
        hbcore_yaml.TOP_LEVEL_KEYS,
        required=["schema"],
        schema={"enum": [int(hbcore_yaml.SCHEMA_VERSION), hbcore_yaml.SCHEMA_VERSION]},
        name={"type": "string", "pattern": f"^{hbcore_yaml.TITLE_PATTERN.pattern}$"},
        profile=_choice(PROFILES),
        timing=_nullable(_record(hbcore_yaml.TIMING_KEYS, **dict.fromkeys(hbcore_yaml.TIMING_KEYS, _ref("duration")))),
        guard=_choice(hbcore_yaml.GUARD_CHOICES),
        witness=_ref("nodes"),
        quorum=_choice(hbcore_yaml.QUORUM_CHOICES),
        arp_replies=_choice(hbcore_yaml.ARP_REPLIES_CHOICES),
        fencing=_mapping(_one_or_list(_ref("fence_entry"))),
        pair_watchdog={"type": "string", "pattern": f"^({hbcore_yaml.PAIR_WATCHDOG_VALUE.pattern})$"},
        vm_pauses=_choice(hbcore_yaml.VM_PAUSES_CHOICES),
        alerts=_record(
            alert_targets.ALERT_KEYS,
            required=["to"],
            to=_one_or_list(
                {"type": "string", "pattern": f"^(/|{SECRETS_DIR}/|{alert_targets.URL.pattern}$)"},
                alert_targets.MAX_TARGETS,
            ),
        ),
        checks=_mapping(_ref("check"), checks.NAME_PATTERN) | {"maxProperties": checks.MAX_CHECKS},
        groups=_mapping(_ref("group")),
        accepted_risks=_mapping(_build_acceptance()),
    )
    batch = _record(
        [fence_devices.TOGETHER],
        required=[fence_devices.TOGETHER],
        **{fence_devices.TOGETHER: {"type": "array", "items": _ref("fence_device"), "minItems": 2}},
    )
    definitions = {
        "duration": _DURATION,
        "nodes": {"type": ["array", "null"], "items": _SCALAR, "uniqueItems": True},
        "group": _build_group(),
        "resource": _build_resource(),
        "check": _build_check(),
        "hook": _build_hook(),
        "fence_entry": {"anyOf": [_ref("fence_device"), batch]},
        "fence_device": _build_fence_device(),
    }
    header = {"$schema": "http://json-schema.org/draft-07/schema#", "title": "hbcore.yaml"}
    return {**header, **root, "definitions": definitions}


def _build_group() -> Schema:
    events = dict.fromkeys(hooks.EVENT_KEYS, _one_or_list(_ref("hook"), hooks.MAX_HOOKS_PER_EVENT))
    return _record(
        hbcore_yaml.GROUP_KEYS,
        name=_text(hbcore_yaml.TITLE_PATTERN),
        id=_SCALAR,
        nodes=_ref("nodes"),
        prefer=_ref("nodes"),
        prefers_apart=_one_or_list(_SCALAR),
        starts_after=_one_or_list(_SCALAR),
        runs_with={**_one_or_list(_SCALAR), "maxItems": 1},
        checks={"anyOf": [_NULL, *_one_or_list(_SCALAR)["anyOf"]]},
        **{key: _build_option(option) for key, option in GROUP_OPTIONS.items()},
        hooks=_nullable(_record(hooks.EVENT_KEYS, **events)),
        resources=_mapping(_ref("resource")),
    )


def _build_option(option: GroupOption) -> Schema:
    if option.choices == BOOLEAN:
        return _boolean()
    if option.has_delay:
        return {"anyOf": [_choice(option.choices), {"type": "string", "pattern": f"^{AFTER} +{DURATION_PATTERN}$"}]}
    return _choice(option.choices)


def _build_resource() -> Schema:
    times = dict.fromkeys(hbcore_yaml.POLICY_TIME_FIELDS, _ref("duration"))
    times["monitor_interval"] = {"anyOf": [_ref("duration"), {"const": hbcore_yaml.MONITOR_NEVER}]}
    return _record(
        hbcore_yaml.POLICY_KEYS,
        **times,
        restarts=_integer(0, hbcore_yaml.MAX_RESTARTS),
        on_fail=_choice(hbcore_yaml.ON_FAIL_CHOICES),
        **dict.fromkeys(hbcore_yaml.POLICY_FLAGS, _boolean()),
        check={"anyOf": [_NULL, _SCALAR, _ref("check")]},
        params=_mapping(_SCALAR, params.PARAMETER_NAME),
        secrets=_build_secrets(),
        disabled=_boolean(),
    )


def _build_secrets() -> Schema:
    return _mapping(_SCALAR, params.PARAMETER_NAME)


def _boolean() -> Schema:
    words = sorted(spelling for word in TRUE_WORDS | FALSE_WORDS for spelling in {word, word.title(), word.upper()})
    return {"anyOf": [{"type": "boolean"}, {"enum": [0, 1, *words]}]}


def _build_check() -> Schema:
    targets = dict.fromkeys(checks.KINDS, _SCALAR | {"minLength": 1, "maxLength": checks.MAX_TARGET_CHARS})
    record = _record(
        checks.CHECK_KEYS,
        **targets,
        interval=_ref("duration"),
        timeout=_ref("duration"),
        rise=_integer(1, checks.MAX_THRESHOLD),
        fall=_integer(1, checks.MAX_THRESHOLD),
        user=_SCALAR,
        secrets=_build_secrets(),
        leader=_boolean(),
        password_file=_SCALAR,
        ca=_SCALAR,
        cert=_SCALAR,
    )
    run_user = {"run": {"properties": {"user": _text(commands.USER_PATTERN)}}}
    return record | {"oneOf": [{"required": [kind], **run_user.get(kind, {})} for kind in checks.KINDS]}


def _build_acceptance() -> Schema:
    texts = {key: {"anyOf": [_NULL, _SCALAR]} for key in ("by", "date")}
    names = {key: {"anyOf": [_NULL, *_one_or_list(_SCALAR)["anyOf"]]} for key in ("nodes", "groups")}
    return _record(accepted_risks.ACCEPTANCE_KEYS, required=["reason"], reason=_SCALAR, **names, **texts)


def _build_hook() -> Schema:
    command = _SCALAR | {"minLength": 1, "maxLength": commands.MAX_COMMAND_CHARS}
    record = _record(
        hooks.HOOK_KEYS,
        required=["run"],
        run=command,
        timeout=_ref("duration"),
        user=_text(commands.USER_PATTERN),
        secrets=_build_secrets(),
    )
    return {"anyOf": [command, record]}


def _build_fence_device() -> Schema:
    record = _record(
        fence_devices.DEVICE_KEYS,
        required=["agent"],
        agent=_text(fence_devices.AGENT_NAME) | {"type": "string"},
        action=_choice(fence_devices.ACTIONS),
        timeout=_ref("duration"),
        cuts_power=_boolean(),
    )
    return record | {"additionalProperties": _SCALAR}  # the options of the agent


def _record(keys: Iterable[str], /, **properties: Any) -> Schema:
    """Return a mapping with exactly the parser's `keys`. The argument `required` lists those that must be present."""
    required = properties.pop("required", [])
    if mismatched := sorted(set(keys) ^ set(properties)):
        raise ValueError(f"accepted but not in the schema, or the reverse: {', '.join(mismatched)}")
    schema = {"type": "object", "properties": properties, "additionalProperties": False}
    return schema | {"required": required} if required else schema


def _mapping(values: Schema, names: re.Pattern[str] | None = None) -> Schema:
    """Return a mapping with keys that the user chooses."""
    schema = {"type": ["object", "null"], "additionalProperties": values}
    return schema | {"propertyNames": {"pattern": f"^({names.pattern})$"}} if names else schema


def _nullable(record: Schema) -> Schema:
    return record | {"type": ["object", "null"]}


def _one_or_list(item: Schema, limit: int = 0) -> Schema:
    return {"anyOf": [item, {"type": "array", "items": item, **({"maxItems": limit} if limit else {})}]}


def _choice(words: Iterable[str]) -> Schema:
    choices: list[str | bool] = list(words)
    return {"enum": [*choices, False] if "off" in choices else choices}  # YAML 1.1 reads `off` as false


def _integer(low: int, high: int) -> Schema:
    return {"type": ["integer", "string"], "minimum": low, "maximum": high, "pattern": "^[0-9]+$"}


def _text(pattern: re.Pattern[str]) -> Schema:
    return _SCALAR | {"pattern": f"^({pattern.pattern})$"}


def _ref(name: str) -> Schema:
    return {"$ref": f"#/definitions/{name}"}
