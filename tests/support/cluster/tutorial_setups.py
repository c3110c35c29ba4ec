"""The tutorial's five setups with real servers: the contents of /etc/ha.d and of the shared disk.

Each haresources file is written as a reader of the tutorial would write it.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

from msgspec import Struct, field

from tests.support.cluster.harness import TUTORIAL, VIP
from tests.support.cluster.shared_disk import DISK_LINK, SharedDisk
from tests.support.paths import ROOT

DATA_DIR = ROOT / "tests/data/setups"
SECOND_VIP = "192.168.100.101"
MOUNT_POINT = "/srv/data"  # not /srv itself, because the mount would hide a checkout there
LOCAL_DOCROOT = "/etc/ha.d/www"  # pages on each node's own disk
SHARED_DOCROOT = f"{MOUNT_POINT}/www"
VIP_RESOURCE = f"{VIP}/24/eth0/192.168.100.255"
DISK_RESOURCE = f"Filesystem::/etc/ha.d/{DISK_LINK}::{MOUNT_POINT}::ext4"
MYSQL_RESOURCE = (
    f"ocf:heartbeat:mysql::config=/etc/ha.d/my.cnf::datadir={MOUNT_POINT}/mysql::log=/var/lib/mysql.log"
    "::socket=/run/mysqld/mysqld.sock::pid=/run/mysqld/mysqld.pid"
)
PHP_CONF = """LoadModule php_module {module}
<FilesMatch "\\.php$">
    SetHandler application/x-httpd-php
</FilesMatch>
"""
SCHEMA_SQL = """FLUSH PRIVILEGES;
CREATE DATABASE site;
USE site;
CREATE TABLE posts (number INT PRIMARY KEY, node VARCHAR(80), at TIMESTAMP DEFAULT CURRENT_TIMESTAMP) ENGINE=InnoDB;
CREATE USER app@'%';
GRANT ALL ON site.* TO app@'%';
"""


def apache(address: str = VIP) -> str:
    return f"apache::/etc/ha.d/apache-{address}.conf"


class Setup(Struct, frozen=True):
    """One of the tutorial's setups.

    Attributes:
        groups: The lines of haresources.
        sites: The document root of each Apache instance, by address.
    """

    groups: tuple[str, ...]
    sites: Mapping[str, str] = field(default_factory=dict)
    database: bool = False
    php: bool = False


SETUPS = {
    "a": Setup((f"node1.xiaofei.com {VIP_RESOURCE} {apache()}",), {VIP: LOCAL_DOCROOT}),
    "b": Setup((f"node1.xiaofei.com {VIP_RESOURCE} {DISK_RESOURCE} {apache()}",), {VIP: SHARED_DOCROOT}),
    "c": Setup((f"node1.xiaofei.com {VIP_RESOURCE} {DISK_RESOURCE} {MYSQL_RESOURCE}",), database=True),
    "d": Setup(
        (
            f"node1.xiaofei.com {VIP_RESOURCE} {apache()}",
            f"node2.xiaofei.com {SECOND_VIP}/24/eth0 {apache(SECOND_VIP)}",
        ),
        {VIP: LOCAL_DOCROOT, SECOND_VIP: LOCAL_DOCROOT},
    ),
    "e": Setup(
        (f"node1.xiaofei.com {VIP_RESOURCE} {DISK_RESOURCE} {MYSQL_RESOURCE} {apache()}",),
        {VIP: SHARED_DOCROOT},
        database=True,
        php=True,
    ),
}


def write_setup_config(setup: Setup, directory: Path) -> Path:
    """Create and return `directory`/ha.d, with the tutorial's ha.cf and authkeys and the setup's own files."""
    config_dir = directory / "ha.d"
    shutil.copytree(TUTORIAL, config_dir)
    (config_dir / "haresources").write_text("".join(f"{line}\n" for line in setup.groups))
    template = (DATA_DIR / "apache2.conf").read_text()
    for address, docroot in setup.sites.items():
        text = template.replace("ADDRESS", address).replace("PAGES", docroot)
        if setup.php:
            (module,) = Path("/usr/lib/apache2/modules").glob("libphp*.so")
            text += PHP_CONF.format(module=module)
        (config_dir / f"apache-{address}.conf").write_text(text)
    shutil.copytree(DATA_DIR, config_dir / "www", ignore=shutil.ignore_patterns("*.conf", "*.cnf", "*.php"))
    if setup.database:
        shutil.copy(DATA_DIR / "my.cnf", config_dir)
    return config_dir


def copy_with_strong_key(directory: Path, source: Path) -> Path:
    """Copy a configuration to `directory`/ha.d, with a key strong enough for remote configuration changes."""
    config_dir = directory / "ha.d"
    shutil.copytree(source, config_dir)
    (config_dir / "authkeys").write_text("auth 1\n1 sha256 00112233445566778899aabbccddeeff\n")
    return config_dir


def populate_disk(setup: Setup, disk: SharedDisk) -> None:
    """Put the setup's web page and database on the shared disk before the services first start."""
    with disk.mount_locally() as mount_point:
        docroot = mount_point / "www"
        docroot.mkdir()
        shutil.copy(DATA_DIR / ("index.php" if setup.php else "index.html"), docroot)
        if setup.database:
            init_database(mount_point / "mysql")


def init_database(data_dir: Path) -> None:
    """Create a MariaDB data directory with the web site's empty database."""
    options = ["--no-defaults", f"--datadir={data_dir}", "--user=mysql", "--innodb-log-file-size=16M"]
    options += [f"--tmpdir={data_dir}"]  # a starting server deletes the temporary tables of any other in /tmp
    install = ["mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db"]
    subprocess.run(install, check=True, capture_output=True, timeout=120)
    subprocess.run(
        ["/usr/sbin/mariadbd", *options, "--bootstrap"],
        input=SCHEMA_SQL.encode(),
        check=True,
        capture_output=True,
        timeout=60,
    )
    assert os.path.isdir(data_dir / "site")
