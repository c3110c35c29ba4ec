"""A PostgreSQL database on a disk image, and the script with which a guest runs it from /srv/data. Requires root."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from functools import partial
from pathlib import Path

DATA_DIR = "/srv/data/main"
BIN_DIR = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path())
SETTINGS = (
    "listen_addresses = '*'\nunix_socket_directories = ''\nshared_buffers = 8MB\nrecovery_init_sync_method = syncfs\n"
)
POSTGRESQL_SCRIPT = f"""#!/bin/sh
control() {{ setpriv --reuid postgres --regid postgres --clear-groups {BIN_DIR}/pg_ctl -D {DATA_DIR} -t 200 "$@"; }}
alive() {{ pgrep -x postgres >/dev/null; }}
case $1 in
start) alive || {{ rm -f {DATA_DIR}/postmaster.pid; control start; }} ;;
stop) ! alive || control stop ;;
status) if alive; then echo running; else echo stopped; fi ;;
esac
"""


def create_database(image: str) -> None:
    with tempfile.TemporaryDirectory() as content:
        shutil.chown(content, "postgres")
        data_dir = Path(content, "main")
        run = partial(subprocess.run, user="postgres", cwd=content, check=True, text=True)
        run([BIN_DIR / "initdb", "--no-sync", "--no-locale", "--data-checksums", "--wal-segsize=1", data_dir])
        run([BIN_DIR / "postgres", "--single", "-D", data_dir], input="CREATE TABLE posts (number int PRIMARY KEY)\n")
        (data_dir / "postgresql.auto.conf").write_text(SETTINGS)
        (data_dir / "pg_hba.conf").write_text("host all all all trust\n")
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-d", content, image], check=True)
