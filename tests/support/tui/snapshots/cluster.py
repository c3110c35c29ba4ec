"""A typical cluster of three nodes at a fixed time, in three states.

- healthy: all is well, and the one risk is accepted.
- degraded: node3 has failed and was fenced. A link and a real server are down, and one group is in maintenance.
- partitioned: node1 is cut off and cannot be fenced. It keeps the database, and the others have taken over the rest.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Literal

import msgspec
from msgspec.structs import replace

from hbcore.api.action_commands import format_action
from hbcore.api.node_facts import NodeFacts, ServiceFact
from hbcore.api.requests import alert, config, constraint, fence
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.requests.host import CollectFacts
from hbcore.api.requests.inventory import DescribeGroup, ListGroupDefaults, ListInventory
from hbcore.api.requests.provision import ReadStatus
from hbcore.api.requests.registry import decode_request
from hbcore.api.requests.service_files import (
    DigestServiceFiles,
    KnownService,
    KnownServices,
    ListKnownServices,
    ServiceFile,
)
from hbcore.api.schema.actions import Action, ActionPlan, ActionResponse, PlannedEffect, SettleResult
from hbcore.api.schema.agents import (
    AgentDetails,
    AgentParameter,
    JournalEntry,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
    OutputParams,
)
from hbcore.api.schema.base import ActorInfo, ApiStruct, Message
from hbcore.api.schema.changes import DraftParams, DraftResult, QueryParams
from hbcore.api.schema.events import ClusterEvent, HistoryRecord
from hbcore.api.schema.inventory import (
    DiskInfo,
    GroupConfigInfo,
    GroupDefaults,
    NodeInventory,
    ResourceConfigInfo,
    ServiceInfo,
)
from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.api.schema.protocol import API_VERSION
from hbcore.api.schema.status import (
    Alarm,
    CheckStatus,
    ClusterStatus,
    ConfiguredLink,
    EffectiveSetting,
    FenceDeviceStatus,
    GroupStatus,
    LastServed,
    LinkStatus,
    LocalSettings,
    NodeStatus,
    PingNodeStatus,
    Protection,
    Quorum,
    ReplicaStatus,
    ResourceStatus,
    RiskAcceptance,
    StateOverride,
)
from hbcore.api.server.connection import MAX_FILTERED_EVENTS
from hbcore.messages.coded_text import coded
from tests.support.tui.memory_cluster import FakeCluster

State = Literal["healthy", "degraded", "partitioned", "resyncing"]

NOW = 1_795_339_800.0  # 2026-11-22 09:30:00 UTC
STARTED_AT, FAULT_AT = NOW - 12 * 86400, NOW - 44
NODES = ("node1", "node2", "node3")
WEB, DB, CACHE, PROXY, MAIL = (f"192.168.100.{number}" for number in range(100, 105))
# By ID: the name, the preferred node, and the resources after the address.
GROUPS = {
    WEB: ("web", "node1", {"apache2": "systemd:apache2"}),
    DB: ("db", "node1", {"Filesystem": "ocf:heartbeat:Filesystem", "postgresql": "systemd:postgresql"}),
    CACHE: ("cache", "node2", {"redis": "systemd:redis"}),
    PROXY: ("proxy", "node3", {"ldirectord": "ldirectord"}),
    MAIL: ("mail", "node2", {"postfix": "systemd:postfix"}),
}
LOST_NODE = {"healthy": "", "resyncing": "", "degraded": "node3", "partitioned": "node1"}
FAILED_OVER = {"healthy": "", "resyncing": "", "degraded": PROXY, "partitioned": WEB}  # to node2
FENCE_ERROR = "Connection timed out"
FILES = {
    "ha.cf": b"node node1 node2 node3\nmcast eth0 225.0.0.1\nbcast eth1\nping 192.168.100.254\ndeadtime 3\n",
    "haresources": "".join(
        f"{node} {address} {' '.join(agents.values())}\n" for address, (_, node, agents) in GROUPS.items()
    ).encode(),
    "hbcore.yaml": b"schema: 1\nprofile: vm\n",
}
DIFF = {"ha.cf": ["@@ -4,2 +4,2 @@", " ping 192.168.100.254", "-deadtime 5", "+deadtime 3"]}


def build_message(code: str, **arguments: Any) -> Message:
    return Message(code=code, text=coded(code, **arguments))


# -- Statuses ----------------------------------------------------------------------------------------------------------


def _list_lost_peers(state: State, node: str) -> list[str]:
    return [peer for peer in NODES if peer != node and LOST_NODE[state] in (node, peer)]


def _build_group(state: State, node: str, address: str) -> GroupStatus:
    title, owner, agents = GROUPS[address]
    prefer, since, lost = [owner, *(name for name in NODES if name != owner)], STARTED_AT, _list_lost_peers(state, node)
    if (state, address) == ("resyncing", DB):
        prefer, agents = prefer[:2], {"drbddisk": "script:drbddisk", **agents}
    fields: dict[str, Any] = {"state": "started", "node": owner, "reasons": []}
    if node == LOST_NODE[state] and address == FAILED_OVER[state]:
        fields = {"state": "stopped", "node": None, "reasons": [build_message("why-no-majority", node=node)]}
    elif address == FAILED_OVER[state]:
        fields |= {"node": "node2", "reasons": [build_message("why-peer-lost", peer=owner)]}
    elif owner in lost:
        fields |= {"state": "unknown", "reasons": [build_message("why-waits-for-fencing", previous_owner=owner)]}
    elif (state, address) == ("degraded", MAIL):
        fields |= {"state": "maintenance", "maintenance": "on", "reasons": [build_message("why-maintenance")]}
    if fields["node"] != owner or owner in lost:
        since = FAULT_AT + 3
    resources = [
        ResourceStatus(
            name=name,
            agent=agent,
            state="started" if fields["state"] == "maintenance" else fields["state"],
            node=fields["node"],
            failcount=0,
            detail=f"{address}/24 eth0" if name == address else "",
            since=since,
        )
        for name, agent in {address: "address", **agents}.items()
    ]
    is_exclusive = address == DB
    last_served = {prefer[1]: FAULT_AT - 30 * 86400, owner: since}
    return GroupStatus(
        name=address,
        title=title,
        prefer=prefer,
        protection=_build_protection() if is_exclusive else Protection(level="address", gaps=[]),
        resources=resources,
        exclusive=is_exclusive,
        since=since,
        last_served=[LastServed(node=node, at=last_served.get(node))] if node in prefer else [],
        health={name: "passing" for name in NODES if name not in lost and address in (WEB, CACHE)},
        **fields,
    )


def _build_protection() -> Protection:
    return Protection(level="full", gaps=[Message(code="H5", text=coded("gap-H5"))])


def _iter_links(state: State, node: str) -> Iterator[LinkStatus]:
    for peer in (name for name in NODES if name != node):
        for name, media, rtt_ms in (("eth0", "mcast", 0.4), ("eth1", "bcast", 0.2)):
            link = LinkStatus(name=name, peer=peer, state="up", rtt_ms=rtt_ms, reason=None, media=media)
            if peer in _list_lost_peers(state, node) or (state, name) == ("degraded", "eth1"):
                yield replace(link, state="down", rtt_ms=None, reason=str(coded("link-is-down")), age_ms=47_000.0)
            else:
                yield replace(link, age_ms=40.0)


def _iter_alarms(state: State, node: str) -> Iterator[Alarm]:
    def build(code: str, subject: str, severity: Any = "critical", **arguments: Any) -> Alarm:
        text = coded(code, **arguments)
        return Alarm(code=code, text=text, since=FAULT_AT, subject=subject, severity=severity)

    if node == (lost := LOST_NODE[state]):
        yield build("alarm-no-majority", node, node=node, votes=1, expected=3)
    elif lost:
        if state == "partitioned":
            yield build("alarm-fence-failed", lost, node=lost, error=FENCE_ERROR)
        yield build("alarm-lost-node-quorum", lost, node=lost, votes=2, needed=2)
    if state == "resyncing" and node != "node3":
        yield build("alarm-drbd-resync", DB, "warning", group="db", resource="r0", node="node2")
    if (state, node) == ("degraded", "node2"):
        yield build("alarm-real-server", PROXY, "warning", service=f"{PROXY}:80", node=node, servers="10.0.1.12:80")


def _list_replicas(node: str) -> list[ReplicaStatus]:
    """Return the replicas during a resync from node1 to node2. node3 has none, and cannot see them."""
    source = ReplicaStatus(node="node1", group=DB, resource="r0", promoted_by="drbddisk")
    if node == "node3":
        return [source, replace(source, node="node2")]
    source = replace(source, reported_by=node, state="resyncing", resync_percent=42.5)
    return [
        replace(source, role="Primary", disk="UpToDate", connection="SyncSource"),
        replace(source, node="node2", role="Secondary", disk="Inconsistent", connection="SyncTarget"),
    ]


def build_status(state: State, node: str) -> ClusterStatus:
    """Return the status that one node reports."""
    lost = _list_lost_peers(state, node)
    nodes = [
        NodeStatus(
            name=name,
            state="online" if name not in lost else "unclean" if name == "node1" else "offline",
            contact="self" if name == node else "lost" if name in lost else "two-way",
            version="1.0.0",
            connectivity="none" if name in lost else "ok",
            reasons=[build_message("declared-off", node=name)] if name in lost and state == "degraded" else [],
        )
        for name in NODES
    ]
    error = FENCE_ERROR if state == "partitioned" else ""
    acceptance = RiskAcceptance(
        risk="paused-vm", reason="physical servers", nodes=list(NODES), groups=[DB], by="alice", date="2026-11-10"
    )
    maintenance = StateOverride(
        kind="group-maintenance", subject=MAIL, by="alice", at="2026-11-22T09:10:00Z", reason="postfix upgrade"
    )
    check = CheckStatus(
        node=node, group=WEB, name="site", kind="http", state="passing", since=STARTED_AT, checked_at=NOW - 2
    )
    return ClusterStatus(
        api=API_VERSION,
        cluster="shop",
        node=node,
        coordinator=None,
        generation=41,
        quorum=Quorum(quorate=len(lost) < 2, votes=3 - len(lost), expected=3, mode="majority"),
        protection=_build_protection(),
        nodes=nodes,
        links=list(_iter_links(state, node)),
        groups=[_build_group(state, node, address) for address in GROUPS],
        location_overrides=[],
        at=NOW,
        version="1.0.0",
        pings=[PingNodeStatus(name="192.168.100.254", state="up", rtt_ms=0.3, age_ms=80.0)],
        state_overrides=[maintenance] if state == "degraded" else [],
        alarms=list(_iter_alarms(state, node)),
        settings=[
            EffectiveSetting(option="warntime", value="1 s", source="default", heartbeat_default="10 s"),
            EffectiveSetting(option="deadtime", value="3 s", source="file"),
        ],
        fence_devices=[
            FenceDeviceStatus(
                node=name, agent="fence_ipmilan", checked_at=NOW - 20, error=error if name in lost else ""
            )
            for name in NODES
        ],
        checks=[replace(check, output="HTTP 200"), replace(check, group=CACHE, name="redis", kind="tcp")],
        replicas=_list_replicas(node) if state == "resyncing" else [],
        local_settings=LocalSettings(
            links=[
                ConfiguredLink(name="eth0", directive="mcast eth0 225.0.0.1", port=694),
                ConfiguredLink(name="eth1", directive="bcast eth1", port=694),
            ],
            pings=["192.168.100.254"],
        ),
        accepted_risks=[] if state == "degraded" else [acceptance],
    )


# -- Events ------------------------------------------------------------------------------------------------------------


def list_events(state: State, node: str) -> list[ClusterEvent]:
    """Return the events that one node knows of, oldest first."""
    events: list[ClusterEvent] = []

    def add(
        at: float, where: str, code: str, subject: str, kind: Any, severity: Any = "info", **arguments: Any
    ) -> None:
        group = GROUPS[subject][0] if subject in GROUPS else ""
        text = coded(code, **{"node": subject, "group": group, **arguments})
        event = ClusterEvent(id=len(events) + 1, at=at, node=where, code=code, text=text, subject=subject)
        events.append(replace(event, kind=kind, severity=severity))

    for name in NODES[1:]:
        add(STARTED_AT - 4, "node1", "peer-two-way", name, "node")
    for address, (_, owner, _) in GROUPS.items():
        add(STARTED_AT, owner, "group-started", address, "start")
    add(NOW - 3600, "node1", "config-applied", "", "config", version=3, user="alice")
    if lost := LOST_NODE[state]:
        add(FAULT_AT, "node2", "peer-lost", lost, "node", "error", seconds=3)
        add(FAULT_AT + 0.1, "node2", "fencing", lost, "fence", "warning")
        if state == "degraded":
            add(FAULT_AT + 1.9, "node2", "fenced", lost, "fence")
        else:
            add(FAULT_AT + 0.2, lost, "group-stopped", WEB, "stop", "warning", why=coded("cause-no-quorum"))
        add(FAULT_AT + 2, "node2", "taken-over", FAILED_OVER[state], "move", "warning", node="node2", peer=lost)
        add(FAULT_AT + 3, "node2", "group-started", FAILED_OVER[state], "start")
        if state == "partitioned":
            add(FAULT_AT + 20, "node2", "fence-failed", lost, "fence", "error", error=FENCE_ERROR)
    return [event for event in events if event.at < FAULT_AT or event.node not in _list_lost_peers(state, node)]


# -- Queries -----------------------------------------------------------------------------------------------------------


def _build_agent(name: str, summary: str, *parameters: tuple[str, bool, str | None, str]) -> AgentDetails:
    """Return an agent's metadata. Each parameter is given as (name, required, default, summary)."""
    described = [
        AgentParameter(name=key, required=required, type="string", default=default, summary=text, description="")
        for key, required, default, text in parameters
    ]
    return AgentDetails(name=name, kind="ocf", path="", summary=summary, description=[], parameters=described)


PGSQL = _build_agent(
    "ocf:heartbeat:pgsql",
    "Manages a PostgreSQL database instance",
    ("pgdata", True, None, "Path to the data directory"),
    ("pgport", False, "5432", "Port on which PostgreSQL listens"),
    ("monitor_password", False, None, "Password of the monitor user"),
)
IPMI = _build_agent(
    "fence_ipmilan",
    "Fence agent for IPMI",
    ("ip", True, None, "IP address or hostname of fencing device"),
    ("username", False, None, "Login name"),
    ("password", False, None, "Login password or passphrase"),
    ("ipport", False, "623", "TCP/UDP port to use for connection with device"),
)
SERVICES = {
    "systemd:apache2": "The Apache HTTP Server",
    "systemd:nginx": "A high performance web server and a reverse proxy server",
    "systemd:mariadb": "MariaDB database server",
}
VERSIONS = [
    config.VersionSummary(number=number, at=at, by=user, command=command, reason=reason)
    for number, at, user, command, reason in (
        (3, NOW - 3600, "alice", "hbctl config set deadtime 3", "faster failover"),
        (2, STARTED_AT + 600, "bob", "hbctl fence add node3 fence_ipmilan ip=10.0.9.3 password=****", ""),
        (1, STARTED_AT - 60, "root", "hbctl cluster setup node1 node2 node3", ""),
    )
]
FENCE_DEVICES = [
    fence.FenceDeviceInfo(node=name, level=1, agent=IPMI.name, params={"ip": f"10.0.9.{name[-1]}", "username": "admin"})
    for name in NODES
]
ANSWERS: dict[type[QueryRequest[Any]], object] = {
    config.ListVersions: config.ConfigHistory(path="/etc/ha.d", versions=VERSIONS, is_current=True),
    config.DiffConfig: config.ConfigDiff(version=3, files={"ha.cf": ["--- ha.cf", "+++ ha.cf", *DIFF["ha.cf"]]}),
    config.ShowConfig: config.ConfigFiles(version=3, files=FILES),
    config.ListSettings: [
        config.SettingInfo(key="profile", values=["vm"], effective="vm", choices=["fast", "standard", "vm"]),
        config.SettingInfo(key="keepalive", values=[], effective="250 ms"),
        config.SettingInfo(key="warntime", values=[], effective="1 s"),
        config.SettingInfo(key="deadtime", values=["3"], effective="3 s"),
        config.SettingInfo(key="auto_failback", values=[], effective="on", choices=["on", "off"]),
        config.SettingInfo(key="ping", values=["192.168.100.254"], effective="192.168.100.254"),
    ],
    alert.ListAlertRecipients: [alert.AlertRecipient(name="ops", node="node1", target="https://chat.example.org")],
    constraint.ListConstraints: [constraint.ConstraintInfo(group="mail", kind="runs-with", other="cache")],
    fence.ListFenceDevices: fence.FencingInfo(
        devices=FENCE_DEVICES, methods=dict.fromkeys(NODES, "device"), findings=[]
    ),
    fence.ListFenceAgents: [
        fence.FenceAgentInfo(name="fence_apc", summary="Fence agent for APC over telnet/ssh"),
        fence.FenceAgentInfo(name=IPMI.name, summary=IPMI.summary),
    ],
    fence.DescribeFenceAgent: IPMI,
    ListKnownServices: KnownServices(
        servers=list(NODES), services=[KnownService(name="apache2", group="web", nodes=list(NODES))]
    ),
}


APACHE_JOURNAL = (  # the age in seconds, the program and the message
    (1801, "systemd", "Starting apache2.service - The Apache HTTP Server..."),
    (1801, "apachectl", "(98)Address already in use: AH00072: make_sock: could not bind to address [::]:80"),
    (1801, "apachectl", "AH00015: Unable to open logs"),
    (1801, "systemd", "apache2.service: Failed with result 'exit-code'."),
    (1790, "systemd", "Started apache2.service - The Apache HTTP Server."),
)


class ShopNode(FakeCluster):
    """One node of the cluster. It previews every command and change, but its state never changes."""

    def __init__(self, state: State, node: str) -> None:
        super().__init__(build_status(state, node))
        self.state = state
        self.log = list_events(state, node)
        self.reachable = [name for name in NODES if name not in _list_lost_peers(state, node)]
        self.records = [
            HistoryRecord(at=STARTED_AT - 4, snapshot=build_status("healthy", node)),
            *(HistoryRecord(at=event.at, event=event) for event in self.log),
            HistoryRecord(at=FAULT_AT + 3, snapshot=self.current_status),
        ]
        self.records.sort(key=lambda record: record.at)
        up = LvsServer(endpoint="10.0.1.11:80", state="up", since=STARTED_AT, detail="HTTP 200", connections=120)
        down = replace(up, state="down", since=NOW - 300, detail="HTTP 503", connections=0)
        servers = [up, replace(down if state == "degraded" else up, endpoint="10.0.1.12:80")]
        service = LvsService(endpoint=f"{PROXY}:80", scheduler="wlc", servers=servers)
        director = next(group.node for group in self.current_status.groups if group.name == PROXY)
        self.lvs_directors = [
            LvsDirector(node=name, file="ldirectord.cf", serving=name == director, services=[service])
            for name in self.reachable
        ]

    def get_status_for_merging(self) -> ClusterStatus:
        return self.get_status()

    def get_status(self) -> ClusterStatus:
        return self.current_status

    def get_events(self, since: float | None, limit: int, *, local_only: bool) -> list[ClusterEvent]:
        """Add a failure for the log page alone. It is the only screen that has the node search its events."""
        events = super().get_events(since, limit, local_only=local_only)
        if limit != MAX_FILTERED_EVENTS:
            return events
        text = coded("start-failed", group="web", resource="apache2", node="node1", detail="exit code 1")
        return [*events, ClusterEvent(id=99, at=NOW - 1800, node="node1", code="start-failed", text=text, subject=WEB)]

    async def get_journal(self, params: JournalParams) -> JournalExcerpt:
        if params.after or params.resource != "apache2":
            return JournalExcerpt(node=params.node, cursor=params.after, files=[])
        entries = [JournalEntry(at=NOW - age_s, source=source, text=text) for age_s, source, text in APACHE_JOURNAL]
        return JournalExcerpt(node=params.node, unit="apache2.service", entries=entries, cursor="1", files=[])

    async def get_output(self, params: OutputParams, *, local_only: bool) -> list[OperationOutput]:
        output = OperationOutput(
            group=params.group,
            resource=params.resource,
            operation="start",
            outcome="ok",
            exit_code=0,
            detail="",
            at=STARTED_AT,
            duration_ms=310.0,
            lines=["Started The Apache HTTP Server."],
            node="node1",
        )
        return [output] if params.resource == "apache2" else []

    async def describe_agent(self, name: str) -> AgentDetails:
        return PGSQL if name == PGSQL.name else _build_agent(name, "")

    async def handle_config_request(self, method: str, params: ApiStruct) -> Any:
        match params:
            case QueryParams():
                answer = self._answer_query(decode_request(bytes(params.request), QueryRequest))
                return msgspec.Raw(msgspec.json.encode(answer))
            case DraftParams():
                return self._preview_change(decode_request(bytes(params.request), ChangeRequest))
        raise NotImplementedError(method)

    def _answer_query(self, request: QueryRequest[Any]) -> object:
        match request:
            case DescribeGroup():
                title, node, agents = GROUPS[request.group]
                members = [ResourceConfigInfo(name=name) for name in (request.group, *agents)]
                resources = [request.group, *agents.values()]
                return GroupConfigInfo(preferred_node=node, resources=resources, title=title, members=members)
            case ListGroupDefaults():
                options = {"exclusive": "false", "failback": "manual", "guard": "auto"}
                return GroupDefaults(options=options, members=[{"monitor_interval": "10s"}] * len(request.resources))
            case ListInventory():
                services = [ServiceInfo(name=name, summary=text) for name, text in SERVICES.items()]
                disk = DiskInfo(path="/dev/disk/by-label/data", device="/dev/sdb1", fs="xfs", size=1 << 36)
                agents_found = [ServiceInfo(name=PGSQL.name, summary=PGSQL.summary)]
                return [
                    NodeInventory(node=name, services=services, disks=[disk], agents=agents_found)
                    for name in self.reachable
                ]
            case CollectFacts():
                return self._collect_facts()
            case ReadStatus():
                return self.current_status
            case DigestServiceFiles():
                is_edited = self.state != "healthy" and self.current_status.node == "node2"
                path = "/etc/apache2/sites-enabled/shop.conf"
                return [ServiceFile(service="apache2", path=path, state="read", digest="b" if is_edited else "a")]
        return ANSWERS[type(request)]

    def _collect_facts(self) -> NodeFacts:
        status = self.current_status
        is_misconfigured = self.state != "healthy" and status.node == "node2"
        return NodeFacts(
            node=status.node,
            uname=status.node,
            config_dir="/etc/ha.d",
            nodes=list(NODES),
            resolved_addresses=["192.168.100.1"],
            daemon_running=True,
            local_groups=[group.display_name for group in status.groups if group.node == status.node],
            alarms=[alarm.code for alarm in status.alarms],
            services=[ServiceFact("db", "postgresql", "postgresql.service", True, False)] if is_misconfigured else [],
        )

    def _preview_change(self, request: ChangeRequest) -> DraftResult:
        draft = DraftResult(
            command=request.format_command(), files=DIFF, down=[name for name in NODES if name not in self.reachable]
        )
        if request.COMMAND != "group add":
            return draft
        start = PlannedEffect(kind="start", subject="site", node="node2")
        return replace(draft, files={"haresources": ["+node2 192.168.100.110"]}, effects=[start])

    async def plan_action(self, action: Action) -> ActionPlan:
        plan = await super().plan_action(action)
        is_last = action.verb in ("standby", "if-off") and len(self.reachable) == 2
        other = next((name for name in self.reachable if name != action.node), "")
        plan = replace(plan, command=format_action(action, self.current_status.display_names))
        return replace(plan, warnings=[build_message("no-backup-left", node=other)] if is_last else [])

    def _destination(self, action: Action, group: GroupStatus) -> str | None:
        reachable = [name for name in group.prefer if name in self.reachable]
        return super()._destination(action, replace(group, prefer=reachable))

    def plan_effects(self, action: Action) -> list[PlannedEffect]:
        if action.verb == "standby" and action.node is not None:
            message = build_message("mode-standby", node=action.node)
            effects = super().plan_effects(action)
            return [replace(item, message=message) if item.kind == "mode" else item for item in effects]
        if action.verb != "fence" or action.node is None:
            return super().plan_effects(action)
        message = build_message("declared-off", node=action.node)
        moves = super().plan_effects(replace(action, verb="if-off"))
        return [PlannedEffect(kind="mode", subject=action.node, message=message), *moves]

    async def execute_action(self, action: Action, actor: ActorInfo) -> ActionResponse:
        return ActionResponse(accepted=True, plan=await self.plan_action(action), command_id=1)

    async def wait_settled(self, command_id: int, timeout_s: float) -> SettleResult:
        return SettleResult(done=True, ok=True, messages=[], elapsed_ms=840.0)
