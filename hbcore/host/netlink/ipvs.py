"""Manage the kernel's load balancer (IPVS) and its connection synchronization daemons.

Each change affects one table entry. The messages are those of linux/ip_vs.h. pyroute2 does not support the sync
daemons, so their message is defined here.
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
FORWARD_MASK = 7  # the bits of a real server's flags that select the forwarding method
FORWARD_METHODS = {"masq": 0, "ipip": 2, "gate": 3}  # IP_VS_CONN_F_MASQ, _TUNNEL, _DROUTE
MASTER, BACKUP = 1, 2  # IP_VS_STATE_*
# With these settings, the standby learns of a new connection after 20 ms if another one follows, and within 3 s
# otherwise. By default, a connection is synchronized after its third packet and then every 50 packets, so an idle one
# never is. See ipvs-sysctl in the kernel documentation.
SYNC_SYSCTLS = {"sync_threshold": "0 0", "sync_refresh_period": "10"}  # the period is in seconds
# When a real server is removed, its clients get an error at their next packet and can reconnect; by default their
# packets are silently dropped. Persistent clients stay on a server with weight 0, so that a drain lets their sessions
# finish. That is the kernel's default, but it is set, because another load balancer may have changed it since the boot.
EXPIRE_SYSCTLS = {"expire_nodest_conn": "1", "expire_quiescent_template": "0"}
SYNC_MAXLEN_BYTES = 1  # one connection per message; a larger message would be held until it is full


class IpvsServiceKey(Struct, frozen=True):
    """The identity of a virtual service: an address, port and protocol (such as IPPROTO_TCP), or a firewall mark."""

    ip: str = ""
    port: int = 0
    protocol: int = 0
    fwmark: int = 0
    ipv6: bool = False


class IpvsServiceOptions(Struct, frozen=True):
    """The scheduling options of a virtual service.

    `prefix` is the number of leading bits of a client's address that identify it for persistence.
    """

    scheduler: str = "wrr"
    flags: int = 0
    persistence_s: int = 0
    prefix: int = 32


class IpvsServerKey(Struct, frozen=True):
    """The identity of a real server within a virtual service."""

    ip: str
    port: int


class IpvsServerOptions(Struct, frozen=True):
    """The forwarding method, weight and connection thresholds of a real server."""

    forward_method: int = FORWARD_METHODS["gate"]
    weight: int = 1
    lower_threshold: int = 0
    upper_threshold: int = 0


class IpvsEntry(Struct, frozen=True):
    """A virtual service's options and real servers, with the number of active connections of each server."""

    options: IpvsServiceOptions
    servers: Mapping[IpvsServerKey, IpvsServerOptions]
    connections: Mapping[IpvsServerKey, int] = {}


IpvsTable = Mapping[IpvsServiceKey, IpvsEntry]


class _SyncDaemonMessage(genlmsg):  # type: ignore[misc]  # pyroute2 has no types
    """The message format of IPVS_CMD_NEW_DAEMON and IPVS_CMD_DEL_DAEMON."""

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
    """Convert pyroute2's NetlinkError to OSError."""
    try:
        yield
    except NetlinkError as error:
        raise OSError(error.code, os.strerror(error.code)) from None


class IpvsClient:
    """A client for the IPVS table of this network namespace.

    Every method raises OSError if the kernel rejects the request. The constructor fails with ENOENT if the kernel has
    no IPVS.
    """

    def __init__(self) -> None:
        try:
            self._socket = IPVS()
        except NetlinkError:  # the module is not loaded automatically; ipvsadm(8) also runs modprobe
            subprocess.run(["modprobe", "-q", "ip_vs"], stderr=subprocess.DEVNULL, check=False)
            with _translate_errors():
                self._socket = IPVS()

    def close(self) -> None:
        self._socket.close()

    def enable_expiry(self, proc: Path = Path("/proc")) -> None:
        """Make the connections and persistence of a server expire when it is removed, and only then."""
        _write_sysctls(EXPIRE_SYSCTLS, proc)

    def read_table(self) -> IpvsTable:
        """Return the whole table, including services that hbcore did not create."""
        with _translate_errors():
            return dict(self._read_entries())

    def change_service(self, verb: str, service: IpvsServiceKey, options: IpvsServiceOptions | None = None) -> None:
        """Add, update or delete a virtual service. `verb` is "add", "set" or "del"; "del" needs no `options`."""
        with _translate_errors():
            self._socket.service(verb, service=_build_service(service, options))

    def change_server(
        self, verb: str, service: IpvsServiceKey, server: IpvsServerKey, options: IpvsServerOptions | None = None
    ) -> None:
        """Add, update or delete a real server. `verb` is "add", "set" or "del"; "del" needs no `options`."""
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
        """Start the master and backup sync daemons, which exchange connections with the other director.

        `sync_id` is between 1 and 255, and must be the same on both directors.
        """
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
                # Replace the daemon left by a previous process, which may use another interface.
                self._send_daemon_command(IPVS_CMD_DEL_DAEMON, state, [])
                self._send_daemon_command(IPVS_CMD_NEW_DAEMON, state, options)

    def stop_sync_daemons(self) -> None:
        for state in (MASTER, BACKUP):
            self._send_daemon_command(IPVS_CMD_DEL_DAEMON, state, [])

    def _send_daemon_command(self, command: int, state: int, options: list[tuple[str, object]]) -> None:
        message = _SyncDaemonMessage()
        message["cmd"] = command
        message["version"] = GENL_VERSION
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
        servers = dict[IpvsServerKey, IpvsServerOptions]()
        connections = dict[IpvsServerKey, int]()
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
    """Build pyroute2's description of a service. Without `options`, it contains only the identifying fields."""
    key: dict[str, object] = {"af": AF_INET6 if service.ipv6 else AF_INET}
    if service.fwmark:
        key["fwmark"] = service.fwmark
    else:
        key |= {"addr": service.ip, "port": service.port, "protocol": service.protocol}
    if options is None:
        return IPVSService(**key)
    # For IPv6, the kernel expects the prefix length in the netmask field.
    netmask = (
        struct.pack("=I", options.prefix)
        if service.ipv6
        else ((1 << 32) - (1 << (32 - options.prefix))).to_bytes(4, "big")
    )
    return IPVSService(
        **key,
        sched_name=options.scheduler,
        timeout=options.persistence_s,
        netmask=inet_ntoa(netmask),
        flags={"flags": options.flags, "mask": 0xFFFFFFFF},
    )
