"""A director alone, in a machine whose kernel has IPVS: the kernel's table follows its file and its servers.

The packets are followed in test_director_failover.py. Must not know the engine.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.cluster.queries import until
from tests.support.cluster.uml import LOAD_MODULES, UmlCluster

pytestmark = [pytest.mark.needs("linux.uml", "cc", "lighttpd"), pytest.mark.timeout(900)]
WAIT_S = 300.0  # on a busy host the director needs more than a minute to start in the guest
POLL_S = 2.0  # each poll starts processes in the guest, which has one CPU
OURS, THEIRS = "0A090064:0050", "0A0900C8:0050"  # 10.9.0.100:80 and 10.9.0.200:80, as /proc/net/ip_vs has them
ONE, TWO, FALLBACK = "7F000002:0050", "7F000003:0050", "7F000001:0050"
FILE = """checkinterval=1
failurecount=1
fallback=127.0.0.1:80
virtual=10.9.0.100:80
    real=127.0.0.2:80 gate
    real=127.0.0.3:80 gate
    service=http
    request="index.html"
    receive="Test Page"
    scheduler=rr
"""
WEB = """mkdir -p /srv/www && echo "Test Page" >/srv/www/index.html
serve() {
    printf 'server.document-root="/srv/www"\\nserver.bind="%s"\\nserver.pid-file="/run/%s"\\n' $1 $1 >/run/$1.conf
    lighttpd -f /run/$1.conf
}
"""
BEGIN = f"""{LOAD_MODULES % "ip_vs ip_vs_rr ip_vs_wrr"}{WEB}
serve 127.0.0.2; serve 127.0.0.3
python - <<END
from hbcore.host.netlink.ipvs import IpvsClient, IpvsServiceKey, IpvsServiceOptions
IpvsClient().change_service("add", IpvsServiceKey("10.9.0.200", 80, 6), IpvsServiceOptions("rr"))
END
setsid python -m hbcore.lvs /run/host/ldirectord.cf >/run/host/director.err 2>&1 &
"""


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[UmlCluster]:
    with UmlCluster(["one"], tmp_path, "192.168.100.100") as machines:
        yield machines


def table(machine: UmlCluster) -> dict[str, dict[str, int]]:
    """Servers with their weight, by service."""
    found: dict[str, dict[str, int]] = {}
    for line in machine.run("one", "cat /proc/net/ip_vs").splitlines():
        if service := re.match(r"TCP +(\S+)", line):
            servers = found[service[1]] = {}
        elif server := re.match(r" +-> (\S+:\S+) +Route +(\d+)", line):
            servers[server[1]] = int(server[2])
    return found


def test_the_kernels_table_follows_the_file_and_the_servers(machine: UmlCluster) -> None:
    file, said = machine.directory("one") / "ldirectord.cf", machine.directory("one") / "director.err"

    def becomes(servers: dict[str, int]) -> None:
        until(lambda: table(machine) == {THEIRS: {}, OURS: servers}, WAIT_S, POLL_S)

    def write(text: str) -> None:
        file.with_suffix(".new").write_text(text)
        file.with_suffix(".new").rename(file)

    def told(what: Callable[[str], bool]) -> None:
        until(lambda: what(said.read_text()), WAIT_S)

    write(FILE)
    machine.run("one", BEGIN)
    becomes({ONE: 1, TWO: 1})
    machine.run("one", "kill $(cat /run/127.0.0.2)")
    becomes({TWO: 1})
    write(FILE.replace("scheduler=rr", "sheduler=rr"))  # ldirectord 4.12 looked after no server any more
    told(lambda text: "did you mean scheduler?" in text)
    machine.run("one", "kill $(cat /run/127.0.0.3)")
    becomes({FALLBACK: 1})
    machine.run("one", WEB + "serve 127.0.0.2")
    becomes({ONE: 1})
    write(FILE.replace("127.0.0.2:80 gate", "127.0.0.2:80 gate 0"))  # drained: its connections go on
    becomes({ONE: 0, FALLBACK: 1})
    write("-A -t 10.9.0.100:80 -s rr\n-a -t 10.9.0.100:80 -r 127.0.0.3:80 -g -w 7\n")  # as ipvsadm-save does
    becomes({TWO: 7})
    assert machine.run("one", "cat /proc/sys/net/ipv4/vs/expire_*").split() == ["1", "1"]
    machine.run("one", "kill $(pgrep -f hbcore.lvs)")
    until(lambda: table(machine) == {THEIRS: {}}, WAIT_S, POLL_S)
