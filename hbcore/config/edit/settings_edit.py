"""Set the top-level settings of ha.cf and hbcore.yaml, wherever they are written."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from hbcore.config.edit import ha_cf_edit, yaml_edit
from hbcore.config.parsers import ha_cf, hbcore_yaml
from hbcore.config.parsers.ha_cf_directives import TIMERS
from hbcore.config.parsers.hbcore_yaml import TIMING_KEYS
from hbcore.config.syntax.values import (
    format_config_time,
    format_time,
    parse_time_ns,
)
from hbcore.duration import parse_duration_ns
from hbcore.model.config import ClusterConfig, GuardMode
from hbcore.model.timing import PROFILES

KEYS = (
    "name",
    "profile",
    *TIMING_KEYS,
    "auto_failback",
    "ping",
    "guard",
    "arp_replies",
    "watchdog",
    "pair_watchdog",
    "vm_pauses",
    "logfile",
    "debugfile",
    "logfacility",
    "udpport",
    "baud",
)
_YAML_KEYS = ("name", "profile", "guard", "arp_replies", "pair_watchdog", "vm_pauses")  # top level of hbcore.yaml
_PROFILE_TIMERS = ("keepalive", "deadtime")  # a profile fixes these


class SettingsEditor(Struct):
    """The texts of both files, and the edits of ha.cf that have been made to them.

    Attributes:
        ha_cf: The text of ha.cf.
        yaml: The text of hbcore.yaml, which must be valid or empty.
        edits: The `remove` and `add` arguments of each `ha_cf_edit.edit`, for the other nodes to repeat.
    """

    ha_cf: str
    yaml: str
    edits: list[tuple[list[str], list[str]]] = []

    def get_values(self, key: str) -> list[str]:
        """Return the values that are written for one of `KEYS`; none if its default applies."""
        path = ("timing", key) if key in TIMING_KEYS else (key,)
        if key in (*TIMING_KEYS, *_YAML_KEYS) and (value := yaml_edit.get_data(self.yaml, path)):
            return [str(value)]
        directives = ha_cf_edit.list_directives(self.ha_cf, ["ping", "ping6"] if key == "ping" else [key])
        return [word for directive in directives for word in directive.split()[1:]]

    def get_effective_values(self, config: ClusterConfig) -> dict[str, str]:
        """Return the value in effect for each of `KEYS`, or "". `config` must be parsed from the same files."""
        values = {key: " ".join(self.get_values(key)) for key in KEYS}
        has_timers = any(values[key] for key in _PROFILE_TIMERS)
        return values | {
            **{key: format_time(getattr(config.timing, f"{key}_ns")) for key in TIMING_KEYS},
            "name": config.display_name,
            "profile": values["profile"] or ("" if has_timers else "standard"),
            "auto_failback": "on" if config.auto_failback else "off",
            "guard": values["guard"] or GuardMode.AUTO.value,
            "arp_replies": "trusted" if config.trusts_arp else "untrusted",
            "vm_pauses": "never" if config.is_never_paused else "possible",
        }

    def set_values(self, key: str, values: Sequence[str]) -> None:
        """Set one of `KEYS`, or restore its default if `values` is empty. The values are not validated."""
        value = " ".join(values)
        if key in TIMING_KEYS:
            self._set_timer(key, _normalize_time(value))
        elif key in _YAML_KEYS:
            self._set_yaml((key,), value)
            for timer in _PROFILE_TIMERS if key == "profile" and value else ():
                self._write_timer(timer, "")
        elif key == "ping":
            self._edit_ha_cf(["ping", "ping6"], [f"{'ping6' if ':' in host else 'ping'} {host}" for host in values])
        else:
            replaced = [key, "nice_failback"] if key == "auto_failback" else [key]
            self._edit_ha_cf(replaced, [f"{key} {value}"] if value else [])

    def force_timing(self, keepalive_ns: int, deadtime_ns: int) -> None:
        """Set keepalive and deadtime, and raise the timers that must not be shorter than the deadtime."""
        times = ha_cf.parse(self.ha_cf)[0].times | hbcore_yaml.parse(self.yaml)[0].times
        self._set_yaml(("profile",), "")
        self._write_timer("keepalive", format_config_time(keepalive_ns))
        too_short = [key for key in ("initdead", "grace") if key in times and times[key][0] < deadtime_ns]
        for key in ("deadtime", *too_short):
            self._write_timer(key, format_config_time(deadtime_ns))

    def _set_timer(self, key: str, value: str) -> None:
        """Set a timer. If that contradicts the profile, replace the profile with its individual timers."""
        profile = PROFILES.get(hbcore_yaml.parse(self.yaml)[0].profile)
        if value and profile is not None and key in _PROFILE_TIMERS:
            if parse_time_ns(value) == getattr(profile, f"{key}_ns"):
                return
            self.force_timing(profile.keepalive_ns, profile.deadtime_ns)
        self._write_timer(key, value)

    def _write_timer(self, key: str, value: str) -> None:
        if key in TIMERS and not yaml_edit.has_key(self.yaml, ("timing", key)):
            self._edit_ha_cf([key], [f"{key} {value}"] if value else [])
        else:
            self._set_yaml(("timing", key), value)

    def _set_yaml(self, path: tuple[str, ...], value: str) -> None:
        self.yaml = yaml_edit.set_data(self.yaml, path, value) if value else yaml_edit.remove_key(self.yaml, path)

    def _edit_ha_cf(self, remove: list[str], add: list[str]) -> None:
        self.ha_cf = ha_cf_edit.edit(self.ha_cf, remove, add)
        self.edits.append((remove, add))


def _normalize_time(word: str) -> str:
    """Convert a duration such as "1.5s" or "2m" to the syntax of ha.cf. Leave any other text unchanged."""
    ns = parse_duration_ns(word)
    return word if ns is None or parse_time_ns(word) == ns else format_config_time(ns)
