"""The daemon as pulse's child: started at once, and again when it dies (hbcore/engine/pulse/daemon_liveness.py says
when).

Owns the process and the socket pair. Must not know what the daemon does.
"""

from __future__ import annotations

import contextlib
import os
import signal

from hbcore import python_argv
from hbcore.engine.pulse.daemon_liveness import RestartThrottle
from hbcore.host.process.spawn import spawn
from hbcore.ipc.protocol import ALIVE_PACKET, IpcChannel, create_socket_pair

STARTUP_TIMEOUT_S = 60.0


class DaemonSupervisor:
    """`pipe` is None while no daemon runs; `due_ns`: when the next one may start."""

    def __init__(self, arguments: list[str]) -> None:
        self._arguments = arguments
        self._throttle = RestartThrottle()
        self.pid = 0
        self.pipe: IpcChannel | None = None
        self.next_start_ns = 0

    def start(self, now_ns: int) -> IpcChannel:
        """Raises OSError where there is no room for another process."""
        parent_sock, child_sock = create_socket_pair()
        os.set_inheritable(child_sock.fileno(), True)
        argv = python_argv("hbcore.daemon", "--fd", str(child_sock.fileno()), *self._arguments)
        try:
            self.pid = spawn(argv, os.environ)
        except OSError:
            parent_sock.close()
            raise
        finally:
            child_sock.close()
        self._throttle.record_start(now_ns)
        self.pipe = IpcChannel(parent_sock)
        return self.pipe

    def wait_until_loaded(self) -> bool:
        """Waits until it has imported all it needs, and only waits for its first message. False where it ended."""
        assert self.pipe is not None
        self.pipe.sock.settimeout(STARTUP_TIMEOUT_S)
        try:
            life_signs = [self.pipe.sock.recv(64) for _ in range(2)]
        except OSError:
            return False
        self.pipe.sock.setblocking(False)
        return life_signs == [ALIVE_PACKET] * 2

    def on_exit(self, now_ns: int) -> None:
        """It is gone: reap it, and say when the next one may come."""
        if self.pipe is not None:
            self.pipe.close()
        self.pipe = None
        self.next_start_ns = self._throttle.next_start_ns(now_ns)
        self.reap()

    def kill(self) -> None:
        if self.pid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)

    def reap(self) -> None:
        """Take in every ended child, also scripts a former daemon left behind."""
        with contextlib.suppress(ChildProcessError):
            while True:
                pid, _ = os.waitpid(-1, os.WNOHANG)
                if not pid:
                    return
                if pid == self.pid:
                    self.pid = 0
