"""Let a release operate a lab cluster, and keep what it has stored as a sample (docs/internals/stored-data.md).

    python -m tests.tools.freeze_release VERSION COMMIT

A sample is evidence of what that release wrote, so this tool never replaces one. The archive has each node's
configuration and state directory, and `facts.json` with what the release has told the operator.
`tests/cluster/packaging/test_released_data.py` opens every sample, and expects the results of the commands below.
"""

from __future__ import annotations

import io
import json
import subprocess
import sys
import tarfile
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.cluster.database import AUTHKEYS, HA_CF
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import event_codes, stop_hbcored, until, write_file
from tests.support.paths import ROOT

SAMPLES_DIR = ROOT / "tests/data/releases"
NODES = ("node1", "node2")
KINDS = ("config", "state")
SERVICES = ("app", "db", "web", "mail", "shop")
SERVICE_SCRIPT = """#!/bin/sh
flag=/run/${0##*/}.up
case $1 in
start) touch "$flag" ;;
stop) rm -f "$flag" ;;
status) if [ -e "$flag" ]; then echo running; else echo stopped; exit 3; fi ;;
esac
"""
HARESOURCES = f"""node1 {VIP}/24/eth0 app
node1 192.168.100.101/24/eth0 db
node1 192.168.100.102/24/eth0 web
node2 192.168.100.103/24/eth0 mail
"""
HBCORE_YAML = """schema: 1
profile: vm
timing: {grace: 3, stop_allowance: 1}
groups:
  192.168.100.100: {name: app, exclusive: true, failback: manual}
  192.168.100.101: {name: db, exclusive: true, failback: manual}
  192.168.100.102: {name: web, exclusive: false}
  192.168.100.103: {name: mail, exclusive: false}
"""


def freeze(version: str, source: Path, archive: tarfile.TarFile) -> None:
    """Run the release whose code is in `source`, and add what it leaves behind to `archive`."""
    python = ("env", f"PYTHONPATH={source}", sys.executable, "-P", "-m")

    def hbctl(line: str) -> str:
        result = c.run("node1", *python, "hbcore.cli.hbctl", *line.split(), timeout=120)
        assert result.code == 0, (line, result)
        return result.out

    def is_running(node: str, service: str) -> bool:
        return c.run(node, "test", "-e", f"/run/{service}.up").code == 0

    with Cluster((*python, "hbcore.cli.hbcored"), nodes=NODES) as c:
        for node in NODES:
            config = c.directory(node, "config")
            (config / "resource.d/httpd").unlink(missing_ok=True)
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(NODES)))
            write_file(config / "authkeys", AUTHKEYS)
            write_file(config / "haresources", HARESOURCES)
            write_file(config / "hbcore.yaml", HBCORE_YAML)
            for service in SERVICES:
                write_file(config / "resource.d" / service, SERVICE_SCRIPT, 0o755)
        began_at = time.time()
        c.start()
        until(lambda: is_running("node1", "db") and is_running("node2", "mail"), 90, 0.5)
        assert c.status("node1")["version"] == version
        is_first_release = version == "0.9.0"  # it has neither the key `failover` nor undo IDs
        if not is_first_release:
            hbctl("group edit db --failover manual --yes")
        if version not in ("0.9.0", "1.0.0rc1", "1.0.0rc2", "1.0.0"):  # these take over without proof by default
            hbctl("group edit app --unfenced-disk accept --yes")
        time.sleep(5)  # the nodes must have trusted each other for a while

        c.freeze("node1", whole_node=True)
        until(lambda: is_running("node2", "app"), 90, 0.5)
        c.thaw("node1")
        until(lambda: not is_running("node1", "app") and "peer-two-way" in event_codes(c, "node2")[-30:], 90, 0.5)
        time.sleep(10)

        hbctl("group add 192.168.100.104/24/eth0 shop --name shop --yes --reason frozen-version")
        until(lambda: any(is_running(node, "shop") for node in NODES), 60, 0.5)
        stop = json.loads(hbctl("group stop shop --yes --json --reason frozen-stop"))
        hbctl("group move db node2 --yes")
        hbctl("group unpin db --yes")
        hbctl("group move web node2 --yes --reason frozen-pin")
        hbctl("maintenance on --group mail --yes --reason frozen-maintenance")
        hbctl("standby node1 --yes --reason frozen-standby")
        facts = {
            "began_at": began_at,
            "undo_id": stop.get("plan", stop).get("undo_id", ""),
            "versions": json.loads(hbctl("config history --json")),
        }
        for node in NODES:
            stop_hbcored(c, node)
        for node in NODES:
            for kind in KINDS:
                archive.add(c.directory(node, kind), f"{node}/{kind}")
    data = json.dumps({**facts, "ended_at": time.time()}, indent=1).encode()
    entry = tarfile.TarInfo("facts.json")
    entry.size = len(data)
    archive.addfile(entry, io.BytesIO(data))


def main(version: str, commit: str) -> None:
    path = SAMPLES_DIR / f"{version}.tar.xz"
    if path.exists():
        sys.exit(f"{path} exists, and a sample is never regenerated")
    (ROOT / "build").mkdir(exist_ok=True)  # the lab's nodes have a /tmp of their own
    packed = io.BytesIO()
    with TemporaryDirectory(dir=ROOT / "build") as source, tarfile.open(fileobj=packed, mode="w:xz") as archive:
        code = subprocess.run(["git", "archive", commit, "hbcore"], cwd=ROOT, capture_output=True, check=True).stdout
        subprocess.run(["tar", "x", "-C", source], input=code, check=True)
        freeze(version, Path(source), archive)
    SAMPLES_DIR.mkdir(exist_ok=True)
    path.write_bytes(packed.getvalue())


if __name__ == "__main__":
    main(*sys.argv[1:])
