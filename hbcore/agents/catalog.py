"""List and describe the agents that are installed on this node.

Requests are served one at a time, and are limited in time and size. The only thing ever executed is the `meta-data`
action of an OCF agent. Names are validated, so that they cannot refer to a file outside the agent directories.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from msgspec import Struct, field

from hbcore.agents import metadata, ocf, output
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, MissingAgent, ResolvedAgent, find_agent, find_stock_agent, find_unit_name
from hbcore.agents.metadata import AgentMetadata
from hbcore.agents.script import ScriptRun
from hbcore.agents.search_path import MAX_DIR_ENTRIES, iter_executables
from hbcore.model.config import SECOND, WRAPPER_PARAMETERS, Resource
from hbcore.model.events import OperationOutcome

EMPTY_METADATA = AgentMetadata()
DRBD_METADATA = AgentMetadata(
    "Promote a DRBD resource (built in): drbddisk::RESOURCE",
    (
        "Start makes the resource Primary, provided that its data is current. Stop makes it Secondary.",
        "The resource must be defined in drbd.conf, and brought up by drbd.service. No script is used.",
    ),
)
AGENT_CLASSES = ("script", "lsb", "ocf", "systemd")
METADATA_TIMEOUT_S = 10
MAX_HEADER_BYTES = 64 << 10  # how much of a script or unit file is searched for its description
# cannot leave a directory
_AGENT_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@\\+-]*(:[A-Za-z0-9_][A-Za-z0-9_.@\\+-]*)*")


class AgentCatalogEntry(Struct, frozen=True):
    """The result of `AgentCatalog.describe`.

    Attributes:
        path: The agent's file, or "" if none was found.
        agent_class: An `AgentClass` value, or "" if there is no usable agent.
        metadata: The agent's description and parameters.
        code: The message code of the error, or "" on success.
        args: The arguments of that message.
    """

    path: str = ""
    agent_class: str = ""
    metadata: AgentMetadata = EMPTY_METADATA
    code: str = ""
    args: Mapping[str, str] = field(default_factory=dict)


class AgentCatalog:
    """The agents that are installed on this node."""

    def __init__(
        self, paths: AgentPaths, unit_suffixes: Sequence[str], environment: Mapping[str, str], scratch_dir: Path
    ) -> None:
        """Create the catalog. Nothing is read until it is queried.

        Args:
            paths: Where to search for agents.
            unit_suffixes: The suffixes of the unit types that can be resources, such as ".service".
            environment: The base environment for OCF agents, from `script.build_environment`.
            scratch_dir: The directory for the state files of OCF agents (HA_RSCTMP).
        """
        self._paths = paths
        self._unit_suffixes = tuple(unit_suffixes)
        self._environment = environment
        self._scratch_dir = scratch_dir
        self._lock = asyncio.Lock()

    async def list_agents(self, agent_class: str = "") -> list[str]:
        """Return the agents' names in haresources syntax, sorted by class and then by name.

        `agent_class` is one of AGENT_CLASSES, or "" for all of them.
        """
        async with self._lock:
            return await asyncio.to_thread(self._list_agents, agent_class)

    async def find_unit(self, resource: Resource) -> str:
        """Return the name of the systemd unit that runs a resource, or ""."""
        if resource.address is not None:
            return ""
        if resource.agent == "systemd":  # its journal remains after the unit file is gone
            return resource.kind
        return await asyncio.to_thread(lambda: find_unit_name(find_agent(resource, self._paths)))

    async def describe(self, spec: str) -> AgentCatalogEntry:
        """Return an agent's metadata, or an entry with the reason why it is not available.

        `spec` is ocf:PROVIDER:TYPE, systemd:UNIT, lsb:SCRIPT, or a script name that is looked up as in heartbeat.
        """
        resource = self._parse_resource(spec)
        if resource is None:
            return AgentCatalogEntry(code="agent-invalid-name", args={"value": spec})
        async with self._lock:
            agent = await asyncio.to_thread(find_stock_agent, resource, self._paths)
            if isinstance(agent, MissingAgent):
                return _describe_missing(spec, agent, resource.agent)
            if agent.kind is AgentClass.DRBD:
                return AgentCatalogEntry(str(agent.path), agent.kind, DRBD_METADATA)
            if agent.kind is AgentClass.OCF:
                return await self._query_metadata(agent)
            return AgentCatalogEntry(str(agent.path), agent.kind, await asyncio.to_thread(_read_header, agent.path))

    # -- Listing agents ------------------------------------------------------------------------------------------------

    def _list_agents(self, agent_class: str) -> list[str]:
        listers: dict[str, Callable[[], Iterator[str]]] = {
            "script": self._iter_scripts,
            "lsb": self._iter_lsb_scripts,
            "ocf": self._iter_ocf_agents,
            "systemd": self._iter_units,
        }
        selected = [class_name for class_name in AGENT_CLASSES if agent_class in ("", class_name)]
        return [
            name
            for class_name in selected
            for name in sorted(set(itertools.islice(listers[class_name](), MAX_DIR_ENTRIES)))
        ]

    def _iter_scripts(self) -> Iterator[str]:
        """Yield the scripts in `resource.d`, and heartbeat's wrapper names whose OCF agent is installed."""
        yield from iter_executables(self._paths.config_dir / "resource.d")
        for kind in WRAPPER_PARAMETERS:
            if not ocf.find(f"{ocf.DEFAULT_PROVIDER}:{kind}", self._paths.ocf_root)[1]:
                yield kind

    def _iter_lsb_scripts(self) -> Iterator[str]:
        if self._paths.init_dir is not None:
            yield from (f"lsb:{name}" for name in iter_executables(self._paths.init_dir))

    def _iter_ocf_agents(self) -> Iterator[str]:
        yield from (f"ocf:{name}" for name in ocf.iter_agents(self._paths.ocf_root))

    def _iter_units(self) -> Iterator[str]:
        for directory in self._paths.unit_dirs:
            with contextlib.suppress(OSError), os.scandir(directory) as entries:
                for entry in itertools.islice(entries, MAX_DIR_ENTRIES):
                    if entry.name.endswith(self._unit_suffixes):
                        yield f"systemd:{entry.name.removesuffix('.service')}"

    # -- Describing an agent -------------------------------------------------------------------------------------------

    def _parse_resource(self, spec: str) -> Resource | None:
        """Return a resource that uses the agent `spec`, for the lookup, or None if the name is invalid."""
        agent_class, colon, name = spec.partition(":")
        if not colon or agent_class not in AGENT_CLASSES:
            agent_class = "script"
            name = spec
        if _AGENT_NAME.fullmatch(name) is None:
            return None
        if agent_class == "ocf":
            provider, colon, kind = name.rpartition(":")
            name = f"{provider or ocf.DEFAULT_PROVIDER}:{kind}"
            return Resource(kind, agent_class, name)
        if agent_class == "systemd" and not name.endswith(self._unit_suffixes):
            name += ".service"
        return Resource(name, agent_class, name)

    async def _query_metadata(self, agent: ResolvedAgent) -> AgentCatalogEntry:
        timeout_ns = METADATA_TIMEOUT_S * SECOND
        ocf_env = ocf.build_environment(agent.name, "-", (), timeout_ns, self._scratch_dir, self._paths.ocf_root)
        run = ScriptRun(agent.path, agent.kind, (), "meta-data", {**self._environment, **ocf_env})
        result = await run.execute(timeout_ns)
        path = str(agent.path)
        parsed = (
            await asyncio.to_thread(metadata.parse_ocf_xml, result.stdout)
            if result.outcome is OperationOutcome.OK
            else None
        )
        if parsed is None:
            exit_code = "-" if result.exit_code is None else str(result.exit_code)
            summary = output.summarize_output(result.output) or "-"
            return AgentCatalogEntry(
                path,
                agent.kind,
                code="agent-invalid-metadata",
                args={
                    "path": path,
                    "exit": exit_code,
                    "reason": result.reason or "-",
                    "output": summary,
                },
            )
        return AgentCatalogEntry(path, agent.kind, parsed)


def _describe_missing(spec: str, missing: MissingAgent, agent_class: str) -> AgentCatalogEntry:
    if not missing.code.endswith("-missing"):
        return AgentCatalogEntry(missing.path, code="agent-unusable", args={"path": missing.path})
    suggestion, agent_class = (
        (missing.suggestion, agent_class) if missing.suggestion else (missing.suggested_unit, "systemd")
    )
    if suggestion and agent_class != "script":
        suggestion = f"{agent_class}:{suggestion.removesuffix('.service')}"
    return AgentCatalogEntry(
        code="agent-not-installed-near" if suggestion else "agent-not-installed",
        args={"value": spec, "closest": suggestion},
    )


def _read_header(path: Path) -> AgentMetadata:
    try:
        with path.open("rb") as file:
            return metadata.parse_header(file.read(MAX_HEADER_BYTES).decode("utf-8", "replace"))
    except OSError:
        return AgentMetadata()
