"""Install the demo's stand-in services, agents and disks on a node, and hide those of the host.

The stand-ins have the names and main parameters of the real ones, so that the TUI's searches and forms behave as in
production, on any host and for any user. Services are real processes that listen on their usual ports. A disk is a
directory that all nodes share, and mounting it is a bind mount.

The host's block devices and watchdog are not in the node's /dev, so no configuration change in the demo can use them.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable
from pathlib import Path

from msgspec import Struct

from hbcore.lab.machines import syscalls
from hbcore.lab.machines.rootfs import STORAGE_DIR

HOST_ROOT = Path("/.host")
SBIN_DIR = Path("/usr/sbin")
OCF_DIR = Path("/usr/lib/ocf/resource.d/heartbeat")
UNIT_DIRS = ("/lib/systemd/system", "/usr/local/lib/systemd/system")  # the nodes do not run systemd
DEVICES = ("fd", "full", "null", "ptmx", "pts", "random", "shm", "stderr", "stdin", "stdout", "tty", "urandom", "zero")
DISK_LABELS = {"/dev/sda1": "db", "/dev/sdb1": "data", "/dev/sdc1": "spare"}
DISK_BYTES = 20 << 30
BOOT_SERVICE = "haproxy"  # runs on every node, outside the cluster's control
BOOT_COMMAND = ("sh", "-c", f'/etc/init.d/{BOOT_SERVICE} start; exec "$@"', "boot")  # followed by hbcored's command


class StandInService(Struct, frozen=True):
    """An init script, and the space-separated ADDRESS:PORT endpoints on which its server listens."""

    name: str
    summary: str
    endpoints: str


class StandInParameter(Struct, frozen=True):
    """A parameter of an OCF agent. It is required if it has no default."""

    name: str
    summary: str
    default: str | None = None
    kind: str = "string"


class StandInAgent(Struct, frozen=True):
    """An OCF agent. `functions` is shell code that defines `start`, `stop` and `running`, and may define `validate`."""

    name: str
    summary: str
    parameters: tuple[StandInParameter, ...]
    functions: str


SERVER_FUNCTIONS = """\
running() { read -r pid 2>/dev/null <"$pidfile" && kill -0 "$pid" 2>/dev/null; }
start() { running || "/usr/sbin/$server" "$pidfile" $endpoints; }
stop() {
    while running; do kill -KILL "$pid"; sleep 0.01; done  # a hung server ignores other signals
    rm -f "$pidfile"
    echo "$server stopped"
}
"""
INIT_SCRIPT = """\
#!/bin/sh
### BEGIN INIT INFO
# Provides:          {name}
# Short-Description: {summary}
# Description:       {summary}. In the demo, a stand-in that listens on {endpoints}.
### END INIT INFO
server={name} pidfile=/run/{name}.pid endpoints="{endpoints}"
{functions}
case $1 in
start | stop) "$1" ;;
restart | force-reload) stop && start ;;
status) running && echo "$server is running" || {{ echo "$server is stopped"; exit 3; }} ;;
*) exit 2 ;;
esac
"""
OCF_SCRIPT = """\
#!/bin/sh
{defaults}
fail() {{ echo "ocf-exit-reason:$1" >&2; exit 6; }}
validate() {{ :; }}
{functions}
case $1 in
meta-data) cat <<'END'
<?xml version="1.0"?>
<resource-agent name="{name}" version="1.0">
<version>1.0</version>
<longdesc lang="en">{summary}. In the demo, a stand-in for the agent of the resource-agents package.</longdesc>
<shortdesc lang="en">{summary}</shortdesc>
<parameters>
{parameters}
</parameters>
<actions>
<action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/>
<action name="validate-all" timeout="5s"/><action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
END
;;
start) validate && start ;;
stop) stop ;;
monitor) running || exit 7 ;;
validate-all) validate ;;
*) exit 3 ;;
esac
"""
OCF_PARAMETER = """\
<parameter name="{name}" required="{required:d}">
<longdesc lang="en">{summary}</longdesc><shortdesc lang="en">{summary}</shortdesc>
<content type="{kind}"{default}/>
</parameter>"""
FILESYSTEM_FUNCTIONS = f"""\
disk={STORAGE_DIR}/$(echo "$OCF_RESKEY_device" | tr / _) directory=${{OCF_RESKEY_directory%/}}
validate() {{
    case $OCF_RESKEY_device in
    {" | ".join(DISK_LABELS)} | *:/*) ;;
    *) fail "$OCF_RESKEY_device does not exist. The demo's disks are {", ".join(DISK_LABELS)}" ;;
    esac
    case $(realpath -m "$directory/") in
    /srv/* | /mnt | /mnt/* | /var/*) ;;
    *) fail "In the demo, the mount point must be under /srv, /mnt or /var" ;;
    esac
}}
running() {{ [ "$directory" -ef "$disk" ]; }}
start() {{
    running && return
    mkdir -p "$disk" "$directory" && mount -n --bind "$disk" "$directory" &&
        echo "Mounted $OCF_RESKEY_device on $directory"
}}
stop() {{ ! running || {{ umount -n "$directory" && echo "Unmounted $directory"; }}; }}
"""
DUMMY_FUNCTIONS = """\
state="$HA_RSCTMP/Dummy-$OCF_RESOURCE_INSTANCE.state"
running() { [ -e "$state" ]; }
start() { : >"$state"; }
stop() { rm -f "$state"; }
"""


def _server_agent(name: str, summary: str, port: int, *parameters: StandInParameter, key: str = "port") -> StandInAgent:
    """Return an agent that runs a server, with a parameter named `key` for its port."""
    variables = f'server={name} pidfile="/run/{name}-$OCF_RESOURCE_INSTANCE.pid" endpoints=0.0.0.0:$OCF_RESKEY_{key}\n'
    validate = f'validate() {{ [ "$OCF_RESKEY_{key}" -gt 0 ] 2>/dev/null || fail "{key} must be a port number"; }}\n'
    port_parameter = StandInParameter(key, "TCP port to listen on", str(port), "integer")
    return StandInAgent(name, summary, (*parameters, port_parameter), variables + validate + SERVER_FUNCTIONS)


SERVICES = (
    StandInService("apache2", "Apache web server", "192.168.100.100:80 0.0.0.0:8080"),
    StandInService("haproxy", "HAProxy load balancer", "192.168.100.120:80 0.0.0.0:8404"),
    StandInService("lighttpd", "Lighttpd web server", "0.0.0.0:80"),
    StandInService("memcached", "Memcached memory cache", "0.0.0.0:11211"),
    StandInService("nginx", "nginx web server and reverse proxy", "0.0.0.0:80"),
    StandInService("postfix", "Postfix mail server", "0.0.0.0:25"),
    StandInService("redis-server", "Redis key-value store", "0.0.0.0:6379"),
)
AGENTS = (
    StandInAgent("Dummy", "Example resource that does nothing", (), DUMMY_FUNCTIONS),
    StandInAgent(
        "Filesystem",
        "File system on a shared disk or NFS export",
        (
            StandInParameter("device", "Block device, such as /dev/sdb1, or SERVER:/PATH"),
            StandInParameter("directory", "Mount point, such as /srv/data"),
            StandInParameter("fstype", "File system type", "ext4"),
            StandInParameter("options", "Options for mount -o", ""),
        ),
        FILESYSTEM_FUNCTIONS,
    ),
    _server_agent(
        "mysql",
        "MariaDB or MySQL database server",
        3306,
        StandInParameter("datadir", "Data directory", "/var/lib/mysql"),
        StandInParameter("config", "Configuration file", "/etc/mysql/my.cnf"),
        StandInParameter("log", "Log file", "/var/log/mysql.log"),
        StandInParameter("test_user", "User for the monitor query", "root"),
        StandInParameter("test_passwd", "Password for the monitor query", ""),
    ),
    _server_agent(
        "pgsql",
        "PostgreSQL database server",
        5432,
        StandInParameter("pgdata", "Data directory", "/var/lib/pgsql/data"),
        StandInParameter("start_opt", "Options for the server", ""),
        StandInParameter("monitor_user", "User for the monitor query", ""),
        StandInParameter("monitor_password", "Password for the monitor query", ""),
        key="pgport",
    ),
    _server_agent("slapd", "OpenLDAP directory server", 389, StandInParameter("suffix", "Directory suffix", "")),
    _server_agent(
        "tomcat",
        "Tomcat servlet container",
        8081,
        StandInParameter("catalina_home", "Installation directory, such as /opt/tomcat"),
        StandInParameter("java_opts", "Options for the JVM", ""),
    ),
)


def install() -> None:
    """Install everything. Call this in a node's init process, once it has entered its root file system."""
    fence_agent = Path(__file__).parents[1].joinpath("fence_agent.py").read_text()
    ipmi_agent = Path(__file__).with_name("ipmi_agent.py").read_text()
    server = Path(__file__).with_name("server.py").read_text()
    shebang = f"#!{os.path.realpath(sys.executable)} -IS\n"
    for directory in filter(os.path.isdir, UNIT_DIRS):
        syscalls.mount("units", directory, "tmpfs")
    for path in (*Path("/etc").glob("rc?.d"), Path("/etc/systemd"), Path("/etc/fstab")):
        path.unlink(missing_ok=True)
    servers = {stand_in.name for stand_in in SERVICES} | {a.name for a in AGENTS if SERVER_FUNCTIONS in a.functions}
    _shadow(Path("/dev"), lambda name: name in DEVICES)
    _shadow(Path("/usr/lib"), lambda name: name != "ocf")
    _shadow(SBIN_DIR.resolve(), lambda name: not name.startswith("fence_"))
    _write_program(SBIN_DIR / "fence_lab", shebang + fence_agent)
    _write_program(SBIN_DIR / "fence_ipmilan", shebang + ipmi_agent)
    for name in servers:
        _write_program(SBIN_DIR / name, shebang + server)
    for service in SERVICES:
        fields = {"name": service.name, "summary": service.summary, "endpoints": service.endpoints}
        _write_program(Path("/etc/init.d", service.name), INIT_SCRIPT.format(**fields, functions=SERVER_FUNCTIONS))
    for agent in AGENTS:
        _write_program(OCF_DIR / agent.name, _render_agent(agent))
    Path("/etc/rc2.d").mkdir()
    Path(f"/etc/rc2.d/S01{BOOT_SERVICE}").symlink_to(f"../init.d/{BOOT_SERVICE}")
    _attach_disks()


def _shadow(directory: Path, keep: Callable[[str], bool]) -> None:
    """Cover one of the host's directories with a private one, with a link to each entry that `keep` accepts."""
    top = Path(*directory.parts[:2])  # relative links may point outside `directory`
    if not (host_top := HOST_ROOT / top.name).exists():
        host_top.mkdir()
        syscalls.mount(str(top), str(host_top), flags=syscalls.MS_BIND | syscalls.MS_REC)
    names = list(filter(keep, os.listdir(directory)))
    syscalls.mount("demo", str(directory), "tmpfs", data="mode=755")
    for name in names:
        os.symlink(f"{HOST_ROOT}{directory}/{name}", f"{directory}/{name}")


def _write_program(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)  # it may be a link to the host's program
    path.write_text(text)
    path.chmod(0o755)


def _render_agent(agent: StandInAgent) -> str:
    parameters = (
        OCF_PARAMETER.format(
            name=item.name,
            required=item.default is None,
            summary=item.summary,
            kind=item.kind,
            default=f' default="{item.default}"' if item.default else "",
        )
        for item in agent.parameters
    )
    return OCF_SCRIPT.format(
        name=agent.name,
        summary=agent.summary,
        defaults="\n".join(f': "${{OCF_RESKEY_{item.name}:={item.default or ""}}}"' for item in agent.parameters),
        functions=agent.functions,
        parameters="\n".join(parameters),
    )


def _attach_disks() -> None:
    """Create the disks' device files, and an lsblk(8) that lists them instead of the host's disks."""
    disks = [
        {"path": path, "fstype": "ext4", "label": label, "uuid": None, "size": DISK_BYTES, "mountpoint": None}
        for path, label in DISK_LABELS.items()
        if label != "db"  # the TUI suggests the listed disks for new groups
    ]
    _write_program(SBIN_DIR / "lsblk", f"#!/bin/sh\necho '{json.dumps({'blockdevices': disks})}'\n")
    for path in DISK_LABELS:
        Path(path).touch()
