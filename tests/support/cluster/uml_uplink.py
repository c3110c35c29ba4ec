"""Connect the test process to the network of User Mode Linux guests, at the address of their ping node.

The address is in a network namespace that only one thread has entered. It has no name and ends with that thread, so
any number of clusters can run at once. Needs root.
"""

from __future__ import annotations

import array
import fcntl
import socket
import struct
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from hbcore.lab.machines import syscalls
from tests.support.cluster.uml import PING, PING_MAC
from tests.support.cluster.uml_agent import serve

ETH_P_ALL = 3
SIOCETHTOOL, ETHTOOL_STXCSUM = 0x8946, 0x17  # linux/sockios.h and linux/ethtool.h: switch checksum offloading
# The hub answers ARP and echo requests itself. Frames are passed on as they are, so nothing may be left to the device.
CREATE_INTERFACE = f"""link add host address {PING_MAC.hex(":")} gso_max_segs 1 type veth peer name hub
addr add {PING}/24 dev host
link set host up
link set hub up
"""


class Uplink:
    """A hub port with the host's TCP/IP stack behind it."""

    def __init__(self) -> None:
        self._namespace = ThreadPoolExecutor(1, initializer=syscalls.unshare, initargs=(syscalls.NEWNET,))
        self.port = self._namespace.submit(_create_port).result()

    def create_socket(self) -> socket.socket:
        return self._namespace.submit(socket.socket).result()

    def connect(self, address: str, port: int, timeout_s: float) -> socket.socket:
        connection = self.create_socket()
        connection.settimeout(timeout_s)
        try:
            connection.connect((address, port))
        except OSError:
            connection.close()
            raise
        return connection

    def close(self) -> None:
        self.port.close()
        self._namespace.shutdown()


def _create_port() -> socket.socket:
    subprocess.run(["ip", "-batch", "-"], input=CREATE_INTERFACE, text=True, check=True)
    with open("/proc/sys/net/ipv4/icmp_echo_ignore_all", "w") as setting:
        setting.write("1")
    with socket.socket() as control:
        value = array.array("I", (ETHTOOL_STXCSUM, 0))
        fcntl.ioctl(control, SIOCETHTOOL, struct.pack("16sP16x", b"host", value.buffer_info()[0]))
    port = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    port.bind(("hub", ETH_P_ALL))
    return port


class Server(threading.Thread):
    """Accept connections until `close`, and call `handle` for each in a thread of its own."""

    def __init__(
        self, listener: socket.socket, address: str | tuple[str, int], handle: Callable[[socket.socket], None]
    ) -> None:
        super().__init__(daemon=True)
        self._listener, self._handler = listener, handle
        listener.bind(address)
        listener.listen()
        self.start()

    def run(self) -> None:
        with suppress(OSError):
            serve(self._listener, self._handler)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self.join()
        self._listener.close()
