"""Test OCF agent lookup and execution, using Debian's resource-agents and a test agent that prints its input."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from hbcore.agents import ocf
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, MissingAgent, ResolvedAgent, find_agent
from hbcore.agents.runner import ResourceRunner
from hbcore.host import clock
from hbcore.host.net.vip import VipManager
from hbcore.host.netlink.client import NetlinkClient
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.messages import format_message
from hbcore.model.config import SECOND, WRAPPER_PARAMETERS, Resource
from hbcore.model.events import OperationOutcome

TIMEOUT_NS = 20 * SECOND
ECHO_AGENT = """#!/bin/sh
env | grep -E '^(OCF_|HA_RSCTMP)' | sort
echo "args: $*"
exit $OCF_RESKEY_exit
"""


class AgentSandbox:
    """A temporary OCF root with a test provider, and runners that use it."""

    def __init__(self, folder: Path, netlink: NetlinkClient) -> None:
        self.folder, self.netlink = folder, netlink
        self.root = folder / "ocf"
        self.agent("tells", ECHO_AGENT)
        (folder / "resource.d").mkdir()
        (folder / "output").mkdir()

    def agent(self, name: str, text: str, provider: str = "ours", mode: int = 0o755) -> Path:
        path = self.root / "resource.d" / provider / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        return path

    def places(self, root: Path | None = None) -> AgentPaths:
        return AgentPaths(self.folder, None, (), root or self.root)

    def runner(self, root: Path | None = None) -> ResourceRunner:
        return ResourceRunner(
            node="node1",
            paths=self.places(root),
            output_dir=self.folder / "output",
            addresses=VipManager(self.netlink, []),
            now_ns=clock.now_ns,
            format_message=format_message,
            secrets=SecretResolver(self.folder),
        )


@pytest_asyncio.fixture
async def site(tmp_path: Path) -> AsyncIterator[AgentSandbox]:
    netlink = NetlinkClient()
    yield AgentSandbox(tmp_path, netlink)
    netlink.close()


def echo_resource(*params: str) -> Resource:
    return Resource("web-data", "ocf", "ours:tells", params)


async def test_agent_gets_parameters_in_environment_and_action_as_only_argument(site: AgentSandbox) -> None:
    result = await site.runner().run(
        1, echo_resource("device=/dev/sdb1", "options=rw,noatime", "exit=0"), "start", TIMEOUT_NS
    )
    assert result.outcome is OperationOutcome.OK
    for line in (
        f"HA_RSCTMP={site.folder}/rsctmp",
        "OCF_RESKEY_CRM_meta_timeout=20000",
        "OCF_RESKEY_device=/dev/sdb1",
        "OCF_RESKEY_options=rw,noatime",
        "OCF_RESOURCE_INSTANCE=hbc3ff6908-tells",  # an upgrade that changes this loses track of running services
        "OCF_RESOURCE_PROVIDER=ours",
        "OCF_RESOURCE_TYPE=tells",
        "args: start",
    ):
        assert line in (site.folder / "output/hbc3ff6908-tells.out").read_text().splitlines(), line


@pytest.mark.parametrize(
    ("code", "outcome"),
    [
        (7, OperationOutcome.NOT_INSTALLED),
        (6, OperationOutcome.NOT_READY),
        (0, OperationOutcome.NOT_READY),
        (1, OperationOutcome.NOT_READY),
    ],
)
async def test_only_a_monitor_runs_without_its_secret_and_can_only_show_absence(
    site: AgentSandbox, code: int, outcome: OperationOutcome
) -> None:
    calls = site.folder / "calls"
    site.agent("db", f'#!/bin/sh\necho "$1 ${{OCF_RESKEY_password-unset}}" >>{calls}\nexit $OCF_RESKEY_exit\n')
    resource = Resource("db", "ocf", "ours:db", (f"exit={code}", "password=****"), secrets=(("password", "missing"),))
    results = [await site.runner().run(1, resource, action, TIMEOUT_NS) for action in ("start", "stop", "status")]
    assert [result.outcome for result in results] == [OperationOutcome.FAILED, OperationOutcome.UNKNOWN, outcome]
    assert calls.read_text() == "monitor unavailable\n"


@pytest.mark.parametrize(
    ("code", "outcome"),
    [
        (0, OperationOutcome.RUNNING),
        (1, OperationOutcome.FAILED),
        (2, OperationOutcome.FAILED),
        (3, OperationOutcome.FAILED),
        (4, OperationOutcome.FAILED),
        (5, OperationOutcome.STOPPED),
        (6, OperationOutcome.FAILED),
        (7, OperationOutcome.STOPPED),
        (8, OperationOutcome.FAILED),
        (9, OperationOutcome.FAILED),
        (126, OperationOutcome.UNKNOWN),
        (190, OperationOutcome.RUNNING),
        (191, OperationOutcome.FAILED),
    ],
)
async def test_monitor_outcome_depends_only_on_exit_code(
    site: AgentSandbox, code: int, outcome: OperationOutcome
) -> None:
    site.agent("tells", ECHO_AGENT + "echo running OK\n")
    result = await site.runner().run(1, echo_resource(f"exit={code}"), "status", TIMEOUT_NS)
    assert result.outcome is outcome
    assert result.is_hard_error == (code in (2, 4, 5, 6))


@pytest.mark.parametrize(
    ("code", "outcome"), [(0, OperationOutcome.OK), (1, OperationOutcome.FAILED), (7, OperationOutcome.FAILED)]
)
async def test_start_and_stop_succeed_only_with_exit_code_0(
    site: AgentSandbox, code: int, outcome: OperationOutcome
) -> None:
    for operation in ("start", "stop"):
        assert (await site.runner().run(1, echo_resource(f"exit={code}"), operation, TIMEOUT_NS)).outcome is outcome


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Dummy")
async def test_debian_dummy_agent_starts_and_stops(site: AgentSandbox) -> None:
    dummy = Resource("Dummy", "ocf", "heartbeat:Dummy", (f"state={site.folder}/state",))
    run = site.runner(ocf.DEFAULT_ROOT).run
    assert (await run(1, dummy, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED
    assert (await run(2, dummy, "start", TIMEOUT_NS)).outcome is OperationOutcome.OK
    assert (site.folder / "state").exists()
    assert (await run(3, dummy, "status", TIMEOUT_NS)).outcome is OperationOutcome.RUNNING
    assert (await run(4, dummy, "stop", TIMEOUT_NS)).outcome is OperationOutcome.OK
    assert (await run(5, dummy, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Dummy")
async def test_agent_tells_instances_apart_by_their_parameters_and_not_their_names(site: AgentSandbox) -> None:
    """Names are equal in different groups, and change when a group gets a second resource of the type."""
    run = site.runner(ocf.DEFAULT_ROOT).run
    await run(1, Resource("Dummy", "ocf", "heartbeat:Dummy", ("fake=a",)), "start", TIMEOUT_NS)
    renamed = Resource("ocf:heartbeat:Dummy::fake=a", "ocf", "heartbeat:Dummy", ("fake=a",))
    namesake = Resource("Dummy", "ocf", "heartbeat:Dummy", ("fake=b",))
    assert (await run(2, renamed, "status", TIMEOUT_NS)).outcome is OperationOutcome.RUNNING
    assert (await run(3, namesake, "status", TIMEOUT_NS)).outcome is OperationOutcome.STOPPED


def test_missing_heartbeat_wrapper_resolves_to_its_ocf_agent(site: AgentSandbox) -> None:
    path = site.agent("Filesystem", "#!/bin/sh\n", "heartbeat")
    mount = Resource("Filesystem", "script", "Filesystem", ("/dev/sdb1", "/srv", "ext4"))
    params = ("device=/dev/sdb1", "directory=/srv", "fstype=ext4")
    assert find_agent(mount, site.places()) == ResolvedAgent(AgentClass.OCF, path, params, "heartbeat:Filesystem")
    script = site.folder / "resource.d/Filesystem"
    script.write_text("#!/bin/sh\n")
    script.chmod(0o755)
    assert find_agent(mount, site.places()) == ResolvedAgent(AgentClass.HEARTBEAT, script, mount.args), (
        "an installed wrapper takes precedence"
    )


def test_wrapper_with_too_many_arguments_is_not_resolved(site: AgentSandbox) -> None:
    site.agent("Delay", "#!/bin/sh\n", "heartbeat")
    assert isinstance(find_agent(Resource("Delay", "script", "Delay", ("1", "2")), site.places()), MissingAgent)


@pytest.mark.parametrize("kind", WRAPPER_PARAMETERS)
@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Dummy")
def test_wrapper_parameters_exist_in_the_debian_agent(kind: str) -> None:
    path = ocf.DEFAULT_ROOT / "resource.d/heartbeat" / kind
    text = path.read_text(errors="replace") if path.exists() else ""
    for name in WRAPPER_PARAMETERS[kind] if text else ():
        assert f'name="{name}"' in text, f"{kind} has no parameter {name}"


def test_missing_agent_gets_a_suggestion_and_non_executable_agent_is_reported(site: AgentSandbox) -> None:
    missing = find_agent(Resource("tels", "ocf", "ours:tels"), site.places())
    assert missing == MissingAgent("agent-missing", "ours:tels", str(site.root / "resource.d/ours/tels"), "ours:tells")
    site.agent("plain", "#!/bin/sh\n", mode=0o644)
    broken = find_agent(Resource("plain", "ocf", "ours:plain"), site.places())
    assert isinstance(broken, MissingAgent) and broken.code == "script-not-executable"


def test_common_provider_does_not_make_agents_similar(site: AgentSandbox) -> None:
    provider = site.root / "resource.d/heartbeat"
    provider.mkdir(exist_ok=True)
    (provider / "tomcat").touch(0o755)
    assert ocf.suggest_agent("heartbeat:LVM-activate", site.root) == ""
    assert ocf.suggest_agent("hartbeat:Tomcat", site.root) == "heartbeat:tomcat"


def test_wrapper_without_its_agent_is_reported_as_that_missing_agent(site: AgentSandbox) -> None:
    missing = find_agent(Resource("Raid1", "script", "Raid1", ("/etc/mdadm.conf", "/dev/md0")), site.places())
    assert missing == MissingAgent("agent-missing", "Raid1", str(site.root / "resource.d/heartbeat/Raid1"))


def test_units_and_init_scripts_are_resolved_by_agent_class(site: AgentSandbox) -> None:
    units, init = site.folder / "units", site.folder / "init.d"
    units.mkdir()
    init.mkdir()
    for name in ("apache2.service", "getty@.service"):
        (units / name).write_text("[Unit]\n")
    (init / "mydb").write_text("#!/bin/sh\n")
    (init / "mydb").chmod(0o755)
    paths = AgentPaths(site.folder, init, (units,), site.root)

    def resolve(agent: str, kind: str) -> ResolvedAgent | MissingAgent:
        return find_agent(Resource(kind, agent, kind), paths)

    assert resolve("systemd", "apache2.service") == ResolvedAgent(
        AgentClass.SYSTEMD, units / "apache2.service", (), "apache2.service"
    )
    assert resolve("systemd", "getty@tty1.service") == ResolvedAgent(
        AgentClass.SYSTEMD, units / "getty@.service", (), "getty@tty1.service"
    )
    assert resolve("systemd", "httpd.service") == MissingAgent(
        "unit-missing", "httpd.service", suggestion="apache2.service"
    )
    assert resolve("lsb", "mydb") == ResolvedAgent(AgentClass.LSB, init / "mydb")
    assert resolve("lsb", "mydbb") == MissingAgent("script-missing", "mydbb", suggestion="mydb")


async def test_agent_gets_the_interval_of_a_recurring_monitor(site: AgentSandbox) -> None:
    site.agent("tells", '#!/bin/sh\n[ "$OCF_RESKEY_CRM_meta_interval" = 2000 ]\n')
    result = await site.runner().run(1, echo_resource(), "status", TIMEOUT_NS, interval_ns=2 * SECOND)
    assert result.outcome is OperationOutcome.RUNNING


async def test_deleted_scratch_directory_is_created_again(site: AgentSandbox) -> None:
    site.agent("tells", '#!/bin/sh\ntouch "$HA_RSCTMP/state"\n')
    runner = site.runner()
    runner.scratch_dir.rmdir()
    assert (await runner.run(1, echo_resource(), "start", TIMEOUT_NS)).outcome is OperationOutcome.OK
