"""Convert health checks between the settings in a request and their definitions in hbcore.yaml.

Validation of the resulting file reports invalid targets and thresholds.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from hbcore.admin.groups.settings import parse_duration
from hbcore.api.errors import ControlError
from hbcore.api.requests.health_check import CheckSettings
from hbcore.config.parsers import patroni_check
from hbcore.config.parsers.checks import KINDS
from hbcore.model.config import CheckDef
from hbcore.redact import MASK, mask_secrets

CheckData = dict[str, str]  # a definition, by key in hbcore.yaml
CheckChanges = Mapping[str, str]  # values by field of `CheckSettings`; "" restores a default
TARGET_OPTIONS = "--http, --tcp, --run, --systemd, --link, --patroni"
_KEYS_BY_KIND = {"run": ("user", "secrets"), "patroni": ("user", *patroni_check.KEYS)}  # other kinds lack these


def list_changes(given: CheckSettings) -> CheckChanges:
    """Return the settings that are given, as text."""
    return {name: str(value) for name, value in msgspec.structs.asdict(given).items() if value is not None}


def parse_options(options: Sequence[tuple[str, str]]) -> dict[str, CheckChanges | None]:
    """Parse (subject, KEY=VALUE) pairs into the changes for each subject. An empty text gives None, for a removal.

    Raises:
        ControlError: A key is unknown.
    """
    parsed: dict[str, CheckChanges | None] = {}
    for subject, text in options:
        key, equals, value = text.partition("=")
        if text and not (equals and key in CheckSettings.__struct_fields__):
            keys = ", ".join(CheckSettings.__struct_fields__)
            raise ControlError("group-bad-check", value=mask_secrets(text), keys=keys)
        parsed[subject] = {**(parsed.get(subject) or {}), key: value} if text else None
    return parsed


def parse_target(changes: CheckChanges) -> CheckData:
    """Return the kind and the target, or {} if none is given. Raises ControlError if there are several."""
    target = {kind: changes[kind] for kind in KINDS if kind in changes}
    if len(target) > 1:
        raise ControlError("options-conflict", options=TARGET_OPTIONS)
    if any(MASK in value for value in target.values()):
        raise ControlError("group-masked", mask=MASK)
    return target


def update_definition(old: CheckData, changes: CheckChanges) -> CheckData:
    """Return a definition with the given changes. Raises ControlError if it would have no target."""
    target = parse_target(changes) or {kind: old[kind] for kind in KINDS if kind in old}
    if not target:
        raise ControlError("check-no-target", options=TARGET_OPTIONS)
    dropped = {*KINDS, *(key for kind in old.keys() - target.keys() for key in _KEYS_BY_KIND.get(kind, ()))}
    merged = {key: value for key, value in old.items() if key not in dropped}
    for key, value in changes.items():
        if key not in KINDS:
            merged[key] = parse_duration(value, f"--{key}") if value and key in ("interval", "timeout") else value
    if changes.get("leader") == "false":  # the default
        del merged["leader"]
    return target | {key: value for key, value in merged.items() if value}


def describe_check(check: CheckDef, data: Mapping[str, Any]) -> dict[str, str]:
    """Return the settings that the definition `data` of a check spells out, by field of `CheckSettings`."""
    settings = {key: value for key, value in data.items() if key not in (*KINDS, "leader", "secrets")}
    leader = {"leader": "true"} if check.leader and "leader" in data else {}
    return {check.kind.value: mask_secrets(check.target)} | settings | leader
