"""The hbcored command: validate the configuration, then run as pulse, the heartbeat process, until shutdown.

There are three ways to start: a cold start, a hot restart that replaces a running hbcored without stopping resources,
and a resume, in which the daemon (pulse's child process) replaces a pulse that has died. No link is opened before the
configuration has been validated.

SIGTERM stops and hands over this node's groups, and exits with status 0. SIGHUP reloads the keys.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import stat
import sys
import time
from pathlib import Path
from typing import NoReturn

from msgspec.structs import replace

from hbcore import __version__, set_process_name
from hbcore.admin.check import members
from hbcore.admin.check.preflight import format_problems, run_preflight
from hbcore.admin.check.secrets import list_director_files
from hbcore.config.load import load_config, parse_draft
from hbcore.config.parsers.ha_cf import list_nodes
from hbcore.config.refusals import select_refusals
from hbcore.host import clock, procfs
from hbcore.host.process import async_writer, instance_lock
from hbcore.host.process.instance_lock import RESUME_ENV_VAR, SUCCESSOR_FD_ENV
from hbcore.host.procfs import is_on_share
from hbcore.host.sd_notify import SystemdNotifier
from hbcore.host.storage import atomic_file, loaded_files, migration_files, node_state
from hbcore.host.storage.config_modes import restrict_files
from hbcore.host.storage.config_versions import (
    StoredVersion,
    VersionStore,
    compute_shared_digest,
    compute_wire_digest,
)
from hbcore.ipc.protocol import PulseLogEvent, read_hello_memfd
from hbcore.links.sockets import LinkError
from hbcore.links.udp import UdpLinks
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Severity
from hbcore.model.config_sync import list_edited_groups
from hbcore.model.keys import Keyring
from hbcore.paths import DEFAULT_RUNTIME_DIR, is_in_image
from hbcore.pulse.hot_restart import receive_handover
from hbcore.pulse.loop import RELOAD_SIGNALS, KeyLoader, PulseLoop, PulseSettings, build_daemon_args
from hbcore.pulse.supervisor import DaemonSupervisor
from hbcore.trusted_paths import open_path

MAX_SOCKET_PATH_BYTES = 107
CLUSTER_MANAGER_NAMES = ("heartbeat", "hbcored")  # process names, as shown by ps
MANAGER_EXIT_TIMEOUT_S = 3.0


class AlreadyRunningError(Exception):
    """Another hbcored holds the instance lock. The argument is its PID."""


def main(argv: list[str] | None = None) -> NoReturn:
    """Run hbcored and exit the process."""
    set_process_name("hbcored")
    options = build_parser().parse_args(argv)
    # These signals would terminate the process until `PulseLoop.run` has installed its handlers.
    signal.pthread_sigmask(signal.SIG_BLOCK, RELOAD_SIGNALS)
    async_writer.install_async_stderr(lambda count: format_message("log-lines-dropped", count=count))
    async_writer.exit_now(_run(options))


def _run(options: argparse.Namespace) -> int:
    try:
        _chdir_to_root(options)
        os.environ["HBCORE_STATE"] = str(options.state)  # the helper processes read the state file
        if SUCCESSOR_FD_ENV in os.environ:
            return _run_successor(options)
        if RESUME_ENV_VAR not in os.environ and migration_files.is_retired(options.state):
            print(format_message("hbcored-retired", path=options.state / migration_files.RETIRED_FILE), file=sys.stderr)
            return os.EX_CONFIG  # the unit does not restart after this status
        settings = _prepare_resume(options) if RESUME_ENV_VAR in os.environ else _prepare_cold_start(options)
        if settings is None:
            return 1
        return PulseLoop(settings, _make_key_loader(settings)).run()
    except AlreadyRunningError as running:
        return _report_running_instance(running.args[0], options.runtime)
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


def _chdir_to_root(options: argparse.Namespace) -> None:
    """Change to the root directory, as daemon(7) recommends, after making relative paths absolute.

    Anything that searches the current directory, or has "." in its search path, then finds only files that root
    controls.
    """
    for name in ("config", "state", "runtime"):
        setattr(options, name, getattr(options, name).absolute())
    if python_path := os.environ.get("PYTHONPATH"):  # child processes inherit it
        os.environ["PYTHONPATH"] = os.pathsep.join(
            os.path.abspath(part) for part in python_path.split(os.pathsep) if part
        )
    os.chdir("/")


def _load_settings(options: argparse.Namespace, *, joining: bool) -> PulseSettings | None:
    """Load and validate the committed configuration, and return the settings for pulse, the heartbeat process.

    Problems are printed to stderr, and the result is None if the configuration is invalid. The incarnation number in
    the result is still 0. See `run_preflight` for `joining`.
    """
    node = (options.node or os.uname().nodename).lower()
    store = VersionStore(options.config)
    version = _read_committed(store)
    damaged = store.find_damaged_number() if version is not None else 0
    if damaged and not joining:
        # The running groups would be restarted with the previous version.
        print(format_message("hbcored-version-damaged", path=store.get_path(damaged)), file=sys.stderr)
        return None
    if damaged:
        print(format_message("version-set-aside", path=store.get_path(damaged)), file=sys.stderr)
    committed = members.select_committed(store, version) if version is not None and version.is_stored else {}
    checked = run_preflight(options.config, node, joining=joining, committed=committed)
    if version and (note := members.explain_ignored_edits(store, version, committed, is_valid=bool(checked.config))):
        print(note, file=sys.stderr)
        edit_errors = [p for p in load_config(options.config, node).problems if p.severity is Severity.ERROR]
        for line in format_problems([p for p in edit_errors if p not in checked.problems], f"{options.config}/"):
            print(line, file=sys.stderr)
    for line in format_problems(checked.problems, f"{options.config}/"):
        print(line, file=sys.stderr, flush=True)
    if checked.config is None or checked.keys is None:
        message = format_message("hbcored-config-invalid", path=str(options.config))
        print(message, file=sys.stderr)
        logfile = checked.draft.logfile if checked.draft is not None else None
        if logfile and not is_on_share(logfile):  # heartbeat users expect errors in this log
            stamp = time.strftime("%Y-%m-%d %H:%M:%S")
            with contextlib.suppress(OSError), open(logfile, "a", opener=open_path) as log:
                log.write(f"{stamp} {node} hbcored[{os.getpid()}]: error: hbcored-config-invalid: {message}\n")
        return None
    version = version or store.read_committed()  # raises the error that the checks have not reported
    try:
        store.initialize(version, time.time())
    except OSError as error:
        print(format_message("hbcored-no-history", path=options.config, error=error.strerror), file=sys.stderr)
        return None
    with contextlib.suppress(OSError):  # a full disk must not prevent the start
        _accept_edited_ha_cf(store, version)
    store.restrict_files()
    restrict_files(list_director_files(checked.config, options.config))
    if refusals := select_refusals(checked.problems):
        _create_runtime_dir(options.runtime)
    loaded_files.write_refusals(options.runtime, refusals)
    return PulseSettings(
        node,
        replace(checked.config, version=version.ref, overrides=version.overrides),
        checked.keys,
        options.config,
        options.state,
        options.runtime,
        0,
        0,
        node_is_explicit=bool(options.node),
        damaged_version=damaged,
    )


def _read_committed(store: VersionStore) -> StoredVersion | None:
    """Return the committed version, or None if none is stored and the files cannot be read."""
    with contextlib.suppress(atomic_file.UnreadableFileError, OSError):
        store.complete_pending()
    try:
        return store.read_committed()
    except OSError:
        return None


def _accept_edited_ha_cf(store: VersionStore, version: StoredVersion) -> None:
    """Keep the edits that are being loaded, so that a later edit of the node list does not revert them."""
    accepted = store.read_accepted_ha_cf()
    loaded = store.read_ha_cf()
    if accepted not in (None, loaded) and list_nodes(loaded) == list_nodes(accepted):
        store.accept_ha_cf(loaded, version)


def _find_edits(options: argparse.Namespace, config: ClusterConfig, *, joining: bool) -> loaded_files.LoadedFiles:
    """Return which edited files are being loaded as a proposal, and which groups must wait for their commit."""
    try:
        files = VersionStore(options.config).read_files()
    except OSError:
        files = {}
    loaded = loaded_files.LoadedFiles()
    if compute_wire_digest(files) != config.version.digest:
        held = list_edited_groups(config.groups, parse_draft(files).groups)
        if not joining:
            held = [name for name in loaded_files.read(options.runtime).held_groups if name in held]
        loaded = loaded_files.LoadedFiles(compute_shared_digest(files), tuple(held))
    return loaded


def _run_successor(options: argparse.Namespace) -> int:
    """Replace the running hbcored without stopping resources (a hot restart), and run until shutdown.

    Returns:
        The exit code, which is 1 if the configuration is invalid or the handover failed.
    """
    # If the daemon inherited the variable, it would act as a successor when it has to replace a dead pulse.
    fd = int(os.environ.pop(SUCCESSOR_FD_ENV))
    os.set_inheritable(fd, False)
    settings = _load_settings(options, joining=False)
    if settings is None:
        return 1
    edits = _find_edits(options, settings.config, joining=False)
    supervisor = DaemonSupervisor(build_daemon_args(settings))
    supervisor.start(clock.now_ns(), preload=True)
    predecessor = (
        receive_handover(fd, settings.config, settings.keys, settings.node, options.runtime)
        if supervisor.wait_until_loaded()
        else None
    )
    if predecessor is None:
        supervisor.kill()
        return 1
    # The record is the operator's consent to commit the edits, so a reload that fails must not leave one behind.
    with contextlib.suppress(OSError):  # the old pulse is gone, and the edits can wait for another reload
        loaded_files.write(options.runtime, edits)
    return PulseLoop(settings, _make_key_loader(settings), predecessor, supervisor).run()


def _prepare_cold_start(options: argparse.Namespace) -> PulseSettings | None:
    """Prepare a normal start: load the configuration, take the instance lock and increase the incarnation.

    The incarnation is the number that identifies this run of hbcored to its peers.

    Returns:
        The settings, or None after printing the reason why hbcored cannot start.

    Raises:
        AlreadyRunningError: Another hbcored holds the lock.
        LinkError: Another cluster manager is using a heartbeat port.
    """
    settings = _load_settings(options, joining=True)
    if settings is None:
        return None
    if len(str(options.runtime / "hbcore.sock")) > MAX_SOCKET_PATH_BYTES:
        print(format_message("socket-path-long", path=str(options.runtime), max=MAX_SOCKET_PATH_BYTES), file=sys.stderr)
        return None
    _create_runtime_dir(options.runtime)
    if holder := instance_lock.acquire(options.runtime):
        raise AlreadyRunningError(holder)
    settings = replace(settings, incarnation=_advance_incarnation(options.state))
    _check_no_other_manager(settings.config)
    loaded_files.write(options.runtime, _find_edits(options, settings.config, joining=True))
    return settings


def _create_runtime_dir(path: Path) -> None:
    """Create the directory, or close it to other users if it was made by hand, as for a permit."""
    path.mkdir(mode=0o750, parents=True, exist_ok=True)
    info = path.stat()
    # Any other directory is the administrator's choice, and may be shared with other programs.
    if path == Path(DEFAULT_RUNTIME_DIR) and info.st_uid == os.geteuid() and info.st_mode & stat.S_IRWXO:
        path.chmod(0o750)


def _check_no_other_manager(config: ClusterConfig) -> None:
    """Raise LinkError if another cluster manager is using a heartbeat port.

    It may be running the same resources. It gets `MANAGER_EXIT_TIMEOUT_S` to exit, in case it is shutting down. A port
    that any other program holds does not prevent startup: `hbcore.links.udp` retries it in the background. The
    container image cannot see the host's processes, so it must assume the worst of any such program.
    """
    deadline = time.monotonic() + MANAGER_EXIT_TIMEOUT_S
    while True:
        links = UdpLinks([link for link in config.links if link.is_network], config.timing, clock)
        links.open()
        busy = [health.details for health in links.stats.values() if health.error_code == "link-port-busy"]
        links.close()
        programs = procfs.find_udp_port_owners(procfs.ROOT, {int(details["port"]) for details in busy}) if busy else ()
        is_unknown = bool(busy) and is_in_image()
        if not (is_unknown or any(name.startswith(CLUSTER_MANAGER_NAMES) for _, name in programs)):
            return
        if time.monotonic() > deadline:
            raise LinkError("image-port-busy" if is_unknown else "link-port-busy", **busy[0])
        time.sleep(0.1)


def _report_running_instance(pid: int, runtime: Path) -> int:
    """Report that hbcored is already running, and return 0 if systemd was notified of its PID, otherwise 1.

    When pulse, the heartbeat process, dies and its child daemon starts a replacement, systemd loses track of the main
    process and starts hbcored again. The notification makes it supervise the existing process.
    """
    print(format_message("hbcored-already-running", pid=pid, path=runtime), file=sys.stderr, flush=True)
    return 0 if pid > 0 and SystemdNotifier().notify_main_pid(pid) else 1


def _advance_incarnation(state_dir: Path) -> int:
    """Increase and return the incarnation, the persistent number that identifies this run of hbcored to its peers.

    Damaged state files are reported on stderr at once, and passed on so that the daemon process keeps reporting them.
    """
    now = int(time.time())
    _, bad_state = node_state.load(state_dir, now)
    incarnation, bad_incarnation = node_state.advance_incarnation(state_dir, now)
    damaged = [file for file in (bad_state, bad_incarnation) if file is not None]
    for file in damaged:
        print(format_message(file.code, **dict(file.args)), file=sys.stderr, flush=True)
    if damaged:
        async_writer.flush_all()  # the warning must appear even if startup fails later
    node_state.export_quarantined(damaged)
    return incarnation


def _prepare_resume(options: argparse.Namespace) -> PulseSettings:
    """Return the settings with which to replace pulse, the heartbeat process, after it has died.

    They are those of the dead process. Configuration changes on disk are not picked up.
    """
    hello = read_hello_memfd(int(os.environ.pop(RESUME_ENV_VAR)))
    instance_lock.update_pid(options.runtime)
    return PulseSettings(
        hello.node,
        hello.config,
        hello.keys,
        options.config,
        options.state,
        options.runtime,
        hello.incarnation,
        hello.generation + 1,
        damaged_version=hello.damaged_version,
    )


def build_parser() -> argparse.ArgumentParser:
    """Build the argument parser of hbcored, which is also the source of its manual page."""
    parser = argparse.ArgumentParser(prog="hbcored", description=format_message("hbcored-about"))
    directories = (
        ("config", "HBCORE_CONFIG", "/etc/ha.d"),
        ("state", "HBCORE_STATE", "/var/lib/hbcore"),
        ("runtime", "HBCORE_RUNTIME", "/run/hbcore"),
    )
    for name, variable, default in directories:
        value = Path(os.environ.get(variable, default))
        parser.add_argument(
            f"--{name}", type=Path, metavar="DIR", default=value, help=format_message(f"hbcored-{name}")
        )
    parser.add_argument(
        "--node", metavar="NAME", default=os.environ.get("HBCORE_NODE"), help=format_message("hbcored-node")
    )
    parser.add_argument("--version", action="version", version=f"hbcored {__version__}")
    return parser


def _make_key_loader(settings: PulseSettings) -> KeyLoader:
    def reload_keys(running: ClusterConfig) -> tuple[Keyring | None, list[PulseLogEvent]]:
        """Reload authkeys on SIGHUP, and return the keys (None if invalid) and the events to log.

        Changes to the other files are reported but not applied.
        """
        loaded = load_config(settings.config_dir, settings.node)
        errors = [p for p in loaded.problems if p.location.file == "authkeys" and p.severity is Severity.ERROR]
        events = []
        if loaded.keys is None:
            line = format_problems(errors)[0] if errors else "authkeys"
            events.append(PulseLogEvent("authkeys-invalid", (("problem", line),), "error", "config"))
        else:
            signing_key = loaded.keys.signing_key
            events.append(
                PulseLogEvent(
                    "authkeys-reloaded",
                    (("id", str(signing_key.id)), ("method", signing_key.method.value)),
                    "info",
                    "config",
                )
            )
        on_disk = loaded.config
        if on_disk is None or (on_disk.digest(), on_disk.respawn) != (running.digest(), running.respawn):
            events.append(PulseLogEvent("config-files-changed", (), "warning", "config"))
        return loaded.keys, events

    return reload_keys


if __name__ == "__main__":
    main()
