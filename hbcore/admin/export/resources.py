"""Translate groups and their resources.

Each resource gets the agent that hbcored uses on this host, with the same parameters and, if possible, the same
instance name. Pacemaker's probe therefore finds a resource that hbcored has started. Pacemaker passes no arguments to
scripts and cannot run those in resource.d, so the OCF agent in `scripts/script-agent` runs them.
"""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path
from xml.etree.ElementTree import Element, SubElement

from hbcore.admin.export.conversion import Conversion, add_attributes, format_duration
from hbcore.agents import lookup, ocf, route
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import AgentPaths, MissingAgent, ResolvedAgent
from hbcore.agents.systemd import SystemdDriver
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, SECOND, Address, GroupDef, OnFail, Resource, SourceLocation
from hbcore.pacemaker.cib import policies
from hbcore.pacemaker.cib.primitives import VIP_AGENT, PrimitiveSpec
from hbcore.paths import get_config_dir
from hbcore.redact import find_secrets

SCRIPT_AGENT = ("ocf", "hbcore", "script")
MAX_SCRIPT_ARGUMENTS = 16  # as in scripts/script-agent
_UNSUPPORTED_UNITS = (".target", ".slice")  # Pacemaker would append ".service"
# Agents of resource-agents 4.12 that use their instance name at most for messages and for files in HA_RSCTMP, which a
# handover renames. For others it can be the name of a PID file or a container.
_RENAMEABLE_AGENTS = frozenset(
    f"{ocf.DEFAULT_PROVIDER}:{kind}"
    for kind in (
        "Delay", "Dummy", "Filesystem", "LVM-activate", "MailTo", "Raid1", "SendArp", "exportfs", "mysql", "pgsql",
        "portblock",
    )
)  # fmt: skip


def add_groups(conversion: Conversion, paths: AgentPaths) -> None:
    """Add a `group` element for each group. `paths` is where this host's agents are looked up."""
    for group in conversion.config.groups:
        element = SubElement(conversion.resources, "group", {"id": conversion.group_ids[group.name]})
        for resource in (*group.resources, *group.disabled):
            if (primitive := _build_member(conversion, group, resource, paths)) is not None:
                conversion.members[group.name, resource.name] = primitive
                element.append(primitive)
        if all(resource.kind == lookup.LVS_SYNC_DAEMON_SWAP for resource in group.resources):
            conversion.error(group.location, "export-no-agent", resource=group.resources[0].name)
        if conversion.handover is not None and group.name in conversion.handover.stopped:
            add_attributes(element, "meta_attributes", {"target-role": "Stopped"})
        if group.hooks:
            conversion.warning(
                conversion.source.locate_option(group, "hooks"), "export-hooks", group=group.display_name
            )


def _build_member(conversion: Conversion, group: GroupDef, resource: Resource, paths: AgentPaths) -> Element | None:
    """Return the primitive for a resource, or report why there is none."""
    location = conversion.source.locate_resource(group, resource)
    stop_ns = resource.policy.stop_ns
    if resource.address is not None:
        resource_id = conversion.claim_id(f"ip-{resource.address.ip}")
        primitive = conversion.build_primitive(resource_id, _describe_address(resource.address), location)
    else:
        agent = _find_agent(conversion, resource, paths, location)
        secrets = conversion.read_secrets(resource.secrets, location)
        if agent is None or (spec := _describe_agent(conversion, resource, agent, secrets, location)) is None:
            return None
        uses_instance_name = _uses_instance_name(agent)
        preferred_id = resource.instance_name if uses_instance_name else resource.name
        resource_id = conversion.claim_id(preferred_id, f"{conversion.group_ids[group.name]}-{spec.short_name}")
        if uses_instance_name and resource_id != preferred_id:
            conversion.block_handover(location, "export-instance-renamed", resource=resource.name, id=resource_id)
        if resource.is_source_address and conversion.handover is not None:
            conversion.error(location, "export-source-address", resource=resource.name)
        secret_names = [
            name
            for name, value in spec.parameters.items()
            if name in secrets or (spec.agent == SCRIPT_AGENT and (name.startswith("env") or find_secrets([value])))
        ]
        primitive = conversion.build_primitive(resource_id, spec, location, secret_names)
        if spec.agent[0] == "systemd" and agent.name.endswith(".service"):
            # hbcored waits as long as the unit allows. Pacemaker would fence the node as soon as its own timeout ends.
            stop_ns = max(stop_ns, round(asyncio.run(SystemdDriver().read_stop_limit(agent.name)) * SECOND))
    _apply_policy(primitive, resource, stop_ns)
    _report_unsupported_policy(conversion, resource, location)
    if resource in group.disabled:
        add_attributes(primitive, "meta_attributes", {"target-role": "Stopped"})
    if resource.check is not None:
        conversion.warning(resource.check.location, "export-resource-check", resource=resource.name)
    return primitive


def _describe_address(address: Address) -> PrimitiveSpec:
    parameters = {
        "ip": address.ip,
        "cidr_netmask": str(address.prefix or ""),
        "nic": address.device or "",
        "iflabel": address.label or "",
        "broadcast": address.broadcast or "",
    }
    if ":" in address.ip:  # docs/design/addresses.md#lifetimes
        parameters |= {"nodad": "true", "preferred_lft": "0"}
    return PrimitiveSpec(VIP_AGENT, parameters)


def _find_agent(
    conversion: Conversion, resource: Resource, paths: AgentPaths, location: SourceLocation
) -> ResolvedAgent | None:
    """Return the resource's agent. This host need not be a node, so the usual place is assumed for a missing one."""
    found = lookup.find_stock_agent(resource, paths)
    if not isinstance(found, MissingAgent):
        return found
    wrapper = ocf.resolve_wrapper(resource.kind, resource.args) if resource.agent == "script" else None
    if found.code == "director-file-missing":
        assumed = ResolvedAgent(AgentClass.DIRECTOR, Path(found.path))
    elif resource.agent == "systemd":
        assumed = ResolvedAgent(AgentClass.SYSTEMD, Path(resource.kind), (), resource.kind)
    elif resource.agent == "ocf" or wrapper:
        name, args = wrapper or (resource.kind, resource.args)
        assumed = ResolvedAgent(AgentClass.OCF, ocf.find(name, paths.ocf_root)[0], args, name)
    elif found.path:  # the script exists, but cannot be run: an init script of that name could be something else
        conversion.error(location, "export-script-unusable", path=found.path)
        return None
    else:
        assumed = ResolvedAgent(AgentClass.LSB, lookup.INIT_DIR / resource.kind, resource.args)
    conversion.block_handover(location, "export-agent-assumed", resource=resource.name, path=assumed.path)
    return assumed


def _describe_agent(
    conversion: Conversion, resource: Resource, agent: ResolvedAgent, secrets: dict[str, str], location: SourceLocation
) -> PrimitiveSpec | None:
    """Return Pacemaker's agent with the real values of its parameters, or report that there is none."""
    arguments = route.add_protocol(agent.args) if agent.name == route.AGENT else agent.args
    pairs = [arg.partition("=") for arg in arguments]
    if agent.kind is AgentClass.OCF:
        provider, _, kind = agent.name.partition(":")
        return PrimitiveSpec(("ocf", provider, kind), {name: value for name, _, value in pairs} | secrets)
    if agent.kind is AgentClass.SYSTEMD and not agent.name.endswith(_UNSUPPORTED_UNITS):
        return PrimitiveSpec(("systemd", "", agent.name.removesuffix(".service")))
    if agent.kind is AgentClass.LSB and not agent.args and not secrets:
        conversion.note(location, "export-script-status", resource=resource.name)
        return PrimitiveSpec(("lsb", "", resource.kind))
    path = _get_installed_path(conversion, agent.path)
    is_script = agent.kind in (AgentClass.LSB, AgentClass.HEARTBEAT)
    if is_script and max(len(agent.args), len(secrets)) <= MAX_SCRIPT_ARGUMENTS and all(agent.args):
        conversion.note(location, "export-script-status", resource=resource.name)
        args = [name + equals + (secrets.get(name, value) if equals else "") for name, equals, value in pairs]
        numbered = {f"arg{number}": arg for number, arg in enumerate(args, 1)}
        for number, (name, _) in enumerate(resource.environment_secrets, 1):
            numbered[f"env{number}"] = f"{name}={secrets.get(name, '')}"
        return PrimitiveSpec(SCRIPT_AGENT, {"path": path, "style": agent.kind.value, **numbered})
    if agent.kind is AgentClass.DRBD:
        conversion.error(location, "export-drbd", name=resource.drbd_resource)
    elif resource.kind == lookup.LDIRECTORD:
        conversion.block_handover(location, "export-ldirectord")
        return PrimitiveSpec(("ocf", ocf.DEFAULT_PROVIDER, lookup.LDIRECTORD), {"configfile": path})
    elif resource.kind == lookup.LVS_SYNC_DAEMON_SWAP:
        conversion.warning(location, "export-omitted", setting=resource.kind)
    else:
        conversion.error(location, "export-no-agent", resource=resource.name)
    return None


def _get_installed_path(conversion: Conversion, path: Path) -> str:
    """Return the path that a file has on the nodes. The exported directory may be a copy of their configuration."""
    directory = conversion.source.directory
    return str(get_config_dir() / path.relative_to(directory) if path.is_relative_to(directory) else path)


def _uses_instance_name(agent: ResolvedAgent) -> bool:
    """True if the agent may not recognize its service under another instance name."""
    if agent.kind is AgentClass.OCF and agent.name not in _RENAMEABLE_AGENTS:
        with contextlib.suppress(OSError):  # a missing agent has been reported
            return b"RESOURCE_INSTANCE" in agent.path.read_bytes()
    return False


def _report_unsupported_policy(conversion: Conversion, resource: Resource, location: SourceLocation) -> None:
    if not resource.policy.has_status:
        conversion.error(location, "export-no-status", resource=resource.name)
    if resource.policy.per_node:
        conversion.error(location, "export-per-node", resource=resource.name)
    if resource.policy.settle_ns > DEFAULT_RESOURCE_POLICY.settle_ns:
        conversion.warning(location, "export-settle", resource=resource.name)
    if resource.kill_after_ns:
        conversion.warning(location, "export-kill-after", resource=resource.name)


def _apply_policy(primitive: Element, resource: Resource, stop_ns: int) -> None:
    policy = resource.policy
    is_ignored = resource.is_notifier or policy.on_fail is OnFail.IGNORE
    policies.set_policy(
        primitive,
        {
            "monitor_interval": format_duration(policy.monitor_ns) if policy.monitor_ns else "",
            "start_timeout": format_duration(policy.start_ns),
            "stop_timeout": format_duration(stop_ns),
            "monitor_timeout": format_duration(policy.status_ns),
            "failure_timeout": format_duration(policy.failure_timeout_ns),
            "on_fail": OnFail.IGNORE if is_ignored else policy.on_fail,
            "restarts": "" if is_ignored else str(policy.restarts),
        },
    )
    for operation in () if policy.monitor_ns else primitive.iterfind("operations/op[@name='monitor']"):
        operation.set("interval", "0s")  # only the probe remains; a disabled monitor would raise a lasting alarm
    for operation in primitive.iter("op") if resource.is_notifier else ():
        operation.set("on-fail", "ignore")  # a mail that cannot be sent must not block the group or fence the node
