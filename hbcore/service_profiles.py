"""What is known about the services of the recipes (docs/design/resources.md#profiles).

`PROFILES` is the only place for that knowledge. The commands that add a unit write its profile's settings to
hbcore.yaml, so a later release can change them without changing a running cluster. The exceptions are what keeps a
database from being interrupted or from hanging: the daemon reads `recovery` and `kill_after_s` from the profile itself.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Mapping
from typing import Literal, NamedTuple


class RecoveryQuery(NamedTuple):
    """How to ask a running database whether it is recovering from a crash.

    Attributes:
        command: The command line.
        user: The user that runs it.
        answer: The text in its output that means "yes".
    """

    command: str
    user: str
    answer: str


class DataQuery(NamedTuple):
    """How to ask a database's own tool for the data directory, without starting the server.

    Attributes:
        command: The command line.
        pattern: A regular expression for a line of its output, whose group is the directory. The last match counts.
        default: The directory if no line matches, or "" if that is not known.
    """

    command: str
    pattern: str
    default: str = ""


class ServiceProfile(NamedTuple):
    """One service, as one family of packages installs it.

    In `PROFILES`, a text may name a group of the unit's pattern in braces. `find_profile` fills those in.

    Attributes:
        role: "database" for a service that needs storage, "web" for a web server, and "" for any other.
        unit: A regular expression for the names of its units and init scripts, without ".service".
        is_exclusive: Whether two copies at once would do harm.
        data_dir: The directory below which its package keeps the data, or "".
        data_query: For a database whose data directory can be looked up.
        check: Its health check, by key in hbcore.yaml. It must pass on every working installation.
        recovery: For a database that can recover while its unit is active.
        kill_after_s: The default of `kill_after`, or 0 for none.
        log_files: Where it may log what is not in the journal. A directory stands for its newest `*.log` files.
        own_output: If its unit copies lines of a log file to the journal, a regular expression for the beginning of
            its other lines. Only those are quoted in an event, because viewers and alerts must not get the file.
        config_files: The files that `hbctl doctor` compares between the nodes. A directory stands for all below it.
    """

    role: Literal["database", "web", ""]
    unit: str
    is_exclusive: bool = True
    data_dir: str = ""
    data_query: DataQuery | None = None
    check: Mapping[str, str] = {}
    recovery: RecoveryQuery | None = None
    kill_after_s: int = 0
    log_files: tuple[str, ...] = ()
    own_output: str = ""
    config_files: tuple[str, ...] = ()


# A database that has died refuses connections at once, so only one that is busy or hangs gets this long.
_PATIENT = {"interval": "2", "timeout": "15"}


def _list_below(directory: str, *names: str) -> tuple[str, ...]:
    return tuple(f"{directory}/{name}" for name in names)


_POSTGRESQL_FILES = ("postgresql.conf", "pg_hba.conf", "pg_ident.conf")


def _define_postgresql(
    unit: str,
    pg_isready: str,
    data_dir: str,
    log_file: str,
    data_query: DataQuery | None = None,
    *,
    own_output: str = "",
    config_files: tuple[str, ...],
) -> ServiceProfile:
    # The check's own timeout replaces that of pg_isready. As root, each run would log a failed login.
    command = f"{pg_isready} --timeout 0"
    return ServiceProfile(
        "database",
        unit,
        data_dir=data_dir,
        data_query=data_query,
        check={"run": command, "user": "postgres", **_PATIENT},
        # After the crash of one backend, the server replays its log without exiting.
        recovery=RecoveryQuery(command, "postgres", "rejecting connections"),
        kill_after_s=30,  # its units wait for an hour, and a shutdown that is requested early in a recovery never ends
        log_files=(log_file,),
        own_output=own_output,
        config_files=config_files,
    )


# Only MariaDB's tool has --mysqld, which includes option groups such as [mariadb-10.11]. Its unit may be named mysql.
_PRINT_MYSQL_OPTIONS = "sh -c 'my_print_defaults --mysqld || my_print_defaults mysqld server'"


def _define_mysql(unit: str, admin_program: str) -> ServiceProfile:
    return ServiceProfile(
        "database",
        unit,
        data_dir="/var/lib/mysql",
        data_query=DataQuery(_PRINT_MYSQL_OPTIONS, "^--datadir=(/.*)$", "/var/lib/mysql"),
        check={"run": f"{admin_program} ping", **_PATIENT},  # it also succeeds if the login is refused
        kill_after_s=60,  # MariaDB's unit waits for 15 minutes, and then leaves the server running
        log_files=("/var/log/mysql/error.log", "/var/log/mariadb/mariadb.log", "/var/log/mysql/mysqld.log"),
        config_files=(
            *_list_below("/etc/mysql", "my.cnf", "conf.d", "mariadb.conf.d", "mysql.conf.d"),
            *_list_below("/etc", "my.cnf", "my.cnf.d"),
        ),
    )


# A web server has no check here, because no path answers with success on every site.
PROFILES = (
    _define_postgresql(  # Debian
        r"postgresql@(?P<version>\d[\d.]*)-(?P<cluster>[\w.-]+)",
        "pg_isready --cluster {version}/{cluster}",
        "/var/lib/postgresql",
        "/var/log/postgresql/postgresql-{version}-{cluster}.log",
        DataQuery("pg_conftool --short {version} {cluster} show data_directory", "^(/.*)$"),
        # After a failed start, pg_ctlcluster prints all that the server has logged, which may include statements.
        own_output=r"Error: (?!\S+/pg_ctl )|pg_ctl: could not start server$|The PostgreSQL server failed to start",
        config_files=("/etc/postgresql/{version}/{cluster}",),
    ),
    _define_postgresql(  # the RPMs of postgresql.org
        r"postgresql-(?P<version>\d+)",
        "/usr/pgsql-{version}/bin/pg_isready",
        "/var/lib/pgsql",
        "/var/lib/pgsql/{version}/data/log",
        config_files=_list_below("/var/lib/pgsql/{version}/data", *_POSTGRESQL_FILES),
    ),
    _define_postgresql(
        "postgresql",
        "pg_isready",
        "/var/lib/pgsql",
        "/var/lib/pgsql/data/log",
        config_files=(*_list_below("/var/lib/pgsql/data", *_POSTGRESQL_FILES), "/etc/postgresql"),
    ),  # Red Hat
    _define_mysql("mariadb", "mariadb-admin"),
    _define_mysql("mysqld?", "mysqladmin"),
    ServiceProfile(
        "database",
        "redis(-server)?",
        data_dir="/var/lib/redis",
        log_files=("/var/log/redis/redis-server.log", "/var/log/redis/redis.log"),
        config_files=("/etc/redis/redis.conf", "/etc/redis.conf"),
    ),
    ServiceProfile(
        "web",
        "apache2?",
        is_exclusive=False,
        log_files=("/var/log/apache2/error.log",),
        config_files=_list_below(
            "/etc/apache2", "apache2.conf", "ports.conf", "envvars", "conf-enabled", "mods-enabled", "sites-enabled"
        ),
    ),
    ServiceProfile(
        "web",
        "httpd",
        is_exclusive=False,
        log_files=("/var/log/httpd/error_log",),
        config_files=_list_below("/etc/httpd", "conf", "conf.d", "conf.modules.d"),
    ),
    ServiceProfile(
        "web",
        "nginx",
        is_exclusive=False,
        log_files=("/var/log/nginx/error.log",),
        config_files=_list_below(
            "/etc/nginx", "nginx.conf", "conf.d", "default.d", "modules-enabled", "sites-enabled", "snippets"
        ),
    ),
    ServiceProfile(
        "web",
        "lighttpd",
        is_exclusive=False,
        log_files=("/var/log/lighttpd/error.log",),
        config_files=_list_below("/etc/lighttpd", "lighttpd.conf", "modules.conf", "conf.d", "conf-enabled"),
    ),
    ServiceProfile("web", "caddy", is_exclusive=False, config_files=("/etc/caddy",)),
    ServiceProfile(
        "", "haproxy", is_exclusive=False, log_files=("/var/log/haproxy.log",), config_files=("/etc/haproxy",)
    ),
    # The units of the NFS server and of WireGuard stay active when their service, which is in the kernel, is gone.
    ServiceProfile(
        "",
        "nfs-(kernel-)?server",
        check={"tcp": "2049"},
        config_files=_list_below("/etc", "exports", "exports.d", "nfs.conf", "nfs.conf.d"),
    ),
    ServiceProfile(
        "",
        r"wg-quick@(?P<interface>[\w=+.-]+)",
        is_exclusive=False,
        check={"run": "wg show {interface} listen-port", "interval": "1"},
        config_files=("/etc/wireguard/{interface}.conf",),
    ),
    ServiceProfile(
        "", "smbd?", check={"tcp": "445"}, log_files=("/var/log/samba/log.smbd",), config_files=("/etc/samba/smb.conf",)
    ),
)

# These fence a node off from the disks of its services, and leave it running.
STORAGE_FENCE_AGENTS = ("fence_scsi", "fence_mpath")

# The services that commonly run on every node while a group only checks them, and the ports to which the usual
# commands of such checks connect. They only select the log that is shown for a check.
LISTENING_UNITS = (
    "haproxy",
    "nginx",
    "caddy",
    "apache2",
    "httpd",
    "lighttpd",
    "patroni",
    "dnsmasq",
    "unbound",
    "named",
)
CLIENT_PORTS = {"dig": 53, "kdig": 53, "drill": 53, "nslookup": 53, "pg_isready": 5432, "redis-cli": 6379}

# The OCF agents of known databases, with the parameter that names the data directory, and its default.
DATA_PARAMETERS = {"pgsql": ("pgdata", "/var/lib/pgsql/data"), "mysql": ("datadir", "/var/lib/mysql")}

# An OCF agent, its parameter, the values that name a package's own data, and that package's units.
# A pattern that also matches an unset parameter is the agent's default.
_PACKAGE_DATA = (
    ("pgsql", "pgdata", r"/var/lib/postgresql/(\d[\d.]*)/([\w.-]+)", [r"postgresql@\1-\2"]),
    ("pgsql", "config", r"/etc/postgresql/(\d[\d.]*)/([\w.-]+)/postgresql\.conf", [r"postgresql@\1-\2"]),
    ("pgsql", "pgdata", r"/var/lib/pgsql/(\d+)/data", [r"postgresql-\1"]),
    ("pgsql", "pgdata", "(/var/lib/pgsql/data)?", ["postgresql"]),
    ("mysql", "datadir", "(/var/lib/mysql)?", ["mariadb", "mysql", "mysqld"]),
)


@functools.lru_cache(maxsize=1024)  # the daemon asks for each checked resource after every step of the engine
def find_profile(name: str) -> ServiceProfile | None:
    """Return the profile of a unit or an init script, whose name may have "systemd:" and ".service" around it."""
    unit = name.removeprefix("systemd:").removesuffix(".service")
    for profile in PROFILES:
        if match := re.fullmatch(profile.unit, unit):
            values = match.groupdict()
            query, recovery = profile.data_query, profile.recovery
            return profile._replace(
                check={key: value.format_map(values) for key, value in profile.check.items()},
                data_query=query and query._replace(command=query.command.format_map(values)),
                recovery=recovery and recovery._replace(command=recovery.command.format_map(values)),
                log_files=tuple(path.format_map(values) for path in profile.log_files),
                config_files=tuple(path.format_map(values) for path in profile.config_files),
            )
    return None


def list_log_files(name: str) -> tuple[str, ...]:
    """Return the `log_files` of a unit, or of the service that an OCF agent such as "ocf:heartbeat:nginx" runs."""
    profile = find_profile(name.rpartition(":")[2] if name.startswith("ocf:") else name)
    return profile.log_files if profile else ()


def list_package_units(agent: str, parameters: Mapping[str, str]) -> set[str]:
    """Return the units that would serve the same data as an OCF agent. A host has at most one of them.

    A unit that merely runs the same program is not among them, because it may be another instance.
    """
    return {
        f"{match.expand(unit)}.service"
        for row_agent, parameter, pattern, units in _PACKAGE_DATA
        if row_agent == agent and (match := re.fullmatch(pattern, parameters.get(parameter, "").rstrip("/")))
        for unit in units
    }


def is_database_agent(agent: str) -> bool:
    """True for the OCF agent of a known database, such as "pgsql"."""
    return agent in DATA_PARAMETERS


def has_role(name: str, role: str) -> bool:
    """True if the profile of a unit or an init script has this `ServiceProfile.role`."""
    profile = find_profile(name)
    return profile is not None and profile.role == role
