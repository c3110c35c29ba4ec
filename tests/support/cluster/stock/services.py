"""Six services as Debian ships them. Their units are unchanged, and they get only the settings that a client needs."""

from __future__ import annotations

import shlex
from collections.abc import Callable
from functools import partial
from pathlib import Path

from msgspec import Struct

from tests.support.cluster.containers import NET
from tests.support.cluster.sql_writer import Connector, MariaDbSession, Session
from tests.support.cluster.stock.sessions import PostgresSession, RedisSession, WebSession
from tests.support.cluster.tutorial_setups import SCHEMA_SQL

SERVICE_NAMES = ("apache", "nginx", "haproxy", "mariadb", "postgresql", "redis")


class StockService(Struct, frozen=True, kw_only=True):
    """A service and the group that it gets.

    Attributes:
        name: One of `SERVICE_NAMES`, and the name of the group.
        unit: The unit that runs the server.
        wrapper: A unit that only starts `unit`, and is the one that the package enables.
        process: The name of the server's processes.
        slow_process: A pattern for the process that a stop has to wait for, if that is not the main one.
        config_file: A file in which an unknown option prevents a start.
        configure: A script that makes the server reachable. `$file` is `config_file`.
        create_schema: A script to run once the server has started.
        data_dir: The mount point of a database's shared disk.
        check_url: The health check that the wizard adds to a web server.
    """

    name: str
    unit: str
    wrapper: str = ""
    process: str
    slow_process: str = ""
    config_file: str
    configure: str
    create_schema: str = ""
    data_dir: str = ""
    check_url: str = ""
    open_session: Callable[[Connector], Session]

    @property
    def address(self) -> str:
        return f"{NET}.{101 + SERVICE_NAMES.index(self.name)}"

    @property
    def device(self) -> str:
        return f"/dev/shared-{self.name}"

    def format_group_add(self, unit: str) -> str:
        """Return the arguments of hbctl for the wizard's group: the address, a database's disk, and `unit`."""
        words = ["group add", self.address]
        if self.data_dir:
            words.append(f"Filesystem::{self.device}::{self.data_dir}::ext4")
        words.append(f"systemd:{unit} --name {self.name} --prefer node1 --yes")
        if self.check_url:
            words.append(f"--resource-check {unit} http={self.check_url}")
        return " ".join(words)


APACHE = StockService(
    name="apache",
    unit="apache2",
    process="apache2",
    config_file="/etc/apache2/apache2.conf",
    configure="hostname >/var/www/html/index.html",
    check_url="http://127.0.0.1/",
    open_session=partial(WebSession, 80),
)
NGINX = StockService(
    name="nginx",
    unit="nginx",
    process="nginx",
    config_file="/etc/nginx/sites-available/default",
    configure="hostname >/var/www/html/index.html; sed -i 's/80 default_server/81 default_server/' $file",
    check_url="http://127.0.0.1:81/",  # Apache has port 80
    open_session=partial(WebSession, 81),
)
HAPROXY = StockService(
    name="haproxy",
    unit="haproxy",
    process="haproxy",
    config_file="/etc/haproxy/haproxy.cfg",
    configure=r"printf '%s\n' 'frontend site' 'bind :82' 'no log' "
    '"http-request return content-type text/plain string $(hostname)" >>$file',
    open_session=partial(WebSession, 82),
)
MARIADB = StockService(
    name="mariadb",
    unit="mariadb",
    process="mariadbd",
    config_file="/etc/mysql/mariadb.conf.d/50-server.cnf",
    configure="sed -i 's/^bind-address.*/bind-address = 0.0.0.0/' $file",
    create_schema=f"mariadb -e {shlex.quote(SCHEMA_SQL)}",
    data_dir="/var/lib/mysql",
    open_session=MariaDbSession,
)
REDIS = StockService(
    name="redis",
    unit="redis-server",
    process="redis-server",
    config_file="/etc/redis/redis.conf",
    # By default, Redis acknowledges a write long before it saves it.
    configure=r"printf '%s\n' 'bind 0.0.0.0' 'protected-mode no' 'appendonly yes' 'appendfsync always' "
    '"syslog-ident $(hostname)" >>$file',
    data_dir="/var/lib/redis",
    open_session=RedisSession,
)


def describe_services(tree: Path) -> list[StockService]:
    """Return all services of a Debian tree. The unit of PostgreSQL depends on the version there."""
    (version,) = (path.name for path in (tree / "etc/postgresql").iterdir())
    config_dir = f"/etc/postgresql/{version}/main"
    postgresql = StockService(
        name="postgresql",
        unit=f"postgresql@{version}-main",
        wrapper="postgresql",
        process="postgres",
        slow_process="^postgres.*checkpointer",
        config_file=f"{config_dir}/postgresql.conf",
        configure=f"pg_conftool set listen_addresses '*'; echo host all all samenet trust >>{config_dir}/pg_hba.conf",
        create_schema="runuser -u postgres -- psql -c 'CREATE TABLE posts (number int PRIMARY KEY)'",
        data_dir="/var/lib/postgresql",
        open_session=PostgresSession,
    )
    return [APACHE, NGINX, HAPROXY, MARIADB, postgresql, REDIS]
