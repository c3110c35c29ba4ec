"""The tutorial's LVS setup: two directors, two web servers with the virtual IP on lo, and a client.

Each is a User Mode Linux guest, whose kernel has IPVS. Judged by the pages that the client receives.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.database import TUNNEL_KEY
from tests.support.cluster.queries import until
from tests.support.cluster.uml import COPY_CONFIG, HA_CF, HBCORED, LOAD_MODULES, NET, UmlCluster

pytestmark = [
    pytest.mark.slow,
    pytest.mark.exclusive,  # five guests
    pytest.mark.needs("linux.uml", "cc", "lighttpd"),
    pytest.mark.timeout(600),
]
VIP = f"{NET}.100"
DIRECTOR = f"""checkinterval=1
checktimeout=2
virtual={VIP}:80
    real={NET}.3:80 gate
    real={NET}.4:80 gate
    fallback=127.0.0.1:80
    service=http
    request="index.html"
    receive="Test Page"
    scheduler=rr
"""
SET_UP_REAL_SERVER = f"""mkdir -p /srv/www && echo "Test Page $(hostname)" >/srv/www/index.html
dd if=/dev/zero of=/srv/www/large bs=1M count=20 2>/dev/null
echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore; echo 2 >/proc/sys/net/ipv4/conf/all/arp_announce
ip addr add {VIP}/32 dev lo
"""
START, STOP = "lighttpd -f /run/www.conf\n", "kill $(cat /run/www.pid)"
WEB = """cat >/run/www.conf <<END
server.document-root = "/srv/www"
server.pid-file = "/run/www.pid"
connection.kbytes-per-second = 1000
END
"""
WRITE_FALLBACK_PAGE = "mkdir -p /srv/www && echo Sorry >/srv/www/index.html\n"
START_HBCORED = f"""{LOAD_MODULES % "ip_vs ip_vs_rr ip_vs_wrr"}{COPY_CONFIG}
setsid {HBCORED} >>/run/host/hbcored.err 2>&1 &
"""
FETCH_PAGES = f"for n in 1 2 3 4 5 6 7 8 9 10; do wget -q -T 1 -t 1 -O - http://{VIP}/index.html || echo none; done"


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[UmlCluster]:
    machines = UmlCluster(["one", "two", "web1", "web2", "client"], tmp_path, VIP)
    for name in ("one", "two"):
        files = machines.directory(name) / "ha.d"
        files.mkdir(parents=True)
        (files / "authkeys").write_text(f"auth 1\n1 sha256 {'5a' * 32}\n")
        (files / "authkeys").chmod(0o600)
        (files / "tunnel.key").write_text(TUNNEL_KEY)
        (files / "tunnel.key").chmod(0o600)
        (files / "ha.cf").write_text(HA_CF)
        # At ten heartbeats a second, the real-time heartbeat process takes all the CPU time that a guest gets.
        (files / "hbcore.yaml").write_text("schema: 1\nprofile: vm\n")
        (files / "haresources").write_text(f"one {VIP}/24/vec0 ldirectord::ldirectord.cf\n")
        (files / "ldirectord.cf").write_text(DIRECTOR)
    with machines:
        for name in ("web1", "web2"):
            machines.run(name, SET_UP_REAL_SERVER + WEB + START)
        for name in ("one", "two"):
            machines.run(name, WRITE_FALLBACK_PAGE + WEB + START + START_HBCORED)
        yield machines


def pages(machines: UmlCluster) -> set[str]:
    return set(machines.run("client", FETCH_PAGES).split("\n")) - {""}


def list_server_states(machines: UmlCluster, node: str) -> list[str]:
    """Return the states of the real servers according to the director on `node`; none if it does not answer."""
    directors = json.loads(machines.run(node, "python -m hbcore.cli.hbctl lb status --json 2>/dev/null || true"))
    services = [service for director in directors if director["node"] == node for service in director["services"]]
    return [server["state"] for service in services for server in service["servers"]]


def test_directors_balance_requests_and_a_download_survives_failover(pair: UmlCluster) -> None:
    until(lambda: pages(pair) == {"Test Page web1", "Test Page web2"}, 150)
    pair.run("web1", STOP)
    until(lambda: pages(pair) == {"Test Page web2"}, 30)
    pair.run("web2", STOP)
    until(lambda: pages(pair) == {"Sorry"}, 30)  # the fallback on the director itself
    for name in ("web1", "web2"):
        pair.run(name, START)
    until(lambda: pages(pair) == {"Test Page web1", "Test Page web2"}, 30)
    until(lambda: list_server_states(pair, "two") == ["up", "up"], 150, 10)  # its checks are slow to start in a guest
    pair.run("client", f"(wget -qT 60 -t 1 -O /run/large http://{VIP}/large; echo $? >/run/ended) >/dev/null 2>&1 &")
    socket = re.compile(rf":(\d+) +{VIP}:80")
    port = until(lambda: socket.search(pair.run("client", f"ss -Htn state established dst {VIP}")))[1]
    connection = f"C0A86405 {int(port):04X} .* ESTABLISHED"  # 192.168.100.5 in the kernel's notation
    until(lambda: re.search(connection, pair.run("two", "cat /proc/net/ip_vs_conn")), 30)  # synced within 3 s
    powered_off_at = time.monotonic()
    pair.power_off("one")
    pair.wait_served("two", 30)
    print(f"silent for {pair.longest_silence(powered_off_at):.2f} s")
    assert pages(pair) == {"Test Page web1", "Test Page web2"}
    until(lambda: pair.run("client", "cat /run/ended; stat -c %s /run/large").split() == ["0", str(20 << 20)], 60)
