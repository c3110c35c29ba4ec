"""Inspect and prepare this host for `hbctl cluster setup` and `hbctl node add`."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address

import msgspec

from hbcore import __version__
from hbcore.admin import local_daemon, service
from hbcore.admin.change.changeset import find_daemon
from hbcore.admin.change.rollout import query_peers
from hbcore.admin.change.staging import stage_files
from hbcore.admin.check.addresses import probe_addresses
from hbcore.admin.dispatch import AdminContext, answer_query
from hbcore.admin.doctor.collect import collect_facts, try_connect
from hbcore.admin.inventory import list_services
from hbcore.admin.keepalived.importer import KeepalivedFile, read_node
from hbcore.admin.keepalived.scripts import DEFAULT_SCRIPT_USER, is_local_user
from hbcore.admin.keepalived.syntax import ImportReport, parse_file
from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import MountFact, NodeFacts
from hbcore.api.requests.host import CollectFacts
from hbcore.api.requests.provision import (
    HostSubnet,
    HostSurvey,
    InspectDraft,
    KeepalivedFiles,
    LinkProbeResult,
    ProbeAddress,
    ProbeHeartbeats,
    ReadKeepalivedFiles,
    ReadStatus,
    SurveyHost,
)
from hbcore.api.schema.status import ClusterStatus
from hbcore.file_text import encode_text
from hbcore.host.net import procfs_net
from hbcore.host.net.interface_table import read_interfaces
from hbcore.host.services import (
    has_systemd,
    is_virtual_machine,
)
from hbcore.messages.coded_text import coded
from hbcore.paths import get_local_node_name

PROBE_TIMEOUT_S = 8.0  # the hosts may start their probes seconds apart
PROBE_INTERVAL_S = 0.1
PROBE_LINGER_S = 0.3  # keep answering, in case the last reply was lost
ADDRESS_PROBE_GAP_MS = 150


@answer_query.register
def survey_host(request: SurveyHost, context: AdminContext) -> HostSurvey:
    route = procfs_net.find_default_route()
    is_root = os.geteuid() == 0
    return HostSurvey(
        node=get_local_node_name(),
        version=__version__,
        is_root=is_root,
        is_pacemaker=context.is_pacemaker,
        has_systemd=has_systemd(),
        is_virtual_machine=bool(is_virtual_machine()),
        daemon_running=is_root and bool(service.find_pid()),
        gateway=route[0] if route else "",
        subnets=list(_list_subnets()),
        services=[entry.name for entry in list_services(context.config_dir) if not entry.restriction],
    )


def _list_subnets() -> Iterator[HostSubnet]:
    addresses = read_interfaces().addresses  # the kernel lists primary addresses first; only IPv4 has labels
    for network, device in dict.fromkeys(procfs_net.list_connected_subnets()):
        if device != "lo":
            own = (item.ip for item in addresses if item.label == device and ip_address(item.ip) in network)
            yield HostSubnet(network=str(network), device=device, ip=next(own, ""))


@answer_query.register
def inspect_draft(request: InspectDraft, context: AdminContext) -> NodeFacts:
    with stage_files(context.config_dir, request.files) as staging_dir:
        encoded = msgspec.json.encode(collect_facts(staging_dir))
    staged_path, real_path = (msgspec.json.encode(str(path))[1:-1] for path in (staging_dir, context.config_dir))
    facts = msgspec.json.decode(encoded.replace(staged_path, real_path), type=NodeFacts)
    return msgspec.structs.replace(facts, mounts=_add_scans_of_peers(facts.mounts, context))


def _add_scans_of_peers(mounts: Sequence[MountFact], context: AdminContext) -> list[MountFact]:
    """Return the mounts, with the owners that another node has found in those that are not mounted here.

    `hbctl node add` reaches only one member, but must compare the new host's accounts with the files on every disk.
    """
    unmounted = {mount.path for mount in mounts if mount.scan == "unmounted"}
    rollout = find_daemon(context.config_dir) if unmounted else None
    if rollout is None:
        return list(mounts)
    owners = sorted({group.node for group in rollout.groups.values() if group.node in rollout.peers and group.node})
    answers = [item for item in query_peers(rollout, owners, CollectFacts()).values() if isinstance(item, NodeFacts)]
    scans = {mount.path: mount for facts in answers for mount in facts.mounts if mount.scan != "unmounted"}
    return [scans.get(mount.path, mount) if mount.path in unmounted else mount for mount in mounts]


@answer_query.register
def probe_heartbeats(request: ProbeHeartbeats, context: AdminContext) -> LinkProbeResult:
    """Send from an ephemeral port, so that a stateful firewall does not mistake the peers' datagrams for replies."""
    token = request.token.encode()
    heard = set[str]()
    answered = set[str]()
    accepted = set[str]()
    with (
        socket.socket(type=socket.SOCK_DGRAM) as listener,
        socket.socket(type=socket.SOCK_DGRAM) as sender,
        socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as server,
        ThreadPoolExecutor(len(request.targets) + len(request.members) or 1) as pool,
    ):
        try:
            server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            for sock in (listener, server):
                sock.bind(("", request.port if request.sources else 0))
            server.listen()
        except OSError as error:
            raise ControlError("setup-probe-failed", error=error.strerror) from None
        attempts = {ip: pool.submit(try_connect, ip, request.port) for ip in request.members}
        send_at, deadline = 0.0, time.monotonic() + PROBE_TIMEOUT_S
        while (now := time.monotonic()) < deadline:
            if now >= send_at:
                send_at = now + PROBE_INTERVAL_S
                for ip in set(request.targets) - answered:
                    with contextlib.suppress(OSError):  # the target reports the loss
                        sender.sendto(token, (ip, request.port))
            for sock in select.select([listener, sender], [], [], PROBE_INTERVAL_S)[0]:
                with contextlib.suppress(OSError):
                    data, source = sock.recvfrom(len(token) + 1, socket.MSG_DONTWAIT)
                    if data == token and sock is sender:
                        answered.add(source[0])
                    elif data == token and source[0] in request.sources:
                        heard.add(source[0])
                        listener.sendto(token, source)
            for ip in answered.intersection(request.targets) - attempts.keys():  # it is listening now
                attempts[ip] = pool.submit(try_connect, ip, request.port)
            with contextlib.suppress(OSError):
                connection, source = server.accept()
                connection.close()
                accepted.add(source[0])
            if heard & accepted >= set(request.sources) and answered >= set(request.targets):
                deadline = min(deadline, now + PROBE_LINGER_S)
    failures = {ip: attempt.result() for ip, attempt in attempts.items() if attempt.result()}
    return LinkProbeResult(heard=sorted(heard), failed_connections=failures)


@answer_query.register
def probe_address(request: ProbeAddress, context: AdminContext) -> list[str]:
    try:
        ip = str(ip_address(request.ip))
    except ValueError as error:
        raise ControlError("draft-invalid", reason=error) from None
    (result,) = probe_addresses({request.device: [ip]}, ADDRESS_PROBE_GAP_MS)
    if result.error:
        raise ControlError("setup-probe-failed", error=result.error)
    return [reply.mac.hex(":") for reply in result.replies[ip]]


@answer_query.register
def read_status(request: ReadStatus, context: AdminContext) -> ClusterStatus:
    return local_daemon.query(ApiClient.get_full_status) if request.merged else local_daemon.get_status()


@answer_query.register
def read_keepalived_files(request: ReadKeepalivedFiles, context: AdminContext) -> KeepalivedFiles:
    node = get_local_node_name()
    report = ImportReport()
    texts = parse_file(request.path, node, report).texts
    read_node(node, KeepalivedFile(request.path), report)
    for problem in report.finish():
        # The client could not tell that an included file is missing, or that a script is unsafe.
        if problem.location.file not in texts or problem.code == "import-script-unsafe":
            text = coded(problem.code, **dict(problem.args))
            raise ControlError("problem-at", location=problem.location.file, text=text)
    return KeepalivedFiles(
        files={path: encode_text(text) for path, text in texts.items()},
        has_default_user=is_local_user(DEFAULT_SCRIPT_USER),
    )
