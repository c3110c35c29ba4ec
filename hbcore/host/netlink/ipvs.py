"""The kernel's load balancer (IPVS): its table, and the daemons that copy connections to the other director.

Owns the netlink messages of <linux/ip_vs.h>. Invariant: one call changes one entry. Must not know who is healthy.
pyroute2 has no call for the daemons, so their message is described here.
"""

from __future__ import annotations

import errno
import os
import struct
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from socket import AF_INET, AF_INET6, inet_aton, inet_ntoa

from msgspec import Struct
from pyroute2 import IPVS, IPVSDest, IPVSService
from pyroute2.netlink import NLM_F_ACK, NLM_F_REQUEST, genlmsg, nla
from pyroute2.netlink.exceptions import NetlinkError
from pyroute2.netlink.generic.ipvs import GENL_VERSION, IPVS_CMD_DEL_DAEMON, IPVS_CMD_NEW_DAEMON

PERSISTENT, HASHED, ONE_PACKET = 1, 2, 4  # IP_VS_SVC_F_*
SCHEDULER_FLAGS = {
    "sh-fallback": 8,
    "sh-port": 16,
    "mh-fallback": 8,
    "mh-port": 16,
    "flag-1": 8,
    "flag-2": 16,
    "flag-3": 32,
}
FORWARD_MASK = 7  # of the flags of a server, those that are its way of forwarding
FORWARD_METHODS = {"masq": 0, "ipip": 2, "gate": 3}  # IP_VS_CONN_F_MASQ, _TUNNEL, _DROUTE
MASTER, BACKUP = 1, 2  # IP_VS_STATE_*
# The standby then knows a new connection after 20 ms if another one follows it, and within 3 s if none does. The
# defaults copy it after its third packet, and every 50 packets: an idle connection never. A message of more than one
# connection would wait until it is full.
SYNC_SYSCTLS = {"sync_threshold": "0 0", "sync_refresh_period": "10"}  # docs of ipvs-sysctl; the period is in seconds
# A client whose server is gone from the table is told so at its next packet, and begins anew; by default its packets
# are dropped without a word. One that is bound to a drained server gets another one.
EXPIRE_SYSCTLS = {"expire_nodest_conn": "1", "expire_quiescent_template": "1"}
SYNC_MAXLEN_BYTES = 1  # bytes: each connection has a message of its own


class IpvsServiceKey(Struct, frozen=True):
    """What clients ask for: an address, a port and a protocol (IPPROTO_TCP), or packets with a firewall mark."""

    ip: str = ""
    port: int = 0
    protocol: int = 0
    fwmark: int = 0
    ipv6: bool = False


class IpvsServiceOptions(Struct, frozen=True):
    """How a service is balanced. `persistent`: seconds; `prefix`: how many bits of a client's address count then."""

    scheduler: str = "wrr"
    flags: int = 0
    persistence_s: int = 0
    prefix: int = 32


class IpvsServerKey(Struct, frozen=True):
    """A real server of one service."""

    ip: str
    port: int


class IpvsServerOptions(Struct, frozen=True):
    """How a real server is reached, and how much it gets."""

    forward_method: int = FORWARD_METHODS["gate"]
    weight: int = 1
    lower_threshold: int = 0
    upper_threshold: int = 0


class IpvsEntry(Struct, frozen=True):
    """A service of the table. `connections`: that are active, by server."""

    options: IpvsServiceOptions
    servers: Mapping[IpvsServerKey, IpvsServerOptions]
    connections: Mapping[IpvsServerKey, int] = {}


IpvsTable = Mapping[IpvsServiceKey, IpvsEntry]


class _SyncDaemonMessage(genlmsg):  # type: ignore[misc]  # pyroute2 has no types
    """IPVS_CMD_NEW_DAEMON and IPVS_CMD_DEL_DAEMON."""

    prefix = "IPVS_CMD_ATTR_"
    nla_map = (
        ("IPVS_CMD_ATTR_UNSPEC", "none"),
        ("IPVS_CMD_ATTR_SERVICE", "hex"),
        ("IPVS_CMD_ATTR_DEST", "hex"),
        ("IPVS_CMD_ATTR_DAEMON", "daemon"),
    )

    class daemon(nla):  # type: ignore[misc]  # noqa: N801 - pyroute2 finds it by the name in the map
        prefix = "IPVS_DAEMON_ATTR_"
        nla_map = (
            ("IPVS_DAEMON_ATTR_UNSPEC", "none"),
            ("IPVS_DAEMON_ATTR_STATE", "uint32"),
            ("IPVS_DAEMON_ATTR_MCAST_IFN", "asciiz"),
            ("IPVS_DAEMON_ATTR_SYNC_ID", "uint32"),
            ("IPVS_DAEMON_ATTR_SYNC_MAXLEN", "uint16"),
        )


@contextmanager
def _translate_errors() -> Iterator[None]:
    """What the kernel refuses, as OSError."""
    try:
        yield
    except NetlinkError as error:
        raise OSError(error.code, os.strerror(error.code)) from None


class IpvsClient:
    """The table of this network namespace. Everything here raises OSError where the kernel refuses: without IPVS at the
    beginning, with ENOENT.
    """

    def __init__(self) -> None:
        try:
            self._socket = IPVS()
        except NetlinkError:  # the module is loaded by nobody else, as ipvsadm(8) does it, too
            subprocess.run(["modprobe", "-q", "ip_vs"], stderr=subprocess.DEVNULL, check=False)
            with _translate_errors():
                self._socket = IPVS()

    def close(self) -> None:
        self._socket.close()

    def enable_expiry(self, proc: Path = Path("/proc")) -> None:
        """Connections and clients leave a server that is gone, or drained."""
        _write_sysctls(EXPIRE_SYSCTLS, proc)

    def read_table(self) -> IpvsTable:
        """All of it, what is not ours included."""
        with _translate_errors():
            return dict(self._read_entries())

    def change_service(self, verb: str, service: IpvsServiceKey, options: IpvsServiceOptions | None = None) -> None:
        """`verb`: add, set or del; the last needs no manner."""
        with _translate_errors():
            self._socket.service(verb, service=_build_service(service, options))

    def change_server(
        self, verb: str, service: IpvsServiceKey, server: IpvsServerKey, options: IpvsServerOptions | None = None
    ) -> None:
        """`verb`: add, set or del; the last needs no way."""
        options = options or IpvsServerOptions()
        attributes = {
            "fwd_method": options.forward_method,
            "weight": options.weight,
            "l_thresh": options.lower_threshold,
            "u_thresh": options.upper_threshold,
        }
        with _translate_errors():
            self._socket.dest(
                verb, _build_service(service, None), IPVSDest(addr=server.ip, port=server.port, **attributes)
            )

    def start_sync_daemons(self, device: str, sync_id: int, proc: Path = Path("/proc")) -> None:
        """Tell the other director of each connection, and learn its own. `number`: 1 to 255, the same on both."""
        _write_sysctls(SYNC_SYSCTLS, proc)
        for state in (MASTER, BACKUP):
            options = [
                ("MCAST_IFN", device),
                ("SYNC_ID", sync_id),
                *([("SYNC_MAXLEN", SYNC_MAXLEN_BYTES)] * (state == MASTER)),
            ]
            try:
                self._send_daemon_command(IPVS_CMD_NEW_DAEMON, state, options)
            except OSError as error:
                if error.errno != errno.EEXIST:
                    raise
                self._send_daemon_command(
                    IPVS_CMD_DEL_DAEMON, state, []
                )  # of a former process, perhaps through another device
                self._send_daemon_command(IPVS_CMD_NEW_DAEMON, state, options)

    def stop_sync_daemons(self) -> None:
        for state in (MASTER, BACKUP):
            self._send_daemon_command(IPVS_CMD_DEL_DAEMON, state, [])

    def _send_daemon_command(self, command: int, state: int, options: list[tuple[str, object]]) -> None:
        message = _SyncDaemonMessage()
        message["cmd"], message["version"] = command, GENL_VERSION
        attributes = [("IPVS_DAEMON_ATTR_" + name, value) for name, value in (("STATE", state), *options)]
        message["attrs"] = [("IPVS_CMD_ATTR_DAEMON", {"attrs": attributes})]
        with _translate_errors():
            self._socket.nlm_request(message, msg_type=self._socket.prid, msg_flags=NLM_F_REQUEST | NLM_F_ACK)

    def _read_entries(self) -> Iterator[tuple[IpvsServiceKey, IpvsEntry]]:
        for message in self._socket.service("dump"):
            attributes = dict(message.get_attr("IPVS_CMD_ATTR_SERVICE")["attrs"])
            ipv6 = attributes["IPVS_SVC_ATTR_AF"] == AF_INET6
            if fwmark := attributes.get("IPVS_SVC_ATTR_FWMARK", 0):
                service = IpvsServiceKey(fwmark=fwmark, ipv6=ipv6)
            else:
                endpoint = (
                    attributes["IPVS_SVC_ATTR_ADDR"],
                    attributes["IPVS_SVC_ATTR_PORT"],
                    attributes["IPVS_SVC_ATTR_PROTOCOL"],
                )
                service = IpvsServiceKey(*endpoint, ipv6=ipv6)
            mask = inet_aton(attributes["IPVS_SVC_ATTR_NETMASK"])
            options = IpvsServiceOptions(
                attributes["IPVS_SVC_ATTR_SCHED_NAME"],
                attributes["IPVS_SVC_ATTR_FLAGS"]["flags"] & ~HASHED,
                attributes["IPVS_SVC_ATTR_TIMEOUT"],
                struct.unpack("=I", mask)[0] if ipv6 else int.from_bytes(mask, "big").bit_count(),
            )
            yield service, self._read_entry(service, options)

    def _read_entry(self, service: IpvsServiceKey, options: IpvsServiceOptions) -> IpvsEntry:
        servers, connections = dict[IpvsServerKey, IpvsServerOptions](), dict[IpvsServerKey, int]()
        for message in self._socket.dest("dump", service=_build_service(service, None)):
            attributes = dict(message.get_attr("IPVS_CMD_ATTR_DEST")["attrs"])
            server = IpvsServerKey(attributes["IPVS_DEST_ATTR_ADDR"], attributes["IPVS_DEST_ATTR_PORT"])
            numbers = (attributes[f"IPVS_DEST_ATTR_{name}"] for name in ("WEIGHT", "L_THRESH", "U_THRESH"))
            servers[server] = IpvsServerOptions(attributes["IPVS_DEST_ATTR_FWD_METHOD"] & FORWARD_MASK, *numbers)
            connections[server] = attributes["IPVS_DEST_ATTR_ACTIVE_CONNS"]
        return IpvsEntry(options, servers, connections)


def _write_sysctls(values: Mapping[str, str], proc: Path) -> None:
    for name, value in values.items():
        (proc / "sys/net/ipv4/vs" / name).write_text(value)


def _build_service(service: IpvsServiceKey, options: IpvsServiceOptions | None) -> IPVSService:
    """`manner` None: what names the service is enough."""
    key: dict[str, object] = {"af": AF_INET6 if service.ipv6 else AF_INET}
    if service.fwmark:
        key["fwmark"] = service.fwmark
    else:
        key |= {"addr": service.ip, "port": service.port, "protocol": service.protocol}
    if options is None:
        return IPVSService(**key)
    # the kernel takes the length of an IPv6 prefix where IPv4 has its mask
    netmask = (
        struct.pack("=I", options.prefix)
        if service.ipv6
        else ((1 << 32) - (1 << (32 - options.prefix))).to_bytes(4, "big")
    )
    return IPVSService(
        **key, sched_name=options.scheduler, timeout=options.persistence_s, netmask=inet_ntoa(netmask),
        flags={"flags": options.flags, "mask": 0xFFFFFFFF},
    )  # fmt: skip
