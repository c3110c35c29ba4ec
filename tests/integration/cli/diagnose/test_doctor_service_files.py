"""`hbctl doctor` compares the configuration files of known services, which are real files here, between the nodes."""

from __future__ import annotations

import hashlib
import os
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from hbcore.admin.doctor import known_services, service_files
from hbcore.api.doctor.examine import ExaminedNode, _compare_service_files
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import NodeFacts
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.service_files import DigestServiceFiles, KnownService, KnownServices, ListKnownServices
from hbcore.config.load import parse_draft
from hbcore.messages import CATALOG
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.tools import parse_xml

NODES = ["node1", "node2", "node3"]
HAPROXY = KnownService(name="haproxy", group="proxy", nodes=NODES, is_per_node=True)
CONFIG = "etc/haproxy/haproxy.cfg"
SECRET = "stats auth admin:hunter2\n"


class Host:
    """A node whose root directory is `root`. It keeps the requests that it gets, and its answers."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.known: KnownServices | ControlError = KnownServices(servers=NODES, services=[HAPROXY])
        self.groups: list[str] = []
        self.requests: list[QueryRequest[Any]] = []
        self.answers: list[bytes] = []
        self.write(CONFIG, SECRET)

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    async def query(self, request: QueryRequest[Any]) -> Any:
        self.requests.append(request)
        if isinstance(self.known, ControlError):
            raise self.known
        if isinstance(request, ListKnownServices):
            return self.known
        assert isinstance(request, DigestServiceFiles)
        files = service_files.digest_files(request, self.root)
        self.answers.append(msgspec.json.encode(files))
        return files


@pytest.fixture
def hosts(tmp_path: Path) -> list[Host]:
    return [Host(tmp_path / node) for node in NODES]


def set_known(hosts: Sequence[Host], service: KnownService = HAPROXY, group_dirs: Sequence[str] = ()) -> None:
    for host in hosts:
        host.known = KnownServices(servers=NODES, services=[service], group_dirs=list(group_dirs))


async def diagnose(hosts: Sequence[Host]) -> list[DoctorFinding]:
    facts = [NodeFacts(node=host.root.name, uname="", config_dir="", local_groups=host.groups) for host in hosts]
    findings = await _compare_service_files([ExaminedNode(*pair, 0, 0) for pair in zip(hosts, facts, strict=True)])
    assert all({finding.code, finding.fix or finding.code} <= CATALOG.keys() for finding in findings)
    assert not any("{" in finding.format_text() + finding.format_fix() for finding in findings)
    return findings


async def compare(hosts: Sequence[Host]) -> list[tuple[str, str, object]]:
    """Return the node, the end of the code and the path of each finding."""
    return [(item.node, item.code.rpartition("-")[2], item.args.get("path")) for item in await diagnose(hosts)]


async def test_node_that_departs_from_the_majority_is_named_for_each_file(hosts: list[Host]) -> None:
    hosts[1].write("etc/haproxy/haproxy.cfg.dpkg-dist", "left by the package")
    hosts[1].write("etc/haproxy/.haproxy.cfg.swp", "left by an editor")
    assert await compare(hosts) == []
    hosts[0].write(CONFIG, "edited")
    hosts[1].write("etc/haproxy/extra.map", "")
    for host in hosts[:2]:
        host.write("etc/haproxy/certs/site.pem", "key")
    assert await compare(hosts) == [
        ("node3", "missing", "/etc/haproxy/certs/site.pem"),
        ("node2", "extra", "/etc/haproxy/extra.map"),
        ("node1", "differs", f"/{CONFIG}"),
    ]
    assert {finding.severity for finding in await diagnose(hosts)} == {"warning"}


async def test_backup_that_nginx_would_load_is_a_difference(hosts: list[Host]) -> None:
    set_known(hosts, replace(HAPROXY, name="nginx"))
    for host in hosts:
        host.write("etc/nginx/sites-enabled/default", "")
    for name in ("nginx.conf.bak", "sites-enabled/.default.swp", "sites-enabled/default.bak"):
        hosts[1].write(f"etc/nginx/{name}", "")
    assert await compare(hosts) == [("node2", "extra", "/etc/nginx/sites-enabled/default.bak")]


async def test_pair_is_compared_with_the_node_that_runs_the_group(hosts: list[Host]) -> None:
    hosts[1].write(CONFIG, "edited")
    hosts[1].groups = ["proxy"]
    assert await compare(hosts[:2]) == [("node1", "differs", f"/{CONFIG}")]


async def test_node_without_the_service_has_one_finding_unless_the_group_excludes_it(hosts: list[Host]) -> None:
    for host in hosts[:2]:
        host.write("etc/haproxy/hosts.map", "")
    (hosts[2].root / CONFIG).unlink()
    assert [(item.node, item.code) for item in await diagnose(hosts)] == [("node3", "dr-service-files-missing")]
    set_known(hosts, replace(HAPROXY, nodes=NODES[:2]))
    assert await compare(hosts) == []


async def test_replicas_of_a_database_may_differ(hosts: list[Host]) -> None:
    for host in hosts:
        host.write("etc/my.cnf", f"server_id={host.root.name}")
    for is_per_node, severity in ((True, "note"), (False, "warning")):
        set_known(hosts, replace(HAPROXY, name="mariadb", is_per_node=is_per_node))
        assert [finding.severity for finding in await diagnose(hosts)] == [severity] * 2


async def test_neither_answers_nor_findings_let_anyone_test_a_guess(hosts: list[Host]) -> None:
    hosts[1].write(CONFIG, "other")
    findings = [*await diagnose(hosts), *await diagnose(hosts)]
    first, second = hosts[0].answers
    assert first != second, "each comparison has its own key"
    assert b"hunter2" not in first and hashlib.sha256(SECRET.encode()).hexdigest()[:8].encode() not in first
    assert findings[0] == findings[1] and set(findings[0].args) == {"service", "group", "path", "other"}


async def test_witness_is_not_asked_for_digests_and_cannot_hide_a_difference(hosts: list[Host], tmp_path: Path) -> None:
    witness = Host(tmp_path / "witness")
    claimed = replace(HAPROXY, nodes=[*NODES, "witness"])
    witness.known = KnownServices(servers=["witness"], services=[claimed], group_dirs=["/etc"])
    hosts[1].write(CONFIG, "edited")
    assert await compare([*hosts, witness]) == [("node2", "differs", f"/{CONFIG}")]
    assert witness.requests == [ListKnownServices()]
    witness.known = ControlError("tunnel-not-a-server", node="witness")
    assert len(await compare([*hosts, witness])) == 1


async def test_node_that_cannot_answer_is_not_checked_and_the_others_are_compared(hosts: list[Host]) -> None:
    hosts[0].known = ControlError("unknown-request", type="list-known-services", version="1.0.0")
    hosts[2].write(CONFIG, "edited")
    assert await compare(hosts) == [("node3", "differs", f"/{CONFIG}"), ("node1", "old", None)]
    hosts[1].known = hosts[2].known = ControlError("lost", target="x")
    assert await compare(hosts) == [("node1", "old", None), ("node2", "files", None), ("node3", "files", None)]


@pytest.mark.parametrize("linked", [CONFIG, "etc/haproxy"])
async def test_files_on_the_groups_disk_are_compared_only_by_their_place(hosts: list[Host], linked: str) -> None:
    set_known(hosts, group_dirs=["/srv/disk"])
    for host in hosts:
        (host.root / linked).rename(host.root / "local")
        (host.root / linked).symlink_to(host.root / "srv/disk" / linked)
    hosts[0].write(f"srv/disk/{CONFIG}", "only the owner has this")
    assert await compare(hosts) == []
    (hosts[2].root / linked).unlink()
    (hosts[2].root / "local").rename(hosts[2].root / linked)
    assert await compare(hosts) == [("node3", "elsewhere", f"/{linked}")]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
@pytest.mark.parametrize("linked", [CONFIG, "etc/haproxy"])
async def test_other_users_link_is_not_followed(hosts: list[Host], linked: str) -> None:
    link = hosts[1].root / linked
    link.symlink_to(link.rename(hosts[1].root / "private"))
    assert await compare(hosts) == []
    os.lchown(link, 1234, 1234)
    assert await compare(hosts) == [("node2", "link", f"/{linked}")]
    assert [file["digest"] for file in msgspec.json.decode(hosts[1].answers[-1])] == [""]


async def test_odd_files_neither_block_nor_pass_for_equal(hosts: list[Host], monkeypatch: pytest.MonkeyPatch) -> None:
    directory = hosts[1].root / "etc/haproxy"
    os.mkfifo(directory / "fifo")
    (directory / "masked").symlink_to("/dev/null")
    (directory / "loop").symlink_to("loop")
    (directory / os.fsdecode(b"\xff\x1b[2J")).touch()
    assert await compare(hosts) == [
        ("node2", "extra", "/etc/haproxy/\\xff [2J"),
        ("node2", "link", "/etc/haproxy/loop"),
    ]
    monkeypatch.setattr(service_files, "MAX_FILES", 2)
    assert await compare(hosts) == [("node2", "unreadable", "/etc/haproxy")]
    monkeypatch.setattr(service_files, "MAX_FILE_BYTES", 3)
    assert ("node1", "unreadable", f"/{CONFIG}") in await compare(hosts)


async def test_file_system_that_hangs_is_given_up(hosts: list[Host], monkeypatch: pytest.MonkeyPatch) -> None:
    released = threading.Event()
    monkeypatch.setattr(service_files, "TIMEOUT_S", 0.05)
    monkeypatch.setattr(os.path, "islink", lambda path: not released.wait(60))
    try:
        assert await compare(hosts) == [(node, "files", None) for node in NODES]
    finally:
        released.set()


def test_services_of_hbcored_include_those_that_are_only_checked() -> None:
    config = parse_draft(
        {
            "ha.cf": b"node a b c\nucast lo 192.0.2.2",
            "haresources": b"a 192.0.2.10\na Filesystem::/dev/sdz::/srv/db/::ext4 systemd:postgresql@15-main own",
            "hbcore.yaml": b"schema: 1\ngroups:\n  192.0.2.10: {name: proxy, checks: [alive], nodes: [a, b]}\n"
            b"checks:\n  alive: {systemd: haproxy.service}",
        }
    )
    known = known_services.find_in_config(config)
    assert [(item.name, item.nodes, item.is_per_node) for item in known.services] == [
        ("haproxy", ["a", "b"], True),
        ("postgresql@15-main", ["a", "b", "c"], False),
    ]
    assert known.group_dirs == ["/srv/db"]


def test_check_of_a_port_stands_for_the_proxies_that_run_and_are_no_resource(tmp_path: Path) -> None:
    for pid, name in enumerate(("haproxy", "nginx", "mysqld", "sshd"), 100):
        (tmp_path / f"proc/{pid}").mkdir(parents=True)
        (tmp_path / f"proc/{pid}/comm").write_text(f"{name}\n")
    config = parse_draft(
        {
            "ha.cf": b"node a b\nucast lo 192.0.2.2",
            "haresources": b"a 192.0.2.10\na 192.0.2.11 systemd:nginx",
            "hbcore.yaml": b"schema: 1\ngroups:\n  192.0.2.10: {checks: [alive]}\nchecks:\n  alive: {tcp: 8404}",
        }
    )
    found = known_services.find_in_config(config, tmp_path).services
    assert [(item.name, item.group) for item in found] == [("haproxy", "192.0.2.10"), ("nginx", "192.0.2.11")]


def test_services_of_pacemaker_respect_permanent_bans_only() -> None:
    nodes = "".join(f'<node name="{node}" id="{node}"/>' for node in NODES)
    cib = """<cib><configuration><resources>
      <group id="web">
        <primitive id="disk" class="ocf" provider="heartbeat" type="Filesystem"><instance_attributes id="a">
          <nvpair id="b" name="directory" value="/srv/www"/></instance_attributes></primitive>
        <primitive id="server" class="ocf" provider="heartbeat" type="nginx"/></group>
      <clone id="proxies"><primitive id="proxy" class="systemd" type="haproxy"/></clone>
    </resources><constraints>
      <rsc_location id="never" rsc="web" node="node3" score="-INFINITY"/>
      <rsc_location id="cli-ban-web-on-node2" rsc="web" node="node2" score="-INFINITY"/>
    </constraints></configuration></cib>"""
    mon_xml, cib_xml = parse_xml(f"<mon><nodes>{nodes}</nodes></mon>"), parse_xml(cib)
    assert mon_xml is not None and cib_xml is not None
    assert known_services.find_in_cib(PacemakerSnapshot(mon_xml, cib_xml, {})) == KnownServices(
        servers=NODES,
        services=[KnownService(name="nginx", group="web", nodes=NODES[:2]), replace(HAPROXY, group="proxies")],
        group_dirs=["/srv/www"],
    )
