"""Plan `hbctl cluster setup`: a new cluster, or whatever is missing of one whose setup was interrupted.

A server that already has a configuration with the requested nodes and group defines the cluster: the other hosts get
its files and keys, and it is left as it is, including later changes. A fenced pair may only gain a watchdog.
Nothing is ever taken from a witness. Any other configuration is replaced only on request, and never while hbcored is
running with it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from ipaddress import ip_network

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.channel import ChannelFactory
from hbcore.admin.check.outcomes import list_outcomes
from hbcore.admin.dispatch import ProgressCallback
from hbcore.admin.first_config import InitOptions, check_services, parse_address, parse_option, render_files
from hbcore.admin.groups.overlap import AssumedExclusivity, find_assumed_exclusivity
from hbcore.admin.provision import plan, watchdog
from hbcore.admin.provision.hosts import (
    Host,
    adapt_files,
    attribute_errors,
    check_compatible,
    check_names_unused,
    describe_subnets,
    inspect_host,
    list_common_networks,
)
from hbcore.admin.provision.plan import ProvisionOutcome, ProvisionPlan, ProvisionStep
from hbcore.admin.provision.preflight import check_hosts
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.failover import RunFailoverTest
from hbcore.api.requests.provision import HostSubnet
from hbcore.api.sanitize import sanitize_text
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.config.data_location import NO_STORAGE_CODE
from hbcore.config.load import HBCORE_YAML, parse_draft, parse_valid
from hbcore.config.parsers import hbcore_yaml
from hbcore.config.syntax import values
from hbcore.file_text import decode_text, replace_invalid
from hbcore.host.storage.config_versions import VERSIONED_FILES, FileContents
from hbcore.messages.coded_text import coded, join_sentences
from hbcore.model.config import Address, ClusterConfig, FenceDevice, GroupDef
from hbcore.paths import TUNNEL_KEY
from hbcore.redact import mask_config_line


class SetupOptions(Struct, frozen=True, kw_only=True):
    """The requested cluster. A setting that is empty is chosen automatically, and matches any existing value.

    Attributes:
        servers: The SSH targets of the nodes that run groups. The group prefers the first that runs its services.
        witnesses: The SSH targets of the nodes that only vote.
        cluster_name: The name of a new cluster. One that exists keeps its own.
        address: The virtual IP, in haresources syntax.
        services: The group's other resources. A bare name may also be that of a systemd service.
        name: The group's display name.
        exclusive: The group's `exclusive`: "true" or "false".
        interfaces: The first server's interfaces for heartbeats.
        ping: The address of the ping node.
        profile: The timing profile.
        overwrite: Replace the configuration of hosts that belong to another cluster.
        test_failover: Finally, test the group as `hbctl group test` does.
        fence_agent: The agent of the fence devices that the caller adds afterward. Only the forecast depends on it.
    """

    servers: tuple[str, ...]
    witnesses: tuple[str, ...] = ()
    cluster_name: str = ""
    address: str = ""
    services: tuple[str, ...] = ()
    name: str = ""
    exclusive: str = ""
    interfaces: tuple[str, ...] = ()
    ping: str = ""
    profile: str = ""
    overwrite: bool = False
    test_failover: bool = False
    fence_agent: str = ""


def plan_setup(
    options: SetupOptions, open_host: ChannelFactory, channels: ExitStack, on_progress: ProgressCallback
) -> ProvisionPlan:
    """Inspect the hosts and return what they need. The plan can be run until `channels` is closed.

    Raises:
        ControlError: An option is invalid, or a host is unreachable, unsuitable or a part of another cluster.
    """
    _check_options(options)
    hosts = []
    for target in (*options.servers, *options.witnesses):
        on_progress(make_message("setup-connecting", host=target))
        hosts.append(inspect_host(channels.enter_context(open_host(target))))
    check_compatible(hosts)
    source, files = _choose_configuration(options, hosts)
    newcomers = [host for host in hosts if not host.is_member(files)]
    drafts: dict[str, FileContents] = {host.node: host.files for host in hosts}
    for host in newcomers:
        drafts[host.node] = plan.complete_files(host, adapt_files(files, source, host))
        _check_replaceable(host, drafts[host.node], options)
    status = None
    for host in hosts:
        if host.survey.daemon_running:
            status = plan.read_status(host)
            _check_running_cluster(hosts, status)
    on_progress(make_message("setup-checking"))
    findings = check_hosts(hosts, drafts)
    if source in newcomers:
        findings = [_refuse_database(item) if item.code == NO_STORAGE_CODE else item for item in findings]
    findings += _warn_of_former_peers(hosts, newcomers)
    # Another name does not make it another cluster, which --overwrite would replace.
    if options.cluster_name not in ("", name := parse_draft(files).display_name):
        args = {"name": name, "wanted": options.cluster_name}
        findings.append(DoctorFinding(source.node, "warning", "setup-name-kept", "fix-setup-name-kept", args))
    overlap = None
    if source in newcomers and (assumed := _find_assumed_exclusivity(options, files)):
        overlap = assumed.build_question(files)
        warning = assumed.build_warning(parse_draft(files).groups[0].display_name)
        findings.append(DoctorFinding(source.node, "warning", warning.code, "", text=warning.text))
    summary: list[Message] = []
    steps: list[ProvisionStep] = []
    added_watchdog = ""
    if not plan.has_errors(findings):
        services = plan.plan_services(hosts, files, status)
        findings += plan.list_service_findings(services)
        if newcomers:
            summary.append(plan.describe_key_source(None if source in newcomers else source))
        summary += services.summary
        if len(newcomers) == len(hosts):  # otherwise the cluster already has its timing
            summary += advise_on_profile(options, hosts)
        if newcomers:  # a complete cluster is left as it is
            added_watchdog = watchdog.choose_addition(hosts, files)
            summary += watchdog.describe(parse_draft(files), added_watchdog)
        # In name order, so that the first host accepts only one of two concurrent setups. Witnesses come last, because
        # an interrupted setup resumes only from a server.
        witnesses = parse_draft(files).witnesses
        for host in sorted(hosts, key=lambda host: (host.node in witnesses, host.node)):
            if host in newcomers:
                steps += plan.plan_files(host, drafts[host.node])
            else:
                steps += plan.plan_credential(host, files)
        steps += (step for host in hosts for step in plan.plan_unit(host))
        steps += (step for host in hosts for step in plan.plan_adopt_services(host, services))
        # The owners first, because a daemon that is alone for too long starts the groups itself.
        for host in sorted(hosts, key=lambda host: host.node not in services.owners.values()):
            steps += plan.plan_start(host)
        if steps:
            summary += _list_outcomes(files, services.owners, options.fence_agent)
    return ProvisionPlan(
        nodes=[host.node for host in hosts],
        findings=findings,
        steps=steps,
        summary=summary,
        overlap=overlap,
        is_new_cluster=source in newcomers,
        files={name: _list_settings(data) for name in VERSIONED_FILES if newcomers and (data := files.get(name))},
        verify=partial(_verify, hosts, parse_draft(files), options, added_watchdog),
    )


def _check_options(options: SetupOptions) -> None:
    if len(options.servers) < 2:
        raise ControlError("setup-too-few")
    group_options = {"--name": options.name, "--exclusive": options.exclusive, "--test-failover": options.test_failover}
    for option, value in group_options.items():
        if value and not options.address and not options.services:
            raise ControlError("setup-no-group", option=option)
    if options.cluster_name:
        parse_option("--cluster-name", options.cluster_name, hbcore_yaml.parse_cluster_name)
    if options.address:
        parse_address(options.address)
    if options.ping:
        parse_option("--ping", options.ping, values.parse_host_ipv4)
    check_services(options.services)


def advise_on_profile(options: SetupOptions, hosts: Sequence[Host]) -> list[Message]:
    """Explain when to choose the `vm` profile, if a server is a virtual machine and no profile was requested."""
    virtual = [host.node for host in hosts[: len(options.servers)] if host.survey.is_virtual_machine]
    if options.profile or not virtual:
        return []
    return [make_message("setup-virtual-machines", nodes=", ".join(virtual))]


def _refuse_database(finding: DoctorFinding) -> DoctorFinding:
    """Refuse a new database without storage. The usual advice names an option that setup does not have."""
    return DoctorFinding(finding.node, "error", "setup-database", "")


def _find_assumed_exclusivity(options: SetupOptions, files: FileContents) -> AssumedExclusivity | None:
    """Return what setup must assume about the group of a configuration that it has generated."""
    groups = parse_draft(files).groups
    if options.exclusive or not groups or not groups[0].exclusive:
        return None
    return find_assumed_exclusivity(0, groups[0].resources, groups[0].resources)


def _list_outcomes(files: FileContents, owners: Mapping[str, str], fence_agent: str) -> Iterator[Message]:
    """Yield what a power loss would do to each group. This host need not be a node, so it is not examined."""
    if (config := parse_valid(files)) is None:
        return
    if fence_agent:
        devices = (FenceDevice(node, fence_agent) for node in config.resource_nodes)
        config = replace(config, fencing=(*config.fencing, *devices))
    for outcome in list_outcomes(config, check_host=False, locations=owners):
        text = coded("setup-outcome", outcome=coded(outcome.code, **dict(outcome.args)))
        yield Message(code=outcome.code, text=text)


def _list_settings(data: bytes) -> list[str]:
    lines = replace_invalid(decode_text(data)).splitlines()
    return [
        f"  {sanitize_text(mask_config_line(line).expandtabs())}" for line in lines if line.partition("#")[0].strip()
    ]


# -- The configuration -------------------------------------------------------------------------------------------------


def _choose_configuration(options: SetupOptions, hosts: Sequence[Host]) -> tuple[Host, FileContents]:
    """Return the cluster's configuration, and the host whose interface names it has."""
    requested = _resolve_options(options, hosts)
    files = {name: text.encode() for name, text in render_files(requested).items()}
    servers = sorted(hosts[: len(options.servers)], key=lambda host: not host.survey.daemon_running)
    for host in servers:
        if "ha.cf" in host.files and _is_as_requested(host.files, files, options):
            members = (server.files for server in servers if server.is_member(host.files))
            key = next(contents[TUNNEL_KEY] for contents in (*members, files) if TUNNEL_KEY in contents)
            return host, {TUNNEL_KEY: key, **host.files}
    if len(hosts) == 2 and (device := watchdog.choose_device(hosts, parse_draft(files))):
        requested = replace(requested, pair_watchdog=device)
        files[HBCORE_YAML] = render_files(requested)[HBCORE_YAML].encode()
    if requested.services and (running_on := plan.plan_services(hosts, files, None).running_on):
        files["haresources"] = render_files(replace(requested, prefer=running_on[0]))["haresources"].encode()
    return hosts[0], files


def _resolve_options(options: SetupOptions, hosts: Sequence[Host]) -> InitOptions:
    first = hosts[0]
    servers = hosts[: len(options.servers)]
    vip = _place_address(parse_address(options.address), servers) if options.address else None
    links = tuple(
        (subnet.device, tuple(found.ip for host in hosts if (found := host.find_subnet(subnet.network))))
        for subnet in _select_networks(options, hosts, vip)
    )
    own_addresses = {subnet.ip for host in hosts for subnet in host.survey.subnets}
    services = tuple(_resolve_service(service, first.survey.services) for service in options.services)
    return InitOptions(
        node=first.node,
        peers=tuple(host.node for host in hosts[1:]),
        witnesses=tuple(host.node for host in hosts[len(servers) :]),
        links=links,
        ping=options.ping or (None if first.survey.gateway in ("", *own_addresses) else first.survey.gateway),
        address=vip.spec if vip else None,
        services=services,
        name=options.name or _derive_group_name(services),
        profile=options.profile,
        exclusive=options.exclusive,
        cluster_name=options.cluster_name,
    )


def _resolve_service(spec: str, available: Sequence[str]) -> str:
    """Return a service as haresources names it. A bare name means a systemd unit, unless a script has that name."""
    if spec in available or ":" in spec:
        return spec
    unit = f"systemd:{spec.removesuffix('.service')}"
    is_instance = "@" in spec  # systemd lists the instance of a template only while it is loaded
    return unit if unit in available or is_instance else spec


def _derive_group_name(services: Sequence[str]) -> str:
    """Name a group after its last service: "apache2" for systemd:apache2.service."""
    agent = services[-1].partition("::")[0] if services else "vip"
    return agent.rpartition(":")[2].rpartition("/")[2].partition("@")[0].removesuffix(".service")


def _place_address(vip: Address, servers: Sequence[Host]) -> Address:
    """Fill in the prefix length, and the interface if it has the same name on all servers."""
    if vip.prefix is not None and vip.device is not None:
        return vip
    subnets = [subnet for host in servers if (subnet := host.find_subnet_of(vip.ip))]
    if len(subnets) < len(servers):
        raise ControlError("setup-vip-not-on-subnet", ip=vip.ip, subnets=describe_subnets(servers))
    device = subnets[0].device if len({subnet.device for subnet in subnets}) == 1 else None
    return replace(vip, prefix=vip.prefix or ip_network(subnets[0].network).prefixlen, device=vip.device or device)


def _select_networks(options: SetupOptions, hosts: Sequence[Host], vip: Address | None) -> Iterator[HostSubnet]:
    """Yield the first host's subnet for each heartbeat link: by default the virtual IP's, or else the gateway's."""
    common = list_common_networks(hosts)
    likely = [hosts[0].find_subnet_of(ip) for ip in (vip and vip.ip, hosts[0].survey.gateway) if ip]
    ranked = [*(subnet for subnet in likely if subnet is not None and subnet in common), *common]
    for device in dict.fromkeys(options.interfaces) or [""]:
        if (subnet := next((subnet for subnet in ranked if device in ("", subnet.device)), None)) is None:
            code = "setup-interface-not-shared" if device else "setup-no-common-subnet"
            raise ControlError(code, device=device, subnets=describe_subnets(hosts))
        yield subnet


def _is_as_requested(existing: FileContents, generated: FileContents, options: SetupOptions) -> bool:
    """True if a configuration has the requested nodes and group, and every setting that the options give."""
    config = parse_draft(existing)
    wanted = parse_draft(generated)
    profile = hbcore_yaml.parse(decode_text(existing.get(HBCORE_YAML)))[0].profile
    group = _find_group(config, wanted.groups[0]) if wanted.groups else None
    return (
        (set(config.nodes), set(config.witnesses)) == (set(wanted.nodes), set(wanted.witnesses))
        and (not wanted.groups or (group is not None and options.name in ("", group.title)))
        and (group is None or options.exclusive in ("", str(group.exclusive).lower()))
        and (not options.interfaces or {k.target for k in wanted.links} <= {k.target for k in config.links})
        and options.ping in ("", *config.pings)
        and options.profile in ("", profile or "standard")
    )


def _find_group(config: ClusterConfig, wanted: GroupDef) -> GroupDef | None:
    """Return the group that has all the resources of `wanted`."""

    def identify_resources(group: GroupDef) -> set[object]:
        return {r.address.ip if r.address else (r.agent, r.kind, r.args) for r in group.resources}

    return next((group for group in config.groups if identify_resources(wanted) <= identify_resources(group)), None)


def _check_replaceable(host: Host, files: FileContents, options: SetupOptions) -> None:
    """Raise ControlError if installing `files` would overwrite a configuration against the user's will."""
    config = parse_draft(host.files)
    args = {
        "node": host.node,
        "nodes": ", ".join(config.nodes) or "-",
        "groups": ", ".join(config.display_names.values()) or "-",
    }
    if host.survey.daemon_running:
        raise ControlError("setup-other-cluster-running", **args)
    if not options.overwrite and not host.has_only(files):
        raise ControlError("setup-other-cluster", **args)


def _check_running_cluster(hosts: Sequence[Host], status: ClusterStatus) -> None:
    """Raise ControlError unless a running daemon would accept all hosts. Its ha.cf may have been edited since."""
    nodes = [node.name for node in status.nodes]
    if set(nodes) != {host.node for host in hosts}:
        groups = ", ".join(group.display_name for group in status.groups) or "-"
        raise ControlError("setup-other-cluster-running", node=status.node, nodes=", ".join(nodes), groups=groups)
    check_names_unused(hosts, status)


def _warn_of_former_peers(hosts: Sequence[Host], newcomers: Sequence[Host]) -> Iterator[DoctorFinding]:
    """Yield a warning for each node of a replaced cluster that is left out, and could take its addresses again."""
    former = {node for host in newcomers for node in parse_draft(host.files).nodes}
    for node in sorted(former - {host.node for host in hosts}):
        yield DoctorFinding(node, "warning", "setup-former-peer", "fix-setup-former-peer")


# -- The result --------------------------------------------------------------------------------------------------------


def _verify(
    hosts: Sequence[Host],
    config: ClusterConfig,
    options: SetupOptions,
    added_watchdog: str,
    on_progress: ProgressCallback,
    timeout_s: float,
) -> ProvisionOutcome:
    if idle := [host.node for host in hosts if not host.survey.has_systemd and not host.survey.daemon_running]:
        raise ControlError("setup-start-manually", nodes=", ".join(idle))
    on_progress(make_message("setup-waiting"))
    first = hosts[0]
    status = plan.await_status(first, lambda status: list(_list_pending(status, config)), timeout_s)
    messages = [make_message("setup-ready", nodes=", ".join(config.nodes))]
    messages += [
        make_message("setup-group-running", group=group.display_name, node=group.node)
        for group in status.groups
        if group.state == "started"
    ]
    if added_watchdog:
        watchdog.add(first, added_watchdog, on_progress)
    if options.test_failover:
        groups = (g for g in config.groups if not options.address or _has_address(g, options.address))
        request = RunFailoverTest(group=next(groups).name)
        base = plan.preview(first.node, first.channel, request).base
        with attribute_errors(first.node):
            result = first.channel.apply(request, base, on_progress)
            messages += result.messages
            if result.refusal is not None:
                if result.refusal.code != "group-test-inconclusive":  # a new address may have no service yet
                    raise ControlError.from_message(result.refusal)
                messages.append(result.refusal)
    stopped = [
        make_message("setup-group-pending", group=group.display_name, reason=_join_reasons(group))
        for group in status.groups
        if group.target_state != "started"
    ]
    problems = plan.collect_node_problems(first, config.nodes)
    return ProvisionOutcome(True, messages, [*stopped, *_list_gaps(config), *problems])


def _has_address(group: GroupDef, spec: str) -> bool:
    return any(address.ip == parse_address(spec).ip for address in group.addresses)


def _list_pending(status: ClusterStatus, config: ClusterConfig) -> Iterator[str]:
    yield from plan.list_absent(status, config.nodes)
    for group in status.groups:
        if group.target_state == "started" and group.state not in ("started", "maintenance"):
            reason = _join_reasons(group)
            if group.state == "failed":
                raise ControlError("setup-group-failed", group=group.display_name, reason=reason)
            yield coded("setup-group-pending", group=group.display_name, reason=reason)


def _join_reasons(group: GroupStatus) -> str:
    return join_sentences(message.coded for message in group.all_reasons)


def _list_gaps(config: ClusterConfig) -> Iterator[Message]:
    if any(group.exclusive for group in config.groups):
        for node in config.nodes_without_fencing:
            yield make_message("node-not-fenced", node=node)
