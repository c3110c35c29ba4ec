"""Install what a make target needs: `setup.py LEVEL`, with a level of packages.apt.

This script manages `.venv`, its stamp files, and the system packages in `packages.apt`. It uses only the standard
library. If the setup is already complete, it returns within milliseconds. A failed run leaves neither a stamp nor the
temporary `policy-rc.d` behind.
"""

from __future__ import annotations

import ast
import fcntl
import hashlib
import importlib.util
import os
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import FrameType
from typing import IO, NoReturn

ROOT = Path(__file__).resolve().parent.parent
VENV = ROOT / ".venv"
# Each level includes the earlier ones, except that "clean-systems" needs no servers and builds directly on "test".
LEVELS = ("venv", "demo", "test", "pictures", "bench", "test-system", "clean-systems", "test-all")
LOCK_FILES = dict.fromkeys(LEVELS[:2], "requirements.lock") | dict.fromkeys(LEVELS[2:], "requirements-dev.lock")
BENCH_LOCK_FILE = "requirements-bench.lock"  # the plotting library, which later levels do not need
UV_LOCK_FILE = "scripts/uv-requirements.lock"
PIP = (str(VENV / "bin/python"), "-m", "pip", "--disable-pip-version-check", "--no-input")
# --no-deps: a lock file is complete, and pip would resolve the extras again and find unhashed versions.
PIP_INSTALL = (*PIP, "install", "--progress-bar=off", "--no-deps")
# uv does not read pip's configuration. With any of these settings, pip installs the packages itself.
PIP_ONLY_SETTINGS = frozenset({"no-index", "no-binary", "proxy", "client-cert", "trusted-host"})
BENCH_PACKAGES = ("pcs", "crmsh")  # listed under test-all, so that CI, which sets up test-system, does not install them
SEARCH_PATH = os.pathsep.join([os.environ.get("PATH", os.defpath), "/usr/local/sbin", "/usr/sbin", "/sbin"])
POLICY_PATH = Path("/usr/sbin/policy-rc.d")
POLICY_BACKUP_PATH = POLICY_PATH.with_name("policy-rc.d.before-hbtui")
DENY_POLICY = "#!/bin/sh\n# hbtui's set-up: no service starts while its packages are installed\nexit 101\n"
PROGRESS_INTERVAL_S = 5.0  # how often a long step prints its progress
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# These would point pip or venv at another Python installation.
IGNORED_ENV_VARS = (
    "PYTHONHOME",
    "PYTHONPATH",
    "VIRTUAL_ENV",
    "PIP_USER",
    "PIP_TARGET",
    "PIP_PREFIX",
)
# The services that each package enables. They are disabled again so that they do not start at the next boot.
PACKAGE_SERVICES = {
    "keepalived": ("keepalived",),
    "lighttpd": ("lighttpd",),
    "openssh-server": ("ssh",),
    "apache2": ("apache2", "apache-htcacheclean"),
    "mariadb-server": ("mariadb",),
    "pacemaker": ("pacemaker", "corosync"),
    "pcs": ("pcsd", "pcsd-ruby"),
    "postgresql": ("postgresql",),
    "patroni": ("patroni",),
    "etcd-server": ("etcd",),
    "slapd": ("slapd",),
}
# These units could take over the host's network, also through D-Bus, so they are masked before they are installed.
MASKED_UNITS = {"network-manager": ("NetworkManager.service", "NetworkManager-wait-online.service")}
UNIT_DIR = Path("/etc/systemd/system")


@dataclass(frozen=True)
class AptPackage:
    """One line of packages.apt."""

    name: str
    program: str
    level: str
    purpose: str

    def is_installed(self) -> bool:
        if self.program == "ensurepip":  # Debian packages it separately; venv needs it to install pip
            return all(importlib.util.find_spec(module) for module in ("venv", "ensurepip"))
        return all(
            any(
                os.path.exists(name) if name.startswith("/") else shutil.which(name, path=SEARCH_PATH)
                for name in choices
            )
            for choices in (required.split("|") for required in self.program.split(","))
        )


@dataclass(frozen=True)
class StepResult:
    """The outcome of a command, with its lines of output."""

    succeeded: bool
    output: list[str]


def fail(message: str) -> NoReturn:
    sys.exit(f"hbtui set-up: {message}")


def list_packages(level: str) -> list[AptPackage]:
    """Return the packages in packages.apt that `level` needs, in order. Raises ValueError for a malformed line."""
    base = "test" if level == "clean-systems" else level
    packages = []
    for line in (ROOT / "packages.apt").read_text().splitlines():
        if line and not line.startswith("#"):
            name, program, min_level, purpose = line.split(maxsplit=3)
            is_extra = level == "bench" and name in BENCH_PACKAGES
            if is_extra or min_level == level or LEVELS.index(min_level) <= LEVELS.index(base):
                packages.append(AptPackage(name, program, min_level, purpose))
    return packages


def ensure_apt_packages(level: str) -> None:
    """Install the missing system packages if running as root on a system with apt-get.

    Otherwise list them and exit with an error, unless the user is not root and only tests need them.
    """
    missing = [p for p in list_packages(level) if not p.is_installed()]
    if not missing:
        return
    names = [p.name for p in missing]
    command_line = f"apt-get install --no-install-recommends {' '.join(names)}"
    if os.geteuid() == 0 and shutil.which("apt-get", path=SEARCH_PATH):
        install_apt_packages(names, command_line)
        importlib.invalidate_caches()
        still_missing = [f"{p.name} ({p.program})" for p in list_packages(level) if not p.is_installed()]
        if still_missing:
            fail(f"installed, yet not found: {', '.join(still_missing)}")
        return
    for package in missing:
        print(f"hbtui set-up: missing {package.name} (program {package.program}): {package.purpose}", file=sys.stderr)
    required = [p for p in missing if p.level in LEVELS[:2]]
    if required or os.geteuid() == 0:
        fail(f"{', '.join(names)} missing; as root: {command_line}")
    print(f"hbtui set-up: going on; tests that need them will not be run. As root: {command_line}", file=sys.stderr)


def install_apt_packages(names: list[str], command_line: str) -> None:
    print(f"hbtui set-up: {command_line}", flush=True)
    env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C.UTF-8"}
    apt = ["apt-get", "-q", "-y", "-o", "DPkg::Lock::Timeout=120", "-o", "Dpkg::Use-Pty=0"]
    run_step([*apt, "update"], env, "apt-get has no package lists")
    apt_install = [*apt, "install", "--no-install-recommends", *names]
    run_step([*apt_install, "--download-only"], env, f"as root: {command_line}")
    with inhibit_service_start(), block_stop_signals():
        mask_units(names)
        run_step([*apt_install, "--no-download"], env, f"as root: {command_line}")
        for unit in (u for name in names for u in PACKAGE_SERVICES.get(name, ())):
            run_step(["update-rc.d", unit, "disable"], env, f"{unit} would start at the next boot")


def mask_units(packages: list[str]) -> None:
    """Mask the packages' `MASKED_UNITS` like systemctl, which may not be installed yet."""
    for path in (UNIT_DIR / unit for name in packages for unit in MASKED_UNITS.get(name, ())):
        if not os.path.lexists(path):
            print(f"hbtui set-up: masking {path.name}", flush=True)
            UNIT_DIR.mkdir(parents=True, exist_ok=True)
            path.symlink_to(os.devnull)


@contextmanager
def block_stop_signals() -> Iterator[None]:
    """Defer stop signals while dpkg runs.

    An interruption could leave a package half installed, or leave dpkg running without the temporary policy-rc.d.
    """
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)


@contextmanager
def lock_directory(directory: Path) -> Iterator[None]:
    """Hold an exclusive lock on the directory itself, which serializes setups without leaving a lock file."""
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX)
        yield
    finally:
        os.close(fd)


@contextmanager
def inhibit_service_start() -> Iterator[None]:
    """Keep packages from starting services, with a temporary policy-rc.d that exits 101.

    The administrator's own policy-rc.d is restored afterward.
    """
    with lock_directory(POLICY_PATH.parent):
        restore_policy()  # clean up after a run that was killed
        if POLICY_PATH.exists() or POLICY_PATH.is_symlink():
            POLICY_PATH.rename(POLICY_BACKUP_PATH)
        try:
            POLICY_PATH.write_text(DENY_POLICY)
            POLICY_PATH.chmod(0o755)
            yield
        finally:
            restore_policy()


def restore_policy() -> None:
    if POLICY_PATH.exists() and POLICY_PATH.read_text(errors="replace") == DENY_POLICY:
        POLICY_PATH.unlink()
    if POLICY_BACKUP_PATH.exists() or POLICY_BACKUP_PATH.is_symlink():
        POLICY_BACKUP_PATH.rename(POLICY_PATH)


def compute_stamp(lock: str) -> str:
    """Return a digest of everything a setup depends on: the lock file, pyproject.toml, the path and the interpreter."""
    digest = hashlib.sha256(str(ROOT).encode())
    for file in (ROOT / lock, ROOT / "pyproject.toml", VENV / "pyvenv.cfg"):
        digest.update(file.read_bytes() if file.exists() else b"-")
    return digest.hexdigest()


def is_up_to_date(lock: str) -> bool:
    stamp_file = VENV / f".{lock}.done"
    return (
        os.access(VENV / "bin/python", os.X_OK)
        and stamp_file.exists()
        and stamp_file.read_text() == compute_stamp(lock)
    )


def ensure_python_packages(lock: str) -> None:
    """Install the hash-pinned packages of `lock` into .venv, and this tree in editable mode.

    A package index is needed only if .venv is not up to date.
    """
    if is_up_to_date(lock):
        return
    if not os.access(ROOT, os.W_OK):
        fail(f"cannot write {ROOT}; .venv belongs there")
    if VENV.is_symlink():  # clearing it would destroy another tree's environment
        fail(f"{VENV} is a link to {os.readlink(VENV)}, and a set-up belongs to one tree: rm {VENV}")
    with lock_directory(ROOT):  # of two concurrent runs, the second finds the work done
        if is_up_to_date(lock):
            return
        env = {k: v for k, v in os.environ.items() if k not in IGNORED_ENV_VARS}
        if not is_venv_usable():
            print(f"hbtui set-up: .venv with Python {sys.version.split()[0]}", flush=True)
            # Resolve links such as pyenv's, because unprivileged processes may be unable to read their directory.
            python = os.path.realpath(sys.executable)
            run_step([python, "-m", "venv", "--clear", str(VENV)], env, "no virtual environment can be made")
        print(f"hbtui set-up: packages of {lock} (once)", flush=True)
        if not install_with_uv(lock, env):
            install_with_pip(lock, env)
        for lock_file in {lock, LOCK_FILES["venv"]}:  # the development lock includes the runtime lock's pins
            (VENV / f".{lock_file}.done").write_text(compute_stamp(lock_file))


def install_with_pip(lock: str, env: dict[str, str]) -> None:
    pinned = [*PIP_INSTALL, "--require-hashes", "-r", str(ROOT / lock)]
    run_step(pinned, env, "the first set-up needs a package index (PyPI)")
    run_step([*PIP_INSTALL, "--no-build-isolation", "-e", str(ROOT)], env, "this tree itself does not install")
    run_step([*PIP, "check"], env, f"{lock} lacks what its packages need: make lock")


def install_with_uv(lock: str, env: dict[str, str]) -> bool:
    """Do the work of `install_with_pip` faster, with a temporary copy of uv. Return False if pip must do it."""
    config = subprocess.run([*PIP, "config", "list"], env=env, capture_output=True, text=True, check=False)
    uv_env = build_uv_environment(env, config.stdout.splitlines())
    if config.returncode or uv_env is None:
        return False
    with tempfile.TemporaryDirectory(dir=VENV) as directory:  # /tmp may be mounted noexec
        uv_env["TMPDIR"] = directory  # uv leaves world-writable lock files there
        fetch_uv = [*PIP_INSTALL, "--only-binary=:all:", f"--target={directory}"]
        uv = [f"{directory}/bin/uv", "--no-config", f"--cache-dir={directory}/cache", "pip"]
        commands = (
            [*fetch_uv, "--require-hashes", "-r", str(ROOT / UV_LOCK_FILE)],
            [*uv, "install", "--no-deps", "--compile-bytecode", "--require-hashes", "-r", str(ROOT / lock)],
            [*uv, "install", "--no-deps", "--no-build-isolation", "-e", str(ROOT)],
            [*uv, "check"],
        )
        if all(try_step(command, uv_env).succeeded for command in commands):
            (VENV / ".lock").unlink(missing_ok=True)
            return True
    print("hbtui set-up: uv is unavailable or has failed; using pip", flush=True)
    return False


def build_uv_environment(env: dict[str, str], pip_config: list[str]) -> dict[str, str] | None:
    """Return an environment that gives uv the index and certificates of pip, or None if uv must not be used.

    `pip_config` is the output of `pip config list`. Extra indexes are left to pip, which runs if uv misses a package.
    """
    settings: dict[str, str] = {}
    for section in ("global.", "install.", ":env:."):  # in ascending precedence
        for line in pip_config:
            if line.startswith(section):
                name, _, value = line.removeprefix(section).partition("=")
                settings[name] = ast.literal_eval(value)
    if PIP_ONLY_SETTINGS & settings.keys():
        return None
    uv_env = {name: value for name, value in env.items() if not name.startswith("UV_")}
    uv_env["VIRTUAL_ENV"] = str(VENV)
    if index := settings.get("index-url"):
        uv_env["UV_DEFAULT_INDEX"] = index  # not an argument, because it may contain a password
    if certificates := settings.get("cert") or env.get("REQUESTS_CA_BUNDLE") or ssl.get_default_verify_paths().cafile:
        uv_env["SSL_CERT_FILE"] = certificates
    return uv_env


def is_venv_usable() -> bool:
    """True if .venv's interpreter works, is recent enough and was set up here. A moved tree keeps its old paths."""
    code = "import pip, sys; print(sys.version_info >= (3, 11), sys.prefix)"
    try:
        result = subprocess.run([VENV / "bin/python", "-I", "-c", code], capture_output=True, text=True, check=False)
    except OSError:
        return False
    activate = VENV / "bin/activate"
    return result.stdout.strip() == f"True {VENV}" and activate.exists() and str(VENV) in activate.read_text()


def run_step(command: list[str], env: dict[str, str], failure_hint: str) -> None:
    """Run a command. If it fails, print its last 30 lines and exit."""
    result = try_step(command, env)
    if not result.succeeded:
        print("\n".join(result.output[-30:]), file=sys.stderr)
        fail(f"{' '.join(command[:6])} ... failed (see above); {failure_hint}")


def try_step(command: list[str], env: dict[str, str]) -> StepResult:
    """Run a command, printing its latest output line periodically."""
    started = time.monotonic()
    with tempfile.TemporaryFile() as out:
        try:
            process = subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.STDOUT)
        except OSError as error:
            return StepResult(False, [f"{command[0]}: {error.strerror}"])
        try:
            while (exit_code := wait_for_exit(process)) is None:
                newest = read_output(out)[-1:] or [" ".join(command[:6])]
                print(f"hbtui set-up: {time.monotonic() - started:3.0f} s: {newest[0][:90]}", flush=True)
        except BaseException:
            process.kill()
            process.wait()
            raise
        return StepResult(exit_code == 0, read_output(out))


def wait_for_exit(process: subprocess.Popen[bytes]) -> int | None:
    """Return the exit code, or None if the process is still running after PROGRESS_INTERVAL_S."""
    try:
        return process.wait(PROGRESS_INTERVAL_S)
    except subprocess.TimeoutExpired:
        return None


def read_output(out: IO[bytes]) -> list[str]:
    """Return the non-empty output lines so far, without pip's warnings, which concern the host's package indexes."""
    text = os.pread(out.fileno(), 1 << 20, max(0, os.fstat(out.fileno()).st_size - (1 << 20))).decode(errors="replace")
    return [line for line in text.splitlines() if line.strip() and not line.startswith("WARNING: ")]


def exit_on_signal(signum: int, _frame: FrameType | None) -> NoReturn:
    raise SystemExit(128 + signum)  # unwind, so that inhibit_service_start() restores the policy


def main(arguments: list[str]) -> None:
    if len(arguments) != 1 or arguments[0] not in LEVELS:
        fail(f"usage: setup {'|'.join(LEVELS)}")
    for signum in STOP_SIGNALS:
        signal.signal(signum, exit_on_signal)
    os.chdir(ROOT)  # `python -m` imports from the working directory, which another user may be able to write
    ensure_apt_packages(arguments[0])
    ensure_python_packages(LOCK_FILES[arguments[0]])
    if arguments[0] == "bench":
        ensure_python_packages(BENCH_LOCK_FILE)


if __name__ == "__main__":
    main(sys.argv[1:])
