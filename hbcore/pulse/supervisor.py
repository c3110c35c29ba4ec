"""Run the daemon as a child process of pulse, connected by a socket pair.

`hbcore.engine.pulse.daemon_liveness` decides how soon a daemon that died may be restarted.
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
    """The daemon process and the channel to it.

    Attributes:
        pid: The daemon's process ID, or 0 if there is none.
        pipe: The channel to the daemon, or None while no daemon runs.
        next_start_ns: The earliest time at which the next daemon may start.
    """

    def __init__(self, arguments: list[str]) -> None:
        self._arguments = arguments
        self._throttle = RestartThrottle()
        self.pid = 0
        self.pipe: IpcChannel | None = None
        self.next_start_ns = 0

    def start(self, now_ns: int, *, preload: bool = False) -> IpcChannel:
        """Start a daemon and return the channel to it. Raises OSError if the process cannot be created.

        Set `preload` if `wait_until_loaded` will be called. The daemon then sends `ALIVE_PACKET` only before and after
        importing its modules, instead of repeatedly while it imports them.
        """
        parent_sock, child_sock = create_socket_pair()
        os.set_inheritable(child_sock.fileno(), True)
        argv = python_argv("hbcore.daemon", "--fd", str(child_sock.fileno()), *self._arguments)
        if preload:
            argv.append("--preload")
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
        """Block until the daemon has finished its imports. Return False if it exits or times out.

        The daemon must have been started with `preload`. It then sends `ALIVE_PACKET` once before its imports and once
        after them.
        """
        assert self.pipe is not None
        self.pipe.sock.settimeout(STARTUP_TIMEOUT_S)
        try:
            packets = [self.pipe.sock.recv(64) for _ in range(2)]
        except OSError:
            return False
        self.pipe.sock.setblocking(False)
        return packets == [ALIVE_PACKET] * 2

    def on_exit(self, now_ns: int) -> None:
        """Close the channel to a daemon that has exited, reap it, and schedule the next start."""
        if self.pipe is not None:
            self.pipe.close()
        self.pipe = None
        self.next_start_ns = self._throttle.next_start_ns(now_ns)
        self.reap()

    def kill(self) -> None:
        if self.pipe is not None:  # a daemon that is blocked on a disk keeps its socket open, but never reads again
            self.pipe.backlog.clear()
        if self.pid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)

    def reap(self) -> None:
        """Reap every child that has exited, including scripts left behind by a previous daemon."""
        with contextlib.suppress(ChildProcessError):
            while True:
                pid, _ = os.waitpid(-1, os.WNOHANG)
                if not pid:
                    return
                if pid == self.pid:
                    self.pid = 0
