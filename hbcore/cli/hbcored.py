"""hbcored: examines the configuration, then is pulse until it is told to leave.

Owns the command line, and what is read before anything is opened. Invariant: no link is opened before the configuration
was found right; SIGTERM releases and hands over, exit 0; SIGHUP reads authkeys again. Must not know beats.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from msgspec.structs import replace

from hbcore import __version__, set_process_name
from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.config.load import load_config
from hbcore.host import clock, procfs
from hbcore.host.process import async_writer, instance_lock
from hbcore.host.sd_notify import SystemdNotifier
from hbcore.host.storage import atomic_file, node_state
from hbcore.host.storage.config_versions import VersionStore
from hbcore.ipc.protocol import PulseLogEvent, read_hello_memfd
from hbcore.links.sockets import LinkError
from hbcore.links.udp import UdpLinks
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Severity
from hbcore.model.keys import Keyring
from hbcore.pulse.hot_restart import SUCCESSOR_FD_ENV, receive_handover
from hbcore.pulse.loop import HOT_RESTART_SIGNALS, PulseLoop, PulseSettings, build_daemon_args
from hbcore.pulse.supervisor import DaemonSupervisor

MAX_SOCKET_PATH = 107
RIVALS = ("heartbeat", "hbcored")  # names of processes, as ps shows them
RIVAL_S = 3.0
RESUME = "HBCORE_RESUME"  # a descriptor: hbcore.ipc.protocol.leave_behind, by a daemon that turns into the next pulse


class Running(Exception):
    """Another process is hbcored here: its number."""


def main(argv: list[str] | None = None) -> NoReturn:
    set_process_name("hbcored")
    options = build().parse_args(argv)
    signal.pthread_sigmask(
        signal.SIG_BLOCK, HOT_RESTART_SIGNALS
    )  # Pulse.run takes them; until then they would end this process
    async_writer.install_async_stderr(lambda count: format_message("lines-lost", count=count))
    async_writer.exit_now(_run(options))


def _run(options: argparse.Namespace) -> int:
    try:
        _go_home(options)
        if SUCCESSOR_FD_ENV in os.environ:
            return _successor(options)
        start = _resumed(options) if RESUME in os.environ else _fresh(options)
        if start is None:
            return 1
        return PulseLoop(start, _rereader(start)).run()
    except Running as running:
        return _elsewhere(running.args[0], options.runtime)
    except LinkError as error:
        print(format_message(error.code, **error.details), file=sys.stderr)
    except atomic_file.StateFileError as error:
        print(format_message(error.code, **error.details), file=sys.stderr)
    except OSError as error:
        print(
            format_message("hbcored-os-error", error=error.strerror or str(error), path=error.filename or "-"),
            file=sys.stderr,
        )
    return 1


def _go_home(options: argparse.Namespace) -> None:
    """To /, as daemon(7) has it: whatever looks in the current folder, or has a "." in its path, finds root's files
    there. Relative places were meant from where we were.
    """
    for place in ("config", "state", "runtime"):
        setattr(options, place, getattr(options, place).absolute())
    if own := os.environ.get("PYTHONPATH"):  # our children need it, too
        os.environ["PYTHONPATH"] = os.pathsep.join(os.path.abspath(part) for part in own.split(os.pathsep) if part)
    os.chdir("/")


def _read(options: argparse.Namespace) -> PulseSettings | None:
    """From the files, without a life yet; None (and sentences on stderr) where they are wrong."""
    node = (options.node or os.uname().nodename).lower()
    with contextlib.suppress(atomic_file.StateFileError, OSError):  # else the files count as they are
        VersionStore(options.config).complete_pending()
    found = run_preflight(options.config, node)
    for line in format_problems(found.problems, f"{options.config}/"):
        print(line, file=sys.stderr, flush=True)
    if found.config is None or found.keys is None:
        refused = format_message("hbcored-refuses", path=str(options.config))
        print(refused, file=sys.stderr)
        if found.draft is not None and found.draft.logfile:  # where heartbeat's users look
            stamp = time.strftime("%Y-%m-%d %H:%M:%S")
            with contextlib.suppress(OSError), open(found.draft.logfile, "a") as log:
                log.write(f"{stamp} {node} hbcored[{os.getpid()}]: error: hbcored-refuses: {refused}\n")
        return None
    return PulseSettings(
        node, found.config, found.keys, options.config, options.state, options.runtime, 0, 0, node_is_explicit=bool(options.node),
    )  # fmt: skip


def _successor(options: argparse.Namespace) -> int:
    """In the place of a pulse that runs, and waits for us only."""
    fd = int(
        os.environ.pop(SUCCESSOR_FD_ENV)
    )  # else our daemon would call itself a successor when it has to become pulse
    os.set_inheritable(fd, False)
    start = _read(options)
    if start is None:
        return 1
    child = DaemonSupervisor(build_daemon_args(start))
    child.start(clock.now_ns())
    former = receive_handover(fd, start.config, start.node, options.runtime) if child.wait_until_loaded() else None
    if former is None:
        child.kill()
        return 1
    return PulseLoop(start, _rereader(start), former, child).run()


def _fresh(options: argparse.Namespace) -> PulseSettings | None:
    """From the files; None (and sentences on stderr) where they are wrong."""
    start = _read(options)
    if start is None:
        return None
    if len(str(options.runtime / "hbcore.sock")) > MAX_SOCKET_PATH:
        print(format_message("socket-path-long", path=str(options.runtime), most=MAX_SOCKET_PATH), file=sys.stderr)
        return None
    options.runtime.mkdir(mode=0o750, parents=True, exist_ok=True)
    if holder := instance_lock.acquire(options.runtime):
        raise Running(holder)
    start = replace(start, incarnation=_remembered(options.state))
    _be_alone(start.config)
    return start


def _be_alone(config: ClusterConfig) -> None:
    """A port that any program has is waited for while all else runs (links.udp). Another cluster manager is no such
    program: it may serve what we would. One that is about to end gets RIVAL_S. Raises LinkError.
    """
    end_s = time.monotonic() + RIVAL_S
    while True:
        links = UdpLinks([link for link in config.links if link.is_network], config.timing, clock)
        links.open()
        busy = [health.details for health in links.stats.values() if health.error_code == "link-port-busy"]
        links.close()
        programs = procfs.find_udp_port_owners(procfs.ROOT, {int(details["port"]) for details in busy}) if busy else ()
        if not any(name.startswith(RIVALS) for _, name in programs):
            return
        if time.monotonic() > end_s:
            raise LinkError("link-port-busy", **busy[0])
        time.sleep(0.1)


def _elsewhere(pid: int, runtime: Path) -> int:
    """A service manager that lost sight of us (pulse died, and its daemon took its place) is shown whom to watch."""
    print(format_message("hbcored-runs", pid=pid, path=runtime), file=sys.stderr, flush=True)
    return 0 if pid > 0 and SystemdNotifier().notify_main_pid(pid) else 1


def _remembered(folder: Path) -> int:
    """The incarnation of this life. What is damaged is told here at once, and by the daemons as long as they live."""
    now = int(time.time())
    _, stored_lost = node_state.load(folder, now)
    incarnation, incarnation_lost = node_state.advance_incarnation(folder, now)
    lost = [kept for kept in (stored_lost, incarnation_lost) if kept is not None]
    for kept in lost:
        print(format_message(kept.code, **dict(kept.args)), file=sys.stderr, flush=True)
    if lost:
        async_writer.flush_all()  # whatever comes next, it is said
    node_state.export_quarantined(lost)
    return incarnation


def _resumed(options: argparse.Namespace) -> PulseSettings:
    """From what the former pulse ran with: what lies on disk now is taken at a real start only."""
    hello = read_hello_memfd(int(os.environ.pop(RESUME)))
    instance_lock.update_pid(options.runtime)
    return PulseSettings(
        hello.node, hello.config, hello.keys, options.config, options.state, options.runtime,
        hello.incarnation, hello.generation + 1,
    )  # fmt: skip


def build() -> argparse.ArgumentParser:
    """The command line; also for the manual."""
    parser = argparse.ArgumentParser(prog="hbcored", description=format_message("hbcored-about"))
    places = (
        ("config", "HBCORE_CONFIG", "/etc/ha.d"),
        ("state", "HBCORE_STATE", "/var/lib/hbcore"),
        ("runtime", "HBCORE_RUNTIME", "/run/hbcore"),
    )
    for name, variable, default in places:
        value = Path(os.environ.get(variable, default))
        parser.add_argument(
            f"--{name}", type=Path, metavar="DIR", default=value, help=format_message(f"hbcored-{name}")
        )
    parser.add_argument(
        "--node", metavar="NAME", default=os.environ.get("HBCORE_NODE"), help=format_message("hbcored-node")
    )
    parser.add_argument("--version", action="version", version=f"hbcored {__version__}")
    return parser


def _rereader(start: PulseSettings) -> Callable[[], tuple[Keyring | None, list[PulseLogEvent]]]:
    def reread() -> tuple[Keyring | None, list[PulseLogEvent]]:
        """SIGHUP: new keys where authkeys is right; other files are compared, not taken."""
        loaded = load_config(start.config_dir, start.node)
        wrong = [p for p in loaded.problems if p.location.file == "authkeys" and p.severity is Severity.ERROR]
        notes = []
        if loaded.keys is None:
            line = format_problems(wrong)[0] if wrong else "authkeys"
            notes.append(PulseLogEvent("keys-kept", (("problem", line),), "error", "config"))
        else:
            sign = loaded.keys.signing_key
            notes.append(
                PulseLogEvent("keys-taken", (("id", str(sign.id)), ("method", sign.method.value)), "info", "config")
            )
        was, now = start.config, loaded.config
        if now is None or (now.digest(), now.respawn) != (was.digest(), was.respawn):
            notes.append(PulseLogEvent("files-changed", (), "warning", "config"))
        return loaded.keys, notes

    return reread


if __name__ == "__main__":
    main()
