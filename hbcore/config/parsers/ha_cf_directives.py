"""The directives of ha.cf, and how each is treated.

`SUPPORTED` directives are parsed by `ha_cf`. `IGNORED` ones are accepted with a note that they have no effect.
`REJECTED` ones would be dangerous to ignore and are errors. Together they cover heartbeat 3.0.6 and a few directives
that users wrongly expect it to have.

The STONITH tables name a replacement for each device type (`stonith -L`) of the `stonith` and `stonith_host`
directives.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from hbcore.config.syntax import values
from hbcore.config.syntax.values import ParseFailure
from hbcore.model.config import Severity

TIMERS = ("keepalive", "warntime", "deadtime", "initdead", "deadping")
SUPPORTED = frozenset(
    {
        *TIMERS,
        "node", "ping", "ping6", "ping_group", "auto_failback", "nice_failback", "cluster",
        "mcast", "mcast6", "ucast", "ucast6", "bcast", "udp", "serial", "udpport", "baud",
        "logfile", "debugfile", "logfacility", "autojoin", "crm", "pacemaker", "respawn", "watchdog",
    }
)  # fmt: skip
# heartbeat ignores any other directive that has no value.
VALUE_REQUIRED = frozenset({"mcast", "mcast6", "ucast", "ucast6", "ping_group", "respawn", "apiauth"})
FACILITIES = (
    "auth", "authpriv", "cron", "daemon", "ftp", "kern", "lpr", "mail", "news", "security", "syslog", "user", "uucp",
    *(f"local{n}" for n in range(8)), "none",
)  # fmt: skip
# heartbeat's helper programs, which `respawn` does not start: hbcored either has their function built in or does not
# need it. They are recognized by name, whether or not they are installed. Any other command is run.
BUILT_IN_PROGRAMS = ("ipfail", "pingd")
UNNEEDED_PROGRAMS = (
    "ccm", "cib", "crmd", "attrd", "lrmd", "stonithd", "stonith-ng", "pengine", "cibmon", "mgmtd", "hbagent",
    "lha-snmpagent", "apphbd", "recoverymgrd", "quorumd", "ha_logd",
)  # fmt: skip
# The non-boolean values of `crm` and `pacemaker`, all of which enable Pacemaker.
CRM_MODES = ("respawn", "auto", "minimal", "manual", "ccm-only", "valgrind")

STONITH_AGENTS = {
    "apcmaster": "fence_apc",
    "apcmastersnmp": "fence_apc_snmp",
    "rackpdu": "fence_apc_snmp",
    "bladehpi": "fence_bladecenter",
    "drac3": "fence_drac",
    "drac5": "fence_drac5",
    "ibmrsa": "fence_rsa",
    "ibmrsa-telnet": "fence_rsa",
    "ipmi": "fence_ipmilan",
    "ipmilan": "fence_ipmilan",
    "libvirt": "fence_virsh",
    "riloe": "fence_ilo",
    "sbd": "fence_sbd",
    "vcenter": "fence_vmware_soap",
    "vmware": "fence_vmware_soap",
    "wti_mpc": "fence_wti",
    "wti_nps": "fence_wti",
    "xen0": "fence_xenapi",
}
STONITH_MANUAL = "meatware"
STONITH_UNSAFE = frozenset({"ssh", "null", "suicide"})  # these work only while the target is responsive


class IgnoredDirective(Struct, frozen=True):
    """A directive that is accepted but has no effect.

    Attributes:
        code: The message code that explains why.
        parser: Validates each value. None accepts any text.
    """

    code: str
    parser: Callable[[str], object] | None
    severity: Severity = Severity.NOTE


def _parse_any(word: str) -> str:
    return word


def _make_int_parser(low: int, high: int) -> Callable[[str], object]:
    return lambda word: values.parse_int(word, low, high)


def _make_choice_parser(*allowed: str) -> Callable[[str], object]:
    def parse(word: str) -> str | ParseFailure:
        return word if word in allowed else values.make_failure("not-one-of", value=word, allowed=", ".join(allowed))

    return parse


_BOOL = values.parse_bool
_POSITIVE_INT = _make_int_parser(1, 999_999_999)

IGNORED: dict[str, IgnoredDirective] = {
    "apiauth": IgnoredDirective("ignored-apiauth", None),
    "compression": IgnoredDirective("ignored-compression", _make_choice_parser("zlib", "bz2")),
    "compression_threshold": IgnoredDirective("ignored-compression", _POSITIVE_INT),
    "conn_logd_time": IgnoredDirective("ignored-logd", values.parse_time_ns),
    "coredumps": IgnoredDirective("ignored-coredumps", _BOOL),
    "coreroot": IgnoredDirective("ignored-coredumps", values.parse_directory),
    "crm_daemon_dir": IgnoredDirective("ignored-crm", values.parse_directory),
    "crmd_spawns_pengine": IgnoredDirective("ignored-crm", _BOOL),
    "debug": IgnoredDirective("ignored-debug", _make_int_parser(0, 255)),
    "enable_config_writes": IgnoredDirective("ignored-crm", _BOOL),
    "env": IgnoredDirective("ignored-env", _parse_any, Severity.WARNING),
    "hbgenmethod": IgnoredDirective("ignored-generation", _make_choice_parser("file", "time")),
    "hopfudge": IgnoredDirective("ignored-hopfudge", _make_int_parser(0, 255)),
    "log_badpack": IgnoredDirective("ignored-badpack", _BOOL),
    "max_rexmit_delay": IgnoredDirective("ignored-rexmit", _POSITIVE_INT),
    "memreserve": IgnoredDirective("ignored-memreserve", _POSITIVE_INT),
    "msgfmt": IgnoredDirective("ignored-msgfmt", _make_choice_parser("classic", "netstring")),
    "normalpoll": IgnoredDirective("ignored-poll", _BOOL),
    "quorum_server": IgnoredDirective("ignored-quorum-server", _parse_any, Severity.WARNING),
    "realtime": IgnoredDirective("ignored-realtime", _BOOL),
    "record_config_changes": IgnoredDirective("ignored-crm", _BOOL),
    "record_pengine_inputs": IgnoredDirective("ignored-crm", _BOOL),
    "rtprio": IgnoredDirective("ignored-realtime", _make_int_parser(1, 99)),
    "syslogmsgfmt": IgnoredDirective("ignored-syslogmsgfmt", _BOOL),
    "traditional_compression": IgnoredDirective("ignored-compression", _BOOL),
    "use_apphbd": IgnoredDirective("ignored-apphbd", _BOOL),
    "use_logd": IgnoredDirective("ignored-logd", _BOOL),
    "uuidfrom": IgnoredDirective("ignored-uuid", _make_choice_parser("file", "nodename")),
}

REJECTED: dict[str, str] = {
    "hbaping": "unsupported-hbaping",
    "rds": "unsupported-link-type",
    "tipc": "unsupported-link-type",
    "stonith": "unsupported-stonith",
    "stonith_host": "unsupported-stonith",
    "failfast": "unsupported-failfast",
    "site": "unsupported-site",
    "weight": "unsupported-site",
}
KNOWN = SUPPORTED | IGNORED.keys() | REJECTED.keys()
# Terms from heartbeat or similar software that a spelling comparison would not match with their directive.
SUGGESTIONS = {
    "heartbeat": "keepalive",
    "interval": "keepalive",
    "timeout": "deadtime",
    "failback": "auto_failback",
    "multicast": "mcast",
    "unicast": "ucast",
    "broadcast": "bcast",
    "port": "udpport",
    "log": "logfile",
    "host": "node",
    "peer": "ucast",
}


def suggest_stonith_replacement(words: Sequence[str]) -> tuple[str, dict[str, str]]:
    """Return the message code and arguments that suggest a replacement for a `stonith` or `stonith_host` line."""
    device_words = words[2:3] if words[0] == "stonith_host" else words[1:2]
    device_type = device_words[0].rpartition("/")[2].lower() if device_words else ""
    if agent := STONITH_AGENTS.get(device_type):
        return "unsupported-stonith-agent", {"type": device_type, "agent": agent}
    if device_type == STONITH_MANUAL:
        return "unsupported-stonith-manual", {"type": device_type}
    return "unsupported-stonith-unsafe" if device_type in STONITH_UNSAFE else "unsupported-stonith", {
        "type": device_type
    }
