"""Test listing and describing agents, using temporary directories, Debian's OCF agents and malicious metadata."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.agents import catalog, metadata
from hbcore.agents.catalog import AgentCatalog
from hbcore.agents.lookup import AgentPaths
from hbcore.agents.script import build_environment
from hbcore.config.parsers.haresources import UNIT_SUFFIXES

XML = """<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="web"><longdesc>
Serves.

  Well.
</longdesc><shortdesc>A web   server</shortdesc><parameters>
<parameter name="port"><longdesc>Where
it listens</longdesc><content type="integer" default="80"/></parameter>
<parameter name="root" required="1"><shortdesc>files</shortdesc><content type="string"/></parameter>
</parameters></resource-agent>"""
INIT = """#!/bin/sh
### BEGIN INIT INFO
# Provides: web
# Short-Description: A web server
### END INIT INFO
"""


@pytest.fixture
def site(tmp_path: Path) -> AgentCatalog:
    def write(path: str, text: str, mode: int = 0o755) -> None:
        file = tmp_path / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(mode)

    write("etc/resource.d/mine", "#!/bin/sh\n# Description: what I wrote\n")
    write("etc/resource.d/notes", "no program", 0o644)
    write("init.d/web", INIT)
    ocf_agent = (
        f"#!/bin/sh\n[ $1 = meta-data ] || touch {tmp_path}/ran\necho 'a warning' >&2\ncat <<'END'\n{XML}\nEND\n"
    )
    write("ocf/resource.d/heartbeat/Filesystem", ocf_agent)
    write("ocf/resource.d/ours/mute", "#!/bin/sh\necho 'no shellfuncs' >&2\nexit 5\n")
    write("ocf/resource.d/ours/slow", "#!/bin/sh\nexec sleep 60\n")
    write("ocf/secret", f"#!/bin/sh\ntouch {tmp_path}/ran\n")
    write("units/apache2.service", "[Unit]\nDescription=The Apache HTTP Server\n", 0o644)
    write("units/data.mount", "", 0o644)
    write("units/apache2.service.d/x.conf", "", 0o644)
    paths = AgentPaths(tmp_path / "etc", tmp_path / "init.d", (tmp_path / "units",), tmp_path / "ocf")
    return AgentCatalog(paths, UNIT_SUFFIXES, build_environment("node1", tmp_path / "etc", {}), tmp_path)


async def test_agents_are_listed_in_haresources_syntax(site: AgentCatalog) -> None:
    assert await site.list_agents("script") == ["Filesystem", "mine"]
    assert await site.list_agents("lsb") == ["lsb:web"]
    assert await site.list_agents("ocf") == ["ocf:heartbeat:Filesystem", "ocf:ours:mute", "ocf:ours:slow"]
    assert await site.list_agents("systemd") == ["systemd:apache2", "systemd:data.mount"]
    assert len(await site.list_agents()) == 8


@pytest.mark.parametrize("word", ["ocf:heartbeat:Filesystem", "ocf:Filesystem", "Filesystem"])
async def test_ocf_agent_is_described_from_its_metadata(site: AgentCatalog, tmp_path: Path, word: str) -> None:
    agent = await site.describe(word)
    assert (agent.code, agent.agent_class) == ("", "ocf") and agent.path.endswith("/heartbeat/Filesystem")
    assert agent.metadata.summary == "A web server"
    assert agent.metadata.description_lines == ("Serves.", "", "  Well.")
    root, port = agent.metadata.parameters
    assert (root.name, root.required, root.content_type, root.default, root.summary) == (
        "root",
        True,
        "string",
        None,
        "files",
    )
    assert (port.name, port.required, port.default, port.description) == ("port", False, "80", "Where it listens")
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("word", "cls", "short"),
    [
        ("lsb:web", "lsb", "A web server"),
        ("web", "lsb", "A web server"),
        ("mine", "heartbeat", "what I wrote"),
        ("systemd:apache2", "systemd", "The Apache HTTP Server"),
        ("systemd:data.mount", "systemd", ""),
    ],
)
async def test_scripts_and_units_are_described_from_their_file_contents(
    site: AgentCatalog, word: str, cls: str, short: str
) -> None:
    agent = await site.describe(word)
    assert (agent.code, agent.agent_class, agent.metadata.summary) == ("", cls, short)


@pytest.mark.parametrize(
    ("word", "code", "near"),
    [
        ("ocf:heartbeat:FileSystem", "agent-not-installed-near", "ocf:heartbeat:Filesystem"),
        ("systemd:httpd", "agent-not-installed-near", "systemd:apache2"),
        ("mime", "agent-not-installed-near", "mine"),
        ("httpd", "agent-not-installed-near", "systemd:apache2"),
        ("lsb:nothing-like-it", "agent-not-installed", ""),
        ("notes", "agent-unusable", None),
        ("ocf:heartbeat:../../../secret", "agent-invalid-name", None),
        ("ocf:..:secret", "agent-invalid-name", None),
        ("lsb:../ocf/secret", "agent-invalid-name", None),
        ("systemd:../x", "agent-invalid-name", None),
        ("", "agent-invalid-name", None),
        ("ocf:", "agent-invalid-name", None),
    ],
)
async def test_missing_or_invalid_agent_is_reported_and_nothing_is_run(
    site: AgentCatalog, tmp_path: Path, word: str, code: str, near: str | None
) -> None:
    agent = await site.describe(word)
    assert (agent.code, agent.args.get("closest")) == (code, near)
    assert not (tmp_path / "ran").exists()


async def test_failed_or_timed_out_metadata_call_is_reported(
    site: AgentCatalog, monkeypatch: pytest.MonkeyPatch
) -> None:
    failed = await site.describe("ocf:ours:mute")
    assert (failed.code, failed.args["exit"], failed.args["output"]) == ("agent-invalid-metadata", "5", "no shellfuncs")
    monkeypatch.setattr(catalog, "METADATA_TIMEOUT_S", 1)
    slow = await site.describe("ocf:ours:slow")
    assert (slow.code, slow.args["reason"]) == ("agent-invalid-metadata", "timeout")


BOMB = '<!DOCTYPE a [<!ENTITY a "x">' + "".join(
    f'<!ENTITY {chr(98 + n)} "{f"&{chr(97 + n)};" * 10}">' for n in range(8)
)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "no xml",
        "<",
        "<resource-agent>",
        "<other/>",
        "\x00",
        XML[:-20],
        f"{BOMB}]><resource-agent><shortdesc>&i;</shortdesc></resource-agent>",
        '<!DOCTYPE r [<!ENTITY x SYSTEM "file:///etc/passwd">]>'
        "<resource-agent><shortdesc>&x;</shortdesc></resource-agent>",
    ],
)
def test_malformed_or_malicious_xml_parses_to_none(text: str) -> None:
    assert metadata.parse_ocf_xml(text) is None


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Dummy")
async def test_debian_filesystem_agent_is_listed_and_described(tmp_path: Path) -> None:
    installed = AgentCatalog(AgentPaths(tmp_path), UNIT_SUFFIXES, build_environment("node1", tmp_path, {}), tmp_path)
    assert "ocf:heartbeat:Filesystem" in await installed.list_agents("ocf")
    agent = await installed.describe("ocf:heartbeat:Filesystem")
    assert agent.code == "" and "filesystem" in agent.metadata.summary.lower()
    names = [p.name for p in agent.metadata.parameters]
    assert names[:3] == ["device", "directory", "fstype"] and "options" in names[3:]


@pytest.mark.parametrize(
    ("unit", "drop_in", "wanted"),
    [
        ("TimeoutStartSec=900", "", {"start": 900}),
        ("TimeoutSec=1min 30s", "TimeoutStopSec=5min", {"start": 90, "stop": 300}),
        ("TimeoutStartSec=0", "", {"start": metadata.INFINITE_TIMEOUT_S}),
        ("TimeoutStartSec=900", "TimeoutStartSec=infinity", {"start": metadata.INFINITE_TIMEOUT_S}),
        ("# TimeoutStartSec=900\nTimeoutAbortSec=5", "TimeoutStartSec=a while", {}),
    ],
)
def test_unit_timeouts_are_read_from_unit_file_and_drop_ins(
    tmp_path: Path, unit: str, drop_in: str, wanted: dict[str, int]
) -> None:
    file = tmp_path / "mariadb.service"
    file.write_text(f"[Service]\n{unit}\n")
    (tmp_path / "mariadb.service.d").mkdir()
    (tmp_path / "mariadb.service.d/own.conf").write_text(f"[Service]\n{drop_in}\n")
    assert metadata.read_unit_timeouts(file, [tmp_path]) == wanted
