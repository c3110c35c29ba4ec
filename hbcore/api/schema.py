"""The control API's shapes: what `hbctl --json` prints and what the windows are built from.

Owns names and types of every message on the control socket, which grow by additions: nothing is renamed.
Invariant: a client with the same API MAJOR understands every message; unknown fields are ignored.
Must not know the engine, sockets or screens.

Wire: JSON-RPC 2.0, one message a line. The server's first line is a `Hello`. Requests: {"jsonrpc": "2.0", "id": 1,
"method": "status", "params": {}}. After "subscribe" the server sends notifications {"method": "status", "params":
Status} (at each change and at least once a second) and {"method": "event", "params": Event}.

Texts are English. A field such as `text_ref` has the code and arguments of the text beside it; see `TextStruct`.
"""

from __future__ import annotations

from typing import ClassVar, Literal

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import force_setattr

from hbcore.messages.coded_text import CodedText, MessageRef, is_within_limits, with_ref

API_VERSION = "1.0"

NodeState = Literal["online", "standby", "maintenance", "offline", "joining", "unclean", "fencing"]
LinkState = Literal["up", "late", "one-way", "down"]
GroupState = Literal["started", "starting", "stopped", "stopping", "failed", "blocked", "unknown"]
ProtectionLevel = Literal["full", "address", "classic", "none"]
Role = Literal["viewer", "operator", "admin"]
Scope = Literal["all", "local", "foreign", "failback"]
Operation = Literal["start", "stop", "status"]
AgentClass = Literal["script", "lsb", "ocf", "systemd"]


class ApiStruct(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Base of all messages: immutable, keyword-only; unknown fields are ignored when read."""


class TextStruct(ApiStruct, frozen=True, kw_only=True):
    """Base of the structures that carry a message.

    The field named by `TEXT_FIELD` has the text. The field with the suffix "_ref" has the code and arguments, from
    which a client translates it. Assigning a `CodedText` to the first fills in the second. The reference is absent for
    free text, and is dropped if it is too large. Its code may differ from the structure's own `code`.
    """

    TEXT_FIELD: ClassVar[str] = "text"

    def __post_init__(self) -> None:
        name = self.TEXT_FIELD
        text = getattr(self, name)
        if isinstance(text, CodedText):
            force_setattr(self, name, str(text))
            force_setattr(self, f"{name}_ref", text.ref)
        ref = getattr(self, f"{name}_ref")
        if ref is not UNSET and not is_within_limits(ref):
            force_setattr(self, f"{name}_ref", UNSET)

    def __hash__(self) -> int:
        return hash(getattr(self, self.TEXT_FIELD))  # the default would fail on the reference, which is a dict

    @property
    def coded(self) -> str:
        """The text with its reference attached, for use in another message."""
        ref = getattr(self, f"{self.TEXT_FIELD}_ref")
        return with_ref(getattr(self, self.TEXT_FIELD) or "", None if ref is UNSET else ref)


class Message(TextStruct, frozen=True, kw_only=True):
    """A code with its sentence beside it."""

    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET


class Quorum(ApiStruct, frozen=True, kw_only=True):
    """`forced`: an operator has forced quorum on the answering node; `quorate` is then true without a majority."""

    quorate: bool
    votes: int
    expected: int
    mode: str
    forced: bool = False


class Protection(ApiStruct, frozen=True, kw_only=True):
    level: ProtectionLevel
    holes: list[Message]


class Alarm(TextStruct, frozen=True, kw_only=True):
    """Something a person must know now. `since` unix seconds; `about`: node, group or link name."""

    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    since: float
    about: str = ""
    severity: Literal["warning", "critical"] = "warning"


class NodeStatus(ApiStruct, frozen=True, kw_only=True):
    """`heard`: how the answering node hears it: "self" | "two-way" | "one-way" | "lost" | "left" | "never"."""

    name: str
    state: NodeState
    heard: str = "self"
    incarnation: int = 0
    version: str = ""
    why: list[Message] = []
    failures: int = 0
    control: str = "none"  # ok | no | suspended | none : can that node reach its reference address
    unreachable: Message | None = None  # why its events and output are not to be had here
    definition: str = ""  # of what it runs by; equal where the nodes agree
    alarms: list[Alarm] = []  # of another node, as summarized in its heartbeats; see Status.all_alarms
    unverified: list[Message] = []  # its periodic checks that have no current result


class LinkStatus(TextStruct, frozen=True, kw_only=True):
    """As seen by the answering node. `age_ms`: since the last beat on it."""

    TEXT_FIELD: ClassVar[str] = "reason"

    name: str
    peer: str
    state: LinkState
    rtt_ms: float | None
    reason: str | None
    reason_ref: MessageRef | UnsetType = UNSET
    media: str = ""
    age_ms: float | None = None
    late: int = 0  # late or lost beats in the last 5 minutes


class FenceDeviceStatus(TextStruct, frozen=True, kw_only=True):
    """A device that switches a node off, as this node finds it. `asked`: when it last was, unix seconds; `error`: why
    it did not answer.
    """

    TEXT_FIELD: ClassVar[str] = "error"

    node: str
    agent: str
    asked: float | None = None
    error: str = ""
    error_ref: MessageRef | UnsetType = UNSET


class PingNodeStatus(ApiStruct, frozen=True, kw_only=True):
    """A ping node. Where a node does not reach it, that node takes nothing over."""

    name: str
    state: Literal["up", "down"]
    rtt_ms: float | None = None
    age_ms: float | None = None


class ResourceStatus(TextStruct, frozen=True, kw_only=True):
    TEXT_FIELD: ClassVar[str] = "detail"

    name: str
    agent: str
    state: str  # started | starting | stopped | stopping | failed | unknown
    node: str | None
    failcount: int
    detail: str = ""  # e.g. "192.168.100.100/24 eth0:0" or the script's path
    detail_ref: MessageRef | UnsetType = UNSET
    since: float | None = None  # unix seconds of the last state change
    why: list[Message] = []


class CloneInstance(ApiStruct, frozen=True, kw_only=True):
    """One of the nodes on which a clone runs. `role`: promoted | unpromoted | "". `state`: as Resource.state."""

    node: str
    role: str = ""
    state: str = "started"


class GroupStatus(ApiStruct, frozen=True, kw_only=True):
    """`title`: what people call it, "" where it has only the name of its first resource. `kind`: with Pacemaker
    group | resource | clone | promotable | bundle | fencing (a device that switches nodes off), else "". `node`: None
    also where it runs on several nodes, which `placements` lists then.
    """

    name: str
    title: str = ""
    state: GroupState
    node: str | None
    prefer: list[str]
    protection: Protection
    why: list[Message]
    resources: list[ResourceStatus]
    weight: Literal["light", "heavy"] = "heavy"
    weight_why: Message | None = None
    epoch: int = 0
    since: float | None = None
    wanted: Literal["started", "stopped"] = "started"
    failback: str = "auto"
    kind: str = ""
    placements: list[CloneInstance] = []
    takeover: Literal["auto", "manual"] = "auto"  # "manual": if its node is lost, it waits for an operator
    failover_blocker: Message | None = None  # why it could not fail over now; only set while it is started

    @property
    def display_name(self) -> str:
        """How people know it."""
        return self.title or self.name

    @property
    def is_down(self) -> bool:
        """It should run, and does not; one that is on its way, or of which nobody knows, is not down."""
        return self.wanted == "started" and self.state in ("stopped", "failed", "blocked")

    @property
    def nodes(self) -> list[str]:
        """Where it runs."""
        return list(dict.fromkeys(instance.node for instance in self.placements)) or ([self.node] if self.node else [])


class LocationOverride(ApiStruct, frozen=True, kw_only=True):
    group: str
    node: str
    kind: Literal["pin", "ban"]
    by: str  # "" where it is not known, as is `at`
    at: str  # ISO 8601, UTC
    expires: str | None
    reason: str | None


class StateOverride(ApiStruct, frozen=True, kw_only=True):
    """What an operator ordered, and what holds until somebody takes it back: beside `rules` a node in "standby" or a
    group that is "stopped". `at`: as in Rule.
    """

    kind: str
    subject: str
    by: str = ""
    at: str = ""
    reason: str = ""


class Acknowledgment(ApiStruct, frozen=True, kw_only=True):
    """Somebody has seen the alarm of this `code` and `about`. `at`: unix seconds. It ends with the alarm."""

    code: str
    about: str
    by: str
    at: float
    reason: str = ""


class EffectiveSetting(ApiStruct, frozen=True, kw_only=True):
    """A timing or policy value: whose choice it is; where the files left it out, the profile it comes from and
    heartbeat's own default.
    """

    option: str
    value: str
    source: Literal["file", "ours"]
    heartbeats: str | None = None
    profile: str | None = None


class ClusterStatus(ApiStruct, frozen=True, kw_only=True):
    """One immutable snapshot. `at`: unix seconds when the node made it; the reader shows its age."""

    api: str
    cluster: str
    node: str
    coordinator: str | None
    generation: int
    quorum: Quorum
    protection: Protection
    nodes: list[NodeStatus]
    links: list[LinkStatus]
    groups: list[GroupStatus]
    rules: list[LocationOverride]
    at: float = 0.0
    version: str = ""
    pings: list[PingNodeStatus] = []
    standing: list[StateOverride] = []
    alarms: list[Alarm] = []
    acknowledged: list[Acknowledgment] = []
    values: list[EffectiveSetting] = []
    power: list[FenceDeviceStatus] = []
    counters: dict[str, int] = {}  # datagrams by class
    pending: int = 0  # commands not settled yet

    @property
    def all_alarms(self) -> list[Alarm]:
        """The answering node's own `alarms`, followed by those that the other nodes report."""
        return [*self.alarms, *(alarm for node in self.nodes for alarm in node.alarms)]

    @property
    def software(self) -> str:
        """What runs the cluster, with its version."""
        return self.version if " " in self.version else f"hbcore {self.version}".strip()


class ActorInfo(ApiStruct, frozen=True, kw_only=True):
    """Who asked. uid and login uid are what the kernel says; the rest is what the tool says of itself."""

    uid: int | None = None
    login: int | None = None
    name: str = ""
    ssh: str = ""
    tool: str = ""
    reason: str = ""


class ClusterEvent(TextStruct, frozen=True, kw_only=True):
    """`at`, `node` and `id` name it, whoever tells it; `id` grows. `at`: unix seconds. `kind` decides its glyph."""

    id: int
    at: float
    node: str
    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    severity: Literal["info", "warning", "error"] = "info"
    kind: Literal["link", "failure", "fence", "move", "standby", "start", "stop", "config", "node", "other"] = "other"
    about: str = ""
    actor: ActorInfo | None = None


class StatusDelta(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """What is different in a Status since the one before. Of nodes, links and groups only those that changed; the rest
    is whole, or None where it is as it was.
    """

    nodes: list[NodeStatus] = []
    links: list[LinkStatus] = []
    groups: list[GroupStatus] = []
    quorum: Quorum | None = None
    protection: Protection | None = None
    rules: list[LocationOverride] | None = None
    standing: list[StateOverride] | None = None
    pings: list[PingNodeStatus] | None = None
    alarms: list[Alarm] | None = None
    acknowledged: list[Acknowledgment] | None = None
    values: list[EffectiveSetting] | None = None
    power: list[FenceDeviceStatus] | None = None
    version: str | None = None


class HistoryRecord(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """What a node wrote down at one moment: all of its status, what changed in it, or an event. `booted`: the machine
    was started since the record before.
    """

    at: float
    whole: ClusterStatus | None = None
    changes: StatusDelta | None = None
    event: ClusterEvent | None = None
    booted: bool = False


class HistoryParams(ApiStruct, frozen=True, kw_only=True):
    """What `node` wrote down around `at`, in unix seconds; "": the node that is asked."""

    at: float
    node: str = ""


class HistorySegment(ApiStruct, frozen=True, kw_only=True):
    """Records in their order, the first of which is whole, unless there are none. `until`: when the next part begins,
    in unix seconds; None: this is the newest. `before`: when the former part began; None: this is the oldest. `now`: by
    that node's clock.
    """

    node: str
    records: list[HistoryRecord] = []
    until: float | None = None
    before: float | None = None
    now: float = 0.0


class PlannedEffect(ApiStruct, frozen=True, kw_only=True):
    """One line of a plan. `outage_ms` None: not known yet."""

    kind: Literal["stop", "start", "move", "keep", "rule", "mode", "blocked"]
    subject: str
    node: str | None = None
    to: str | None = None
    outage_ms: float | None = None
    said: Message | None = None


class ActionPlan(ApiStruct, frozen=True, kw_only=True):
    """What an action would do, from the state `generation`. `refused` set: it would not be done, and why.

    `level` is how it has to be confirmed (1 at once, 2 plan dialog, 3 type the name, 4 type and countdown).
    `undo` has the hbctl lines that take it back, with " && " between them, "" where there are none.
    """

    action: str
    command: str
    generation: int
    effects: list[PlannedEffect]
    warnings: list[Message]
    refused: Message | None
    level: int
    undo: str = ""


class Action(ApiStruct, frozen=True, kw_only=True):
    """A request to act.

    `verb`: standby | online | takeover | group-start | group-stop | group-move | group-clear | cleanup | fence;
    force-quorum; acknowledge, which says that somebody has seen `alarm` (its code, a space, and what it is about); and
    group-inherit, by which hbctl lets orders follow a group whose name changes in the files. Two verbs can only be
    previewed: if-off (a node fails) and shutdown (hbcored stops on this node).

    `resource`: of `group`, for cleanup; for group-inherit the group's former name. `also`: further nodes that are
    lost at the same time, for if-off.

    `generation`: the plan's, when it came from one; the node refuses a stale one
    ("state-changed").
    """

    verb: str
    node: str | None = None
    group: str | None = None
    scope: Scope = "all"
    reason: str = ""
    generation: int | None = None
    confirm_off: bool = False
    tool: str = ""
    resource: str | None = None
    also: list[str] = []
    alarm: str = ""


class ActionResponse(ApiStruct, frozen=True, kw_only=True):
    """Answer to "act": accepted (and the plan that runs), or refused. `ticket` is waited for with "settled"."""

    accepted: bool
    plan: ActionPlan
    ticket: int = 0


class SettleResult(ApiStruct, frozen=True, kw_only=True):
    """Answer to "settled" {ticket, timeout_s}: done is False where it timed out; `said` says what is missing."""

    done: bool
    ok: bool
    said: list[Message]
    elapsed_ms: float = 0.0


class BackendCapabilities(ApiStruct, frozen=True, kw_only=True):
    """What the engine behind the socket can do. `verbs`: of Action. `edits`: of groups in the files: add, edit, delete.
    `answers`: what else it can be asked: output, fence-agents. `scopes`: of standby and takeover. `options`: those of
    `hbctl group add` which the form has as fields.
    """

    engine: str
    verbs: list[str]
    edits: list[str] = []
    answers: list[str] = []
    scopes: list[str] = msgspec.field(default_factory=lambda: ["all", "local", "foreign", "failback"])
    options: list[str] = msgspec.field(default_factory=lambda: ["home", "name", "note"])


class ServerHello(ApiStruct, frozen=True, kw_only=True):
    """First line of the server on socket and stdio."""

    product: str
    version: str
    api: str
    role: Role
    node: str = ""
    cluster: str = ""
    abilities: BackendCapabilities | None = None  # None: a daemon that is older than this question


class EmptyPayload(ApiStruct, frozen=True, kw_only=True):
    """Parameters of a method that takes none, and the answer of one that has nothing to say."""


class HelloParams(ApiStruct, frozen=True, kw_only=True):
    """Who speaks. `role` only lowers what the kernel granted; of `ssh` (SSH_CONNECTION) the first word counts.
    `node`: another node, whose daemon asks; it gets only what this one knows by itself.
    """

    role: Role | None = None
    tool: str = ""
    ssh: str = ""
    node: str = ""


class EventsParams(ApiStruct, frozen=True, kw_only=True):
    """Events at or after `since` (unix seconds; None: all kept), the newest `limit` of them, oldest first."""

    since: float | None = None
    limit: int = 100


class SettleParams(ApiStruct, frozen=True, kw_only=True):
    """Wait until the action behind `ticket` (Outcome) is through, at most `timeout_s` seconds."""

    ticket: int
    timeout_s: float = 60.0


class OutputParams(ApiStruct, frozen=True, kw_only=True):
    """Of a resource of `group`; `operation` None: of each."""

    group: str
    resource: str
    operation: Operation | None = None


class OperationOutput(TextStruct, frozen=True, kw_only=True):
    """The last run of an operation on `node`. `outcome`: ok | failed | running | stopped | unknown; `exit`:
    the exit code, negative for a signal, None where there was none; `said`: the outcome's sentence. `lines`: the last
    64 KiB of what it printed; a line too long for one goes on in the next. `at`: unix seconds of its end.
    """

    TEXT_FIELD: ClassVar[str] = "said"

    group: str
    resource: str
    operation: Operation
    outcome: str
    exit: int | None
    said: str
    said_ref: MessageRef | UnsetType = UNSET
    at: float
    took_ms: float
    lines: list[str]
    node: str = ""


class AgentsParams(ApiStruct, frozen=True, kw_only=True):
    """`kind` None: of each class. `fencing`: only those that switch nodes off, which Pacemaker has."""

    kind: AgentClass | None = None
    fencing: bool = False


class AgentParams(ApiStruct, frozen=True, kw_only=True):
    """`name`: as in haresources: ocf:heartbeat:Filesystem, systemd:apache2, lsb:x, or a plain word. With Pacemaker also
    stonith:fence_ipmilan.
    """

    name: str


class AgentParameter(ApiStruct, frozen=True, kw_only=True):
    """`default` None: it has none."""

    name: str
    required: bool
    type: str
    default: str | None
    short: str
    about: str


class AgentDetails(ApiStruct, frozen=True, kw_only=True):
    """`kind`: heartbeat | lsb | ocf | systemd, how it is asked. `problem`: why there is nothing more to say; `about`:
    lines. `parameters`: the required ones first.
    """

    name: str
    kind: str
    path: str
    short: str
    about: list[str]
    parameters: list[AgentParameter]
    problem: Message | None = None


class NodeChange(ApiStruct, frozen=True, kw_only=True):
    """What changes in the `node` and `ucast` lines of ha.cf, the rest of which is each node's own. `add`, `drop`:
    names, "" for none. `ucast`: lines of the new node, without their first word. `gone`: addresses whose lines go.
    """

    add: str = ""
    drop: str = ""
    ucast: list[str] = []
    gone: list[str] = []


class ConfigVersionInfo(ApiStruct, frozen=True, kw_only=True):
    """haresources and hbcore.yaml as somebody left them. `id`: the same on all nodes; "" for files that were edited by
    hand since the last version. `digest`: of both files. `at`: unix seconds.
    `what`: the command line. `files`: by name, None where there is none; only in answer to "version". `nodes`: what
    changes with it in each node's ha.cf.
    """

    id: str
    digest: str
    at: float = 0.0
    by: str = ""
    what: str = ""
    reason: str = ""
    files: dict[str, bytes | None] = {}
    nodes: NodeChange | None = None


class ConfigVersionParams(ApiStruct, frozen=True, kw_only=True):
    id: str


class ValidateConfigParams(ApiStruct, frozen=True, kw_only=True):
    """What `hbctl check` would say with these files in the place of the node's own; `files` as in Version."""

    files: dict[str, bytes | None]
    nodes: NodeChange | None = None


class ConfigFinding(TextStruct, frozen=True, kw_only=True):
    """`place`: file, or file:line. `about`: the values in its sentence, as the files have them."""

    severity: Literal["error", "warning", "note"]
    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET
    place: str
    about: list[str] = []


class ValidateConfigResult(ApiStruct, frozen=True, kw_only=True):
    """`found`: what the node's own files do not have. `definition`: as Node.definition once this is loaded. `base`:
    digest of the node's own files.
    """

    found: list[ConfigFinding]
    definition: str = ""
    base: str = ""


class InstallConfigParams(ApiStruct, frozen=True, kw_only=True):
    """Replace the files by those of `version`, where their digest is still `onto`."""

    version: ConfigVersionInfo
    onto: str


class InstallConfigResult(ApiStruct, frozen=True, kw_only=True):
    """`refused`: why nothing was replaced."""

    refused: Message | None = None


class InventoryParams(ApiStruct, frozen=True, kw_only=True):
    """`own`: only of this node."""

    own: bool = False


class ServiceInfo(ApiStruct, frozen=True, kw_only=True):
    """`word`: as haresources has it. `at_boot`: the machine starts it by itself."""

    word: str
    at_boot: bool = False


class DiskInfo(ApiStruct, frozen=True, kw_only=True):
    """One with a file system. `path`: the name that it keeps; `device`: as the kernel calls it now. `size`: bytes;
    `mounted`: where, "" for nowhere.
    """

    path: str
    device: str
    fs: str
    label: str = ""
    size: int = 0
    mounted: str = ""


class NodeInventory(ApiStruct, frozen=True, kw_only=True):
    """The services and disks that a node offers for groups."""

    node: str
    services: list[ServiceInfo]
    disks: list[DiskInfo]


class LvsServer(TextStruct, frozen=True, kw_only=True):
    """A real server. `place`: its address and port, `name` as the file has it. `weight`: by the file. `state`: fallback
    means that it is one, and gets the connections now. `since`: unix seconds; `said`: its last answer in words.
    `connections`: that are active, None on a node that does not balance.
    """

    TEXT_FIELD: ClassVar[str] = "said"

    place: str
    name: str = ""
    weight: int = 1
    state: Literal["up", "down", "drained", "unknown", "fallback"] = "unknown"
    since: float | None = None
    said: str = ""
    said_ref: MessageRef | UnsetType = UNSET
    connections: int | None = None


class LvsService(ApiStruct, frozen=True, kw_only=True):
    """A virtual service: `place` is its address and port, or `mark NUMBER`; `name` the same as the file has it, where
    that is another. `title`: its servicename there.
    """

    place: str
    name: str = ""
    title: str = ""
    scheduler: str = ""
    servers: list[LvsServer] = []


class LvsDirector(ApiStruct, frozen=True, kw_only=True):
    """A load balancer as `node` has it. `file`: what it works by. `serving`: its kernel balances now. `troubles`: what
    keeps it from that, or from reading its file. `current`: it has applied the file as it is now.
    """

    node: str = ""
    file: str = ""
    serving: bool = False
    services: list[LvsService] = []
    troubles: list[Message] = []
    current: bool = False


class DirectorsParams(ApiStruct, frozen=True, kw_only=True):
    """The load balancers of all nodes that answer."""


class GroupConfigParams(ApiStruct, frozen=True, kw_only=True):
    group: str


class GroupConfigInfo(ApiStruct, frozen=True, kw_only=True):
    """A group as the files have it. `resources`: its words in haresources, the first one names it. `note`: the comment
    above it. `title`: as Group.title. `relations`: what its rules say, by the option of `hbctl group` that sets them.
    """

    home: str
    resources: list[str]
    note: str = ""
    weight: Literal["light", "heavy", "auto"] = "auto"
    title: str = ""
    relations: dict[str, str] = {}


class DraftParams(ApiStruct, frozen=True, kw_only=True):
    """A change of the files on all nodes. `words`: those behind `hbctl group`, e.g. ["add", "192.168.100.100"]; or
    `lvs` and those behind it, e.g. ["lvs", "drain", "192.168.100.3"].
    """

    words: list[str]


class DraftResult(ApiStruct, frozen=True, kw_only=True):
    """What a change would do. `files`: by name, the difference as diff -u has it. `found`: by node. `stops`: groups
    that are stopped first. `later`: groups that go on as they are until their next start. `down`: nodes that take it on
    their return. `base`: of the files that it is made from. `refused`: why there is no such change. `effects`: what
    Pacemaker's scheduler makes of it.
    """

    command: str
    files: dict[str, list[str]] = {}
    found: dict[str, list[ConfigFinding]] = {}
    stops: list[str] = []
    later: list[str] = []
    down: list[str] = []
    base: str = ""
    refused: Message | None = None
    effects: list[PlannedEffect] = []


class ApplyParams(ApiStruct, frozen=True, kw_only=True):
    """`base`: of the Drafted that a person saw. `by`: the server knows who asks."""

    words: list[str]
    base: str
    reason: str = ""
    by: str = ""


class ApplyResult(ApiStruct, frozen=True, kw_only=True):
    """All nodes have the files and load them: each is done when its Node.definition is `definition`. With `ticket` that
    is waited for by "settled" instead. `group`: the name of the group now.
    """

    refused: Message | None = None
    version: int = 0
    definition: str = ""
    ticket: int = 0
    group: str = ""


class RpcError(TextStruct, frozen=True, kw_only=True):
    """JSON-RPC error object; `data` names the code of the sentence in `message`."""

    TEXT_FIELD: ClassVar[str] = "message"

    code: int
    message: str
    message_ref: MessageRef | UnsetType = UNSET
    data: str = ""


ABSENT = msgspec.Raw()


class RpcRequest(ApiStruct, frozen=True, kw_only=True, tag_field="jsonrpc", tag="2.0"):
    method: str
    id: int | None = None
    params: msgspec.Raw = msgspec.Raw(b"{}")


class RpcResponse(ApiStruct, frozen=True, kw_only=True, omit_defaults=True, tag_field="jsonrpc", tag="2.0"):
    """`result` or `error`; a notification carries `method` and `params` and no id. Raw parts are ABSENT, never null."""

    id: int | UnsetType | None = UNSET
    result: msgspec.Raw = ABSENT
    error: RpcError | None = None
    method: str | None = None
    params: msgspec.Raw = ABSENT
