"""The directives of ha.cf, and how each is treated.

HONOURED directives are parsed by `ha_cf`. IDLE ones are accepted with a note that they have no effect. REFUSED ones
would be dangerous to ignore and are errors. Together they cover heartbeat 3.0.6 and a few common misconceptions. The
STONITH tables name a replacement for each device of the `stonith` and `stonith_host` directives (`stonith -L`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct

from hbcore.config.syntax import values
from hbcore.config.syntax.values import Fault
from hbcore.model.config import Severity

TIMES = ("keepalive", "warntime", "deadtime", "initdead", "deadping")
HONOURED = frozenset(
    {
        *TIMES,
        "node", "ping", "ping6", "ping_group", "auto_failback", "cluster",
        "mcast", "mcast6", "ucast", "ucast6", "bcast", "udp", "serial", "udpport", "baud",
        "logfile", "debugfile", "logfacility", "autojoin", "crm", "pacemaker", "respawn", "watchdog",
    }
)  # fmt: skip
FACILITIES = (
    "auth", "authpriv", "cron", "daemon", "ftp", "kern", "lpr", "mail", "news", "security", "syslog", "user", "uucp",
    *(f"local{n}" for n in range(8)), "none",
)  # fmt: skip
# What heartbeat's own children did that hbcored does itself; and its other helpers, which are known by name, whether
# they are installed or not, and not started. Any other command in `respawn` is run.
BUILT_IN = ("ipfail", "pingd")
UNNEEDED = (
    "ccm", "cib", "crmd", "attrd", "lrmd", "stonithd", "stonith-ng", "pengine", "cibmon", "mgmtd", "hbagent",
    "lha-snmpagent", "apphbd", "recoverymgrd", "quorumd", "ha_logd",
)  # fmt: skip
# What `crm` and `pacemaker` take besides a switch: ways to start Pacemaker.
CRM_MODES = ("respawn", "auto", "minimal", "manual", "ccm-only", "valgrind")

STONITH_AGENTS = {
    "apcmaster": "fence_apc", "apcmastersnmp": "fence_apc_snmp", "rackpdu": "fence_apc_snmp",
    "bladehpi": "fence_bladecenter", "drac3": "fence_drac", "drac5": "fence_drac5", "ibmrsa": "fence_rsa",
    "ibmrsa-telnet": "fence_rsa", "ipmi": "fence_ipmilan", "ipmilan": "fence_ipmilan", "libvirt": "fence_virsh",
    "riloe": "fence_ilo", "sbd": "fence_sbd", "vcenter": "fence_vmware_soap", "vmware": "fence_vmware_soap",
    "wti_mpc": "fence_wti", "wti_nps": "fence_wti", "xen0": "fence_xenapi",
}  # fmt: skip
STONITH_MANUAL = "meatware"
STONITH_UNSAFE = frozenset({"ssh", "null", "suicide"})  # they work only while the machine lives


class Idle(Struct, frozen=True):
    """A directive without effect here. `read` judges each word (None: any words, the whole line), `why` is its code."""

    why: str
    read: Callable[[str], object] | None
    severity: Severity = Severity.NOTE
    many: bool = False


def _any(word: str) -> str:
    return word


def _number(low: int, high: int) -> Callable[[str], object]:
    return lambda word: values.whole(word, low, high)


def _one_of(*allowed: str) -> Callable[[str], object]:
    def read(word: str) -> str | Fault:
        return word if word in allowed else values.fault("not-one-of", word=word, allowed=", ".join(allowed))

    return read


_SWITCH = values.switch
_POSITIVE = _number(1, 999_999_999)

IDLE: dict[str, Idle] = {
    "apiauth": Idle("idle-apiauth", None),
    "compression": Idle("idle-compression", _one_of("zlib", "bz2")),
    "compression_threshold": Idle("idle-compression", _POSITIVE),
    "conn_logd_time": Idle("idle-logd", values.time_ns),
    "coredumps": Idle("idle-coredumps", _SWITCH),
    "coreroot": Idle("idle-coredumps", values.directory),
    "crm_daemon_dir": Idle("idle-crm", values.directory),
    "crmd_spawns_pengine": Idle("idle-crm", _SWITCH),
    "debug": Idle("idle-debug", _number(0, 255)),
    "enable_config_writes": Idle("idle-crm", _SWITCH),
    "env": Idle("idle-env", _any, Severity.WARNING, many=True),
    "hbgenmethod": Idle("idle-generation", _one_of("file", "time")),
    "hopfudge": Idle("idle-hopfudge", _number(0, 255)),
    "log_badpack": Idle("idle-badpack", _SWITCH),
    "max_rexmit_delay": Idle("idle-rexmit", _POSITIVE),
    "memreserve": Idle("idle-memreserve", _POSITIVE),
    "msgfmt": Idle("idle-msgfmt", _one_of("classic", "netstring")),
    "normalpoll": Idle("idle-poll", _SWITCH),
    "realtime": Idle("idle-realtime", _SWITCH),
    "record_config_changes": Idle("idle-crm", _SWITCH),
    "record_pengine_inputs": Idle("idle-crm", _SWITCH),
    "rtprio": Idle("idle-realtime", _number(1, 99)),
    "syslogmsgfmt": Idle("idle-syslogmsgfmt", _SWITCH),
    "traditional_compression": Idle("idle-compression", _SWITCH),
    "use_apphbd": Idle("idle-apphbd", _SWITCH),
    "use_logd": Idle("idle-logd", _SWITCH),
    "uuidfrom": Idle("idle-uuid", _one_of("file", "nodename")),
}

REFUSED: dict[str, str] = {
    "hbaping": "refused-hbaping",
    "rds": "refused-media",
    "tipc": "refused-media",
    "stonith": "refused-stonith",
    "stonith_host": "refused-stonith",
    "failfast": "refused-failfast",
    "nice_failback": "refused-nice-failback",
    "quorum_server": "refused-quorum-server",
    "site": "refused-site",
    "weight": "refused-site",
}
KNOWN = HONOURED | IDLE.keys() | REFUSED.keys()
# Words that are good heartbeat, or a good neighbour's, under another name than one would guess by spelling.
MEANT = {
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


def stonith_replacement(words: Sequence[str]) -> tuple[str, dict[str, str]]:
    """Code and arguments of the sentence for a line with these words."""
    given = words[2:3] if words[0] == "stonith_host" else words[1:2]
    kind = given[0].rpartition("/")[2].lower() if given else ""
    if agent := STONITH_AGENTS.get(kind):
        return "refused-stonith-agent", {"type": kind, "agent": agent}
    if kind == STONITH_MANUAL:
        return "refused-stonith-person", {"type": kind}
    return "refused-stonith-unsafe" if kind in STONITH_UNSAFE else "refused-stonith", {"type": kind}
