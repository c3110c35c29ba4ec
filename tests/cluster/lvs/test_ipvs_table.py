"""A single director in User Mode Linux: /proc/net/ip_vs must follow the configuration and the servers' health.

test_director_failover.py tests the traffic itself.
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
MANAGED, UNMANAGED = "0A090064:0050", "0A0900C8:0050"  # 10.9.0.100:80 and 10.9.0.200:80 in /proc/net/ip_vs
SERVER1, SERVER2, FALLBACK = "7F000002:0050", "7F000003:0050", "7F000001:0050"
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
START_DIRECTOR = f"""{LOAD_MODULES % "ip_vs ip_vs_rr ip_vs_wrr"}{WEB}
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


def ipvs_table(machine: UmlCluster) -> dict[str, dict[str, int]]:
    """Return the weight of each real server, by virtual service."""
    services: dict[str, dict[str, int]] = {}
    for line in machine.run("one", "cat /proc/net/ip_vs").splitlines():
        if service := re.match(r"TCP +(\S+)", line):
            servers = services[service[1]] = {}
        elif server := re.match(r" +-> (\S+:\S+) +(?:Route|Masq) +(\d+)", line):
            servers[server[1]] = int(server[2])
    return services


def test_ipvs_table_follows_configuration_and_server_health(machine: UmlCluster) -> None:
    file, log = machine.directory("one") / "ldirectord.cf", machine.directory("one") / "director.err"

    def wait_servers(servers: dict[str, int]) -> None:
        until(lambda: ipvs_table(machine) == {UNMANAGED: {}, MANAGED: servers}, WAIT_S, POLL_S)

    def write(text: str) -> None:
        file.with_suffix(".new").write_text(text)
        file.with_suffix(".new").rename(file)

    def wait_log(predicate: Callable[[str], bool]) -> None:
        until(lambda: predicate(log.read_text()), WAIT_S)

    write(FILE)
    machine.run("one", START_DIRECTOR)
    wait_servers({SERVER1: 1, SERVER2: 1})
    machine.run("one", "kill $(cat /run/127.0.0.2)")
    wait_servers({SERVER2: 1})
    write(FILE.replace("scheduler=rr", "sheduler=rr"))  # this typo made ldirectord 4.12 stop all health checks
    wait_log(lambda text: "did you mean scheduler?" in text)
    machine.run("one", "kill $(cat /run/127.0.0.3)")
    wait_servers({FALLBACK: 1})
    machine.run("one", WEB + "serve 127.0.0.2")
    wait_servers({SERVER1: 1})
    write(FILE.replace("127.0.0.2:80 gate", "127.0.0.2:80 gate 0"))  # drained: existing connections continue
    wait_servers({SERVER1: 0, FALLBACK: 1})
    write("-A -t 10.9.0.100:80 -s rr\n-a -t 10.9.0.100:80 -r 127.0.0.3:80 -g -w 7\n")  # ipvsadm-save format
    wait_servers({SERVER2: 7})
    assert machine.run("one", "cat /proc/sys/net/ipv4/vs/expire_*").split() == ["1", "0"]
    machine.run("one", "kill $(pgrep -f hbcore.lvs)")
    until(lambda: ipvs_table(machine) == {UNMANAGED: {}}, WAIT_S, POLL_S)


PERSISTENT_FILE = """checkinterval=1
failurecount=1
virtual=10.9.0.100:80
    real=10.9.0.2:80 masq
    real=10.9.0.3:80 masq
    checktype=connect
    scheduler=rr
    persistent=600
    quiescent=yes
"""
START_PERSISTENT = f"""{LOAD_MODULES % "ip_vs ip_vs_rr"}{WEB}
ip address add 10.9.0.100/32 dev lo
for n in 2 3; do ip address add 10.9.0.$n/32 dev lo; serve 10.9.0.$n; done
echo 1 >/proc/sys/net/ipv4/vs/expire_quiescent_template
setsid python -m hbcore.lvs /run/host/ldirectord.cf >/run/host/director.err 2>&1 &
"""
ASK = """python -IS -c 'import socket
with socket.create_connection(("10.9.0.100", 80), 30) as client:
    port = f"{client.getsockname()[1]:04X}"
    print(*(fields[5] for fields in map(str.split, open("/proc/net/ip_vs_conn")) if fields[2:5:2] == [port, "0050"]))'
"""


@pytest.mark.slow
def test_persistent_client_stays_on_a_drained_server_until_that_fails(machine: UmlCluster) -> None:
    file = machine.directory("one") / "ldirectord.cf"
    addresses = {"0A090002": "10.9.0.2", "0A090003": "10.9.0.3"}

    def wait_weights(weights: dict[str, int]) -> None:
        servers = {f"{server}:0050": weight for server, weight in weights.items()}
        until(lambda: ipvs_table(machine) == {MANAGED: servers}, WAIT_S, POLL_S)

    file.write_text(PERSISTENT_FILE)
    machine.run("one", START_PERSISTENT)
    wait_weights(dict.fromkeys(addresses, 1))
    first = machine.run("one", ASK).strip()
    (other,) = addresses.keys() - {first}
    real = f"{addresses[first]}:80 masq"
    file.with_suffix(".new").write_text(PERSISTENT_FILE.replace(real, f"{real} 0"))
    file.with_suffix(".new").rename(file)
    wait_weights({first: 0, other: 1})
    assert machine.run("one", ASK).strip() == first
    machine.run("one", f"kill $(cat /run/{addresses[first]})")
    wait_weights({other: 1})
    assert machine.run("one", ASK).strip() == other
