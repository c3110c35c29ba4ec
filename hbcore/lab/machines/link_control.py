"""Change network interfaces of the lab's namespace over netlink, fast enough for fault injection.

pyroute2 encodes and parses the messages. Its IPRoute class cannot be used: the synchronous one runs its own event loop,
which is not possible inside the lab's, and the lab cannot start a thread after it has unshared its PID namespace.
"""

from __future__ import annotations

import os
import socket


class LinkControl:
    """Sets interfaces up or down and deletes them. The methods raise OSError with the kernel's errno."""

    def __init__(self) -> None:
        # Loaded once when the lab starts, so that neither its helper processes nor the first fault pay for the import.
        from pyroute2 import netlink
        from pyroute2.netlink import rtnl
        from pyroute2.netlink.rtnl import ifinfmsg

        self._netlink = netlink
        self._rtnl = rtnl
        self._ifinfmsg = ifinfmsg

    def set_link(self, name: str, up: bool) -> None:
        """Set the administrative state of an interface."""
        flag = self._ifinfmsg.IFF_UP
        self._send_request(self._rtnl.RTM_NEWLINK, name, flags=flag if up else 0, change=flag)

    def delete_link(self, name: str) -> None:
        """Delete an interface and, if it is a veth, its peer."""
        self._send_request(self._rtnl.RTM_DELLINK, name)

    def _send_request(self, kind: int, name: str, **fields: int) -> None:
        request = self._ifinfmsg.ifinfmsg()
        request.update(fields, attrs=[("IFLA_IFNAME", name)])
        request["header"].update(type=kind, flags=self._netlink.NLM_F_REQUEST | self._netlink.NLM_F_ACK)
        request.encode()
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as sock:
            sock.send(request.data)
            reply = self._netlink.nlmsgerr(sock.recv(4096))
        reply.decode()
        if code := -reply["error"]:
            raise OSError(code, f"link {name}: {os.strerror(code)}")
