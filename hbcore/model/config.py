"""The validated cluster configuration.

`hbcore.config` parses the configuration files into these types. It reports all errors before it builds a
`ClusterConfig`, so consumers can assume that every instance is valid.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from enum import StrEnum
from typing import Literal

from msgspec import UNSET, Struct, UnsetType, msgpack
from msgspec.structs import replace

from hbcore.model.override import Override
from hbcore.service_profiles import STORAGE_FENCE_AGENTS, ServiceProfile, find_profile, list_package_units

MS = 1_000_000
SECOND = 1_000_000_000
NEVER = 1 << 62  # later than any timestamp


DIRECTOR_AGENTS = ("ldirectord", "ipvsadm")
DRBD_AGENT = "drbddisk"


class GuardMode(StrEnum):
    """Whether nftables rules (the "guard") block a group's addresses when its lease expires.

    See docs/design/addresses.md#guard.
    """

    AUTO = "auto"  # use the guard if the kernel supports it, otherwise warn
    REQUIRED = "required"  # hbcored refuses to start without kernel support
    OFF = "off"


class Severity(StrEnum):
    """The severity of a configuration `Problem`."""

    ERROR = "error"
    WARNING = "warning"
    NOTE = "note"


class SourceLocation(Struct, frozen=True):
    """A position in a configuration file. Line 0 refers to the whole file."""

    file: str
    line: int = 0


class Problem(Struct, frozen=True):
    """A diagnostic about the configuration, as a message code with its arguments.

    A problem that `is_refusal` is an error in a change, but only a warning in a configuration that is already committed
    (`hbcore.config.refusals`).
    """

    location: SourceLocation
    severity: Severity
    code: str
    args: tuple[tuple[str, str], ...] = ()
    is_refusal: bool = False


def has_errors(problems: Iterable[Problem]) -> bool:
    """True if any of the problems is an error."""
    return any(problem.severity is Severity.ERROR for problem in problems)


DEFAULT_CLUSTER = "linux-ha"  # heartbeat's default
DEFAULT_FENCE_DELAY_NS = 10 * SECOND  # longer than a power switch or a management controller needs


class Timing(Struct, frozen=True):
    """The configured timers. The defaults are the "standard" profile.

    The first five fields correspond to the ha.cf directives. The next three come from the timing profile and are inputs
    to `hbcore.model.timing.compute_lease_timing`. The rest are set in hbcore.yaml (docs/design/fencing.md).
    """

    keepalive_ns: int = 100 * MS
    warntime_ns: int = 250 * MS
    deadtime_ns: int = 500 * MS
    initdead_ns: int = 12 * SECOND
    deadping_ns: int = 500 * MS
    token_ns: int = 50 * MS  # lifetime of a renewal token
    slack_ns: int = 50 * MS  # minimum safety margin between lease expiry and takeover
    max_lease_ns: int = 0  # upper limit of the lease; 0 means 60% of the deadtime
    grace_ns: int = 5 * SECOND  # grace period for exclusive groups; the deadtime applies instead if it is longer
    stop_allowance_ns: int = 10 * SECOND  # `unfenced_disk: accept`: time for an isolated owner to stop the group
    fence_delay_ns: int = DEFAULT_FENCE_DELAY_NS  # two nodes: the head start of one of them in a fence race


class AppliedDefault(Struct, frozen=True):
    """An option that the configuration omits, with the value that its profile supplies and heartbeat's default."""

    option: str
    value: str
    heartbeat_default: str
    profile: str = "standard"


class Media(StrEnum):
    """The transport of a heartbeat link, named after its ha.cf directive."""

    MCAST = "mcast"
    UCAST = "ucast"
    BCAST = "bcast"
    MCAST6 = "mcast6"
    UCAST6 = "ucast6"
    SERIAL = "serial"


class LinkConfig(Struct, frozen=True):
    """One heartbeat link.

    Attributes:
        name: Unique name, e.g. "eth0", or "eth0#2" for a second link on eth0. A dot would suggest a VLAN.
        device: The network interface, or the path of a serial port.
        target: The multicast group or the peer's unicast address; empty for broadcast and serial links. A unicast
            link to one of this node's own addresses is harmless, so ha.cf can be identical on all nodes.
        port: The UDP port. Unused for serial links.
        ttl: Time to live. Multicast only.
        loop: Whether packets are looped back to the sending host. Multicast only.
        baud: The line speed. Serial only.
    """

    name: str
    media: Media
    device: str
    target: str
    port: int
    ttl: int = 1
    loop: bool = False
    location: SourceLocation = SourceLocation("")
    baud: int = 0

    @property
    def is_network(self) -> bool:
        return self.media is not Media.SERIAL

    @property
    def is_unicast(self) -> bool:
        return self.media in (Media.UCAST, Media.UCAST6)

    @property
    def is_multicast(self) -> bool:
        return self.media in (Media.MCAST, Media.MCAST6)

    @property
    def channel(self) -> tuple[Media, str, str, int, int]:
        """What decides where the heartbeats travel. Unlike `name`, it does not depend on the other links."""
        return self.media, self.device, self.target, self.port, self.baud

    @property
    def directive(self) -> str:
        """The line that defines this link in ha.cf, apart from `udpport` and `baud`."""
        options = f"{self.port} {self.ttl} {self.loop:d}" if self.is_multicast else ""
        return f"{self.media} {self.device} {self.target} {options}".rstrip()


class Address(Struct, frozen=True):
    """A virtual IP address as configured. Fields that are None are derived from the interface on its subnet.

    `ip` is an IPv4 address or an IPv6 address in canonical form. IPv6 addresses have no `broadcast`, and link-local
    ones always have a `device`. `label` is the part after the colon in "eth0:0"; it requires IPv4 and a `device`.
    """

    ip: str
    prefix: int | None = None
    device: str | None = None
    broadcast: str | None = None
    label: str | None = None

    @property
    def labeled_device(self) -> str | None:
        """The interface as written in haresources, such as "eth0" or "eth0:0"."""
        return f"{self.device}:{self.label}" if self.label else self.device

    @property
    def spec(self) -> str:
        """The address in haresources syntax."""
        return "/".join(str(part) for part in (self.ip, self.prefix, self.labeled_device, self.broadcast) if part)


class OnFail(StrEnum):
    """The action to take when a running resource fails."""

    RESTART = "restart"  # restart in place; move the group after too many failures
    MOVE = "move"  # move the group to another node immediately
    IGNORE = "ignore"  # only report the failure


class CheckKind(StrEnum):
    """How a health check tests its target. Each value is the key that holds the target in hbcore.yaml."""

    HTTP = "http"  # a URL
    TCP = "tcp"  # HOST:PORT
    RUN = "run"  # a command line, which is split like a shell's but run without one; only its exit code counts
    SYSTEMD = "systemd"  # a unit that must be active
    LINK = "link"  # an interface that must have a carrier
    PATRONI = "patroni"  # the URL of a Patroni's REST API, which must be the leader


class CheckDef(Struct, frozen=True):
    """The definition of a health check, for a group (`GroupDef.checks`) or a resource (`Resource.check`).

    The first result decides at once. After that, `fall` consecutive failures or `rise` consecutive successes change the
    state. A timeout is a failure.

    Attributes:
        name: The key under `checks:` in hbcore.yaml, or the resource's name for a check that is defined inline.
        user: The user that runs a `run` check; "" for hbcored's own. For `patroni`, the user of its REST API.
        secrets: (variable, path) pairs for the secrets that a `run` check receives in its environment. A `patroni`
            check has "password", if it has a `user`.
        leader: The check asks a service that elects its own leader, such as Patroni, whether this node is the leader.
            It is expected to fail on all other nodes. Only for groups with `AllFail.STOP`.
        ca: For `patroni`, the file with the authority of its certificate; "" for those of the system.
        cert: For `patroni`, the file with a client certificate and its key; "" for none.
    """

    name: str
    kind: CheckKind
    target: str
    interval_ns: int = 2 * SECOND
    timeout_ns: int = 2 * SECOND
    rise: int = 2
    fall: int = 2
    user: str = ""
    location: SourceLocation = SourceLocation("")
    leader: bool = False
    secrets: tuple[tuple[str, str], ...] = ()
    ca: str = ""
    cert: str = ""


class AllFail(StrEnum):
    """What happens to a group when no node passes its health checks."""

    KEEP = "keep"  # it keeps running, or starts, on an unhealthy node
    STOP = "stop"  # it runs nowhere until a node passes


class StaleData(StrEnum):
    """Whether a DRBD replica is promoted if it is neither known to be current nor known to be stale."""

    CONFIRM = "confirm"  # only by an operator
    ALLOW = "allow"  # automatically, at the risk of losing acknowledged writes (protection gap H8)


class HookEvent(StrEnum):
    """The state of a group on a node, on entering which that node runs a hook."""

    ACTIVE = "active"  # the group has started here
    STANDBY = "standby"  # it is stopped here, and the node could take it over
    FAULT = "fault"  # it is stopped here, and the node cannot run it
    STOP = "stop"  # hbcored is shutting down


class Hook(Struct, frozen=True):
    """A command that runs when a group changes its state on a node. `command` is split as for `CheckKind.RUN`."""

    event: HookEvent
    command: str
    timeout_ns: int = 30 * SECOND
    user: str = ""
    secrets: tuple[tuple[str, str], ...] = ()  # as in `CheckDef`


class ResourcePolicy(Struct, frozen=True):
    """Monitoring, timeouts and failure handling of a resource."""

    monitor_ns: int = 10 * SECOND  # interval between status checks while running; 0 disables them
    start_ns: int = 60 * SECOND  # timeout of the start operation; see also `Resource.get_default_policy`
    stop_ns: int = 60 * SECOND  # timeout of the stop operation
    status_ns: int = 20 * SECOND  # timeout of the status operation
    restarts: int = 3  # in-place restarts allowed within `failure_timeout_ns`; the next failure moves the group
    failure_timeout_ns: int = 600 * SECOND  # how long a failure counts
    on_fail: OnFail = OnFail.RESTART
    settle_ns: int = 10 * SECOND  # how long after a successful start the status may still say "stopped"
    has_status: bool = True  # False for a script without a status action, which is then never probed or monitored
    per_node: bool = False  # every node may run its own instance, so several exclusive groups may contain it
    kill_after_ns: int = 0  # 0 if it is not set; see `Resource.kill_after_ns`


DEFAULT_RESOURCE_POLICY = ResourcePolicy()
LONG_START_POLICY = ResourcePolicy(start_ns=900 * SECOND)  # as in MariaDB's systemd unit
# A stop or a hot restart waits until a long start is this old. An ordinary start has ended by then, and a slow one has
# written the PID file that its stop needs.
MIN_START_NS = 5 * SECOND
MANUAL_TAKEOVER = -1  # value of GroupDef.takeover_delay_ns that disables automatic takeover
VOLUME_AGENTS = ("ZFS", "LVM", "LVM-activate", "Raid1", "mdraid")
NOTIFIER_AGENTS = frozenset({"AudibleAlarm", "MailTo", "SysInfo", "WinPopup"})
# The scripts in heartbeat 3.0.6's resource.d that only wrap an OCF agent, with the OCF parameter for each of their
# positional arguments.
WRAPPER_PARAMETERS: dict[str, tuple[str, ...]] = {
    "AudibleAlarm": ("nodelist",),
    "Delay": ("startdelay",),
    "Filesystem": ("device", "directory", "fstype", "options"),
    "ICP": ("driveid", "device"),
    "IPsrcaddr": ("ipaddress",),
    "LVM": ("volgrpname",),
    "LinuxSCSI": ("scsi",),
    "MailTo": ("email", "subject"),
    "Raid1": ("raidconf", "raiddev"),
    "SendArp": ("ip", "nic"),
    "ServeRAID": ("serveraid", "mergegroup"),
    "WAS": ("config", "port"),
    "WinPopup": ("hostfile",),
    "Xinetd": ("service",),
    "apache": ("configfile",),
    "db2": ("instance",),
    "ids": ("informixdir", "informixserver", "onconfig"),
    "portblock": ("protocol", "portno", "action"),
}
# The names of scripts, unit aliases and OCF agents that control the same daemon.
_CANONICAL_SERVICE_NAMES = {
    "mysql": "mariadb", "mysqld": "mariadb", "pgsql": "postgresql", "redis-server": "redis", "smb": "smbd",
    "nfs": "nfs-server", "nfs-kernel-server": "nfs-server", "nfsserver": "nfs-server",
    "apache": "httpd", "apache2": "httpd", "bind9": "named",
}  # fmt: skip
SECRETS_DIR = "secrets"  # in the configuration directory
_SHARED_SECRET = re.compile(rf"{SECRETS_DIR}/[A-Za-z0-9_][A-Za-z0-9_.-]{{0,99}}")


def is_shared_secret(path: str) -> bool:
    """True for a secret file written as `secrets/NAME`, which is copied to the nodes that need it."""
    return _SHARED_SECRET.fullmatch(path) is not None


def is_network_share(device: str) -> bool:
    """True if `device` is SERVER:/PATH (nfs(5)) or //SERVER/PATH (mount.cifs(8))."""
    return device.startswith("//") or (not device.startswith("/") and ":/" in device)


class Resource(Struct, frozen=True):
    """One resource of a group.

    Attributes:
        agent: The agent class: "address" (built in; a bare IP address, IPaddr or IPaddr2), "script" (looked up in
            heartbeat's resource.d, then in init.d), "ocf", "systemd" or "lsb".
        kind: The resource type as written in haresources, e.g. "httpd", "IPaddr" or "Filesystem".
        args: The arguments in haresources, followed by the `params` in hbcore.yaml. A parameter that is read from a
            file has a placeholder as its value.
        secrets: (name, path) pairs for those parameters, and for a script's `environment_secrets`. A path is absolute
            or a shared secret. A new path, unlike new `args`, does not make this another resource, so a new password
            takes effect without a restart.
    """

    name: str
    agent: str
    kind: str
    args: tuple[str, ...] = ()
    address: Address | None = None
    policy: ResourcePolicy = DEFAULT_RESOURCE_POLICY
    check: CheckDef | None = None  # runs while the resource is started; a failure counts as a failed monitor
    secrets: tuple[tuple[str, str], ...] = ()

    @property
    def environment_secrets(self) -> tuple[tuple[str, str], ...]:
        """The `secrets` that have no placeholder in `args`. A script receives them as environment variables."""
        return tuple(pair for pair in self.secrets if not any(arg.startswith(f"{pair[0]}=") for arg in self.args))

    @property
    def base_kind(self) -> str:
        """The resource type without its OCF provider or ".service" suffix."""
        return self.kind.rpartition(":")[2].removesuffix(".service")

    @property
    def profile(self) -> ServiceProfile | None:
        """The profile of a known unit. None for any other resource: a script of the same name may run anything."""
        return find_profile(self.kind) if self.agent == "systemd" else None

    @property
    def package_units(self) -> set[str]:
        """The units of a package that would serve the data of this OCF agent a second time."""
        return list_package_units(self.base_kind, self.parameters) if self.agent == "ocf" else set()

    @property
    def kill_after_ns(self) -> int:
        """How long the stop of this unit may take after a failure, before its processes are killed; 0 for never."""
        profile = self.profile
        return self.policy.kill_after_ns or (profile.kill_after_s * SECOND if profile else 0)

    @property
    def is_notifier(self) -> bool:
        """True if the agent only sends a notification. Its failure does not prevent the group from running."""
        return self.kind.rpartition(":")[2] in NOTIFIER_AGENTS

    @property
    def is_service(self) -> bool:
        """True if the resources after this one depend on it, as they do on all but addresses and notifiers."""
        return self.agent != "address" and not self.is_notifier

    @property
    def is_storage(self) -> bool:
        """True for a mount of any kind, a DRBD resource, a volume group, a pool or an array."""
        if self.agent == "systemd" and self.kind.endswith(".mount"):
            return True
        return self.filesystem is not None or bool(self.drbd_resource) or self.base_kind in VOLUME_AGENTS

    @property
    def is_source_address(self) -> bool:
        """True for either spelling of IPsrcaddr, which is built in."""
        return (self.agent, self.kind) in (("script", "IPsrcaddr"), ("ocf", "heartbeat:IPsrcaddr"))

    @property
    def is_route(self) -> bool:
        """True if the resource only adds routes, which the kernel may delete together with an address."""
        return self.is_source_address or (self.agent, self.kind) == ("ocf", "heartbeat:Route")

    def allows_long_start(self, is_exclusive: bool) -> bool:
        """True for a service of an exclusive group, whose start may include a crash recovery.

        See docs/design/resources.md#long-starts.
        """
        is_infrastructure = self.is_storage or self.is_route or self.kind in DIRECTOR_AGENTS
        return is_exclusive and self.is_service and not is_infrastructure

    def get_default_policy(self, is_exclusive: bool) -> ResourcePolicy:
        """Return the settings that apply where hbcore.yaml has none."""
        return LONG_START_POLICY if self.allows_long_start(is_exclusive) else DEFAULT_RESOURCE_POLICY

    @property
    def is_monitored(self) -> bool:
        """True if its status is polled. The kernel reports the removal of an address, and a notifier runs nothing."""
        return self.is_service and self.policy.has_status and self.policy.monitor_ns > 0

    @property
    def identity(self) -> tuple[str, ...]:
        """What an edit must change to make this another resource: not its name, policy, check or secret files."""
        if self.address is not None:
            return ("address", self.address.spec)
        return (self.agent, self.kind, *self.args)

    @property
    def service_id(self) -> tuple[str, ...]:
        """What the resource controls on a host. It is equal for spellings such as `mysql` and `systemd:mariadb`.

        Other arguments make it another instance, but the order of named parameters does not. A file system is
        identified by its mount point, which is what its agent probes and unmounts.
        """
        name = self.base_kind
        if self.filesystem is not None:
            _, directory, _ = self.filesystem
            return (name, directory.rstrip("/"))
        args = list(self.args)
        is_wrapper = self.agent == "script" and len(args) <= len(WRAPPER_PARAMETERS.get(self.kind, ()))
        if self.agent == "ocf" or is_wrapper:
            args = sorted(f"{key}={value}" for key, value in self.parameters.items())
        return (_CANONICAL_SERVICE_NAMES.get(name, name), *args)

    @property
    def instance_name(self) -> str:
        """The OCF_RESOURCE_INSTANCE of its agent, which names PID files and containers after it.

        It must differ between services and stay the same while one runs, also across releases. `name` does neither.
        The hash comes first because iSCSILogicalUnit uses 16 characters as a SCSI ID. The result is a valid CIB ID.
        """
        _, *args = self.service_id
        if not args:
            return self.base_kind
        digest = hashlib.sha256(msgpack.encode(args)).hexdigest()
        return f"hb{digest[:8]}-{self.base_kind}"

    @property
    def filesystem(self) -> tuple[str, str, str] | None:
        """The device, directory and type of a Filesystem resource, "" where omitted. None for other resources."""
        if self.kind.rpartition(":")[2] != "Filesystem":
            return None
        named = self.parameters
        return named.get("device", ""), named.get("directory", ""), named.get("fstype", "")

    @property
    def mount_options(self) -> list[str]:
        """The options that a Filesystem resource passes to mount(8)."""
        return self.parameters.get("options", "").split(",")

    @property
    def parameters(self) -> dict[str, str]:
        """The NAME=VALUE arguments, or the positional arguments of a heartbeat wrapper under their OCF names."""
        if self.agent == "script" and self.kind in WRAPPER_PARAMETERS:
            return dict(zip(WRAPPER_PARAMETERS[self.kind], self.args, strict=False))
        return dict(arg.split("=", 1) for arg in self.args if "=" in arg)

    @property
    def drbd_resource(self) -> str:
        """The name of the DRBD resource that `drbddisk::NAME` promotes; "" for other resources."""
        return self.args[0] if self.agent == "script" and self.kind == DRBD_AGENT and self.args else ""

    @property
    def may_be_script(self) -> bool:
        """True if its agent is looked up in resource.d or init.d. A host may resolve a plain name to another agent."""
        return self.agent in ("script", "lsb") and not self.drbd_resource and not self.is_source_address


FenceMethod = Literal["device", "watchdog", "timeout", "manual", "not-needed"]  # see `ClusterConfig.fence_method`
RELATIONS = ("runs_with", "prefers_apart", "starts_after")  # the constraint fields of GroupDef


class GroupDef(Struct, frozen=True):
    """The definition of a resource group. Its resources run on one node, start in order and stop in reverse order.

    Attributes:
        prefer: The nodes that may run it, best first.
        exclusive: True if the group must never run on two nodes at once; False if a short overlap is harmless
            (docs/design/index.md#guarantees).
        exclusive_reason: Message code that explains `exclusive`: "weight-known-light", "weight-unknown-agent",
            "weight-drbd", "weight-filesystem", "weight-storage" or "weight-tagged".
        exclusive_source: The resource or file that determined `exclusive`.
        title: The display name, or "" if the group is only named after its first resource.
        takeover_delay_ns: How long the owner must be lost before another node takes over, or MANUAL_TAKEOVER.
        failback: Whether the group returns to its preferred node automatically. None inherits
            `ClusterConfig.auto_failback`.
        runs_with: The group that it must run with, if any; never several (see `hbcore.engine.policy.constraints`).
        prefers_apart: Groups whose node it avoids.
        starts_after: Groups that must be running before it starts.
        disabled: The first disabled resource and all that follow it. They are not in `resources`, so they never run.
        excluded: The servers that its `nodes` in hbcore.yaml omit, sorted. It is unset if there are none, so that
            the records of such a group are encoded as in every earlier release.
    """

    name: str
    prefer: tuple[str, ...]
    resources: tuple[Resource, ...]
    exclusive: bool = True
    exclusive_reason: str = "weight-unknown-agent"
    exclusive_source: str = ""
    location: SourceLocation = SourceLocation("")
    guard: GuardMode = GuardMode.AUTO
    title: str = ""
    takeover_delay_ns: int = 0
    failback: bool | None = None
    runs_with: tuple[str, ...] = ()
    prefers_apart: tuple[str, ...] = ()
    starts_after: tuple[str, ...] = ()
    checks: tuple[CheckDef, ...] = ()  # run on every candidate node; a node is eligible only while all of them pass
    all_fail: AllFail = AllFail.KEEP
    failback_delay_ns: int = 0  # how long the preferred node must have been eligible before an automatic failback
    hooks: tuple[Hook, ...] = ()  # those of one event run in this order
    disabled: tuple[Resource, ...] = ()
    stale_data: StaleData = StaleData.CONFIRM
    claims_disks: bool = True  # a standby holds the group's block devices, so that they cannot be mounted there
    accepts_unfenced_disk: bool = False  # a pair without fencing takes it over after a timeout, without proof
    accepts_local_data: bool = False  # its databases need not have their data on its storage
    accepts_hidden_files: bool = False  # a new disk need not have the files that are on its mount point
    accepts_late_mount: bool = False  # a service may precede a mount
    id: str = ""  # as written in hbcore.yaml, so it may be empty; see `hbcore.model.group_identity`
    excluded: tuple[str, ...] | UnsetType = UNSET

    def excludes(self, node: str) -> bool:
        """True if `node` is a server that may not run the group, and need not have its software or its disks."""
        return self.excluded is not UNSET and node in self.excluded

    @property
    def display_name(self) -> str:
        """The group's title, or its name if it has none."""
        return self.title or self.name

    @property
    def services(self) -> frozenset[tuple[str, ...]]:
        """The `Resource.service_id` of every resource except addresses and notifiers."""
        return frozenset(resource.service_id for resource in self.resources if resource.is_service)

    @property
    def movable_services(self) -> frozenset[tuple[str, ...]]:
        """Like `services`, but with the disabled ones, and without those of which every node has its own instance."""
        services = (resource for resource in (*self.resources, *self.disabled) if resource.is_service)
        return frozenset(resource.service_id for resource in services if not resource.policy.per_node)

    @property
    def drbd_resources(self) -> tuple[str, ...]:
        """The names of the DRBD resources that the group promotes."""
        return tuple(resource.drbd_resource for resource in self.resources if resource.drbd_resource)

    @property
    def all_checks(self) -> tuple[CheckDef, ...]:
        """The health checks of the group, followed by those of its resources."""
        return (*self.checks, *(resource.check for resource in self.resources if resource.check is not None))

    @property
    def has_manual_failover(self) -> bool:
        """True if the group changes nodes only on an operator's command."""
        return self.takeover_delay_ns == MANUAL_TAKEOVER

    @property
    def follows_leader(self) -> bool:
        """True if another service decides where the group runs; see `CheckDef.leader`."""
        return any(check.leader for check in self.checks)

    @property
    def patroni_check(self) -> CheckDef | None:
        """The group's `patroni` check. It has at most one."""
        return next((check for check in self.checks if check.kind is CheckKind.PATRONI), None)

    @property
    def secret_files(self) -> tuple[str, ...]:
        """The paths of the files from which its resources, checks and hooks get secrets."""
        switchover = self.patroni_check.secrets if self.patroni_check else ()
        return (*self.required_secret_files, *(path for _, path in switchover))

    @property
    def required_secret_files(self) -> tuple[str, ...]:
        """Those of `secret_files` without which it cannot run. Patroni's password serves only a switchover."""
        checks = (check for check in self.all_checks if check.kind is not CheckKind.PATRONI)
        users: tuple[Resource | CheckDef | Hook, ...] = (*self.resources, *self.disabled, *checks, *self.hooks)
        return tuple(path for user in users for _, path in user.secrets)

    @property
    def arguments(self) -> list[str]:
        """The arguments of its resources and the words of its checks and hooks, any of which may contain a password."""
        commands = [*(check.target for check in self.all_checks), *(hook.command for hook in self.hooks)]
        args = (arg for resource in (*self.resources, *self.disabled) for arg in resource.args)
        return [*args, *" ".join(commands).split()]

    @property
    def has_disabled_service(self) -> bool:
        return any(resource.is_service for resource in self.disabled)

    @property
    def has_storage(self) -> bool:
        return any(resource.is_storage for resource in self.resources)

    @property
    def ordered_primary(self) -> str:
        """The group that this one both runs with and starts after, or "". See `hbcore.engine.policy.dependents`."""
        return next((name for name in self.runs_with if name in self.starts_after), "")

    @property
    def related_groups(self) -> tuple[str, ...]:
        """The groups named in this group's constraints."""
        return (*self.runs_with, *self.prefers_apart, *self.starts_after)

    @property
    def addresses(self) -> tuple[Address, ...]:
        return tuple(resource.address for resource in self.resources if resource.address is not None)

    @property
    def can_be_gated(self) -> bool:
        """True if the guard (the nftables rules that silence an address when its lease expires) could apply.

        That requires a non-exclusive group with an address. The guard never blocks exclusive groups
        (docs/design/addresses.md#guard).
        """
        return not self.exclusive and bool(self.addresses)

    @property
    def is_gated(self) -> bool:
        """True if the group is configured to have its addresses blocked by nftables when its lease expires."""
        return self.can_be_gated and self.guard is not GuardMode.OFF

    @property
    def is_director(self) -> bool:
        """True for an LVS director, whose packets must pass to real servers with the same address.

        See docs/design/addresses.md#guard.
        """
        return any(resource.kind in DIRECTOR_AGENTS for resource in self.resources)

    def digest(self) -> int:
        """Return a 32-bit digest of the group's definition, by which nodes compare it. See `_digest`."""
        return _digest(
            {
                "name": self.name,
                "title": self.title,
                "preferred-nodes": self.prefer,
                "resources": [_resource_settings(resource) for resource in self.resources],
                "exclusive": self.exclusive,
                "guard": self.guard.value,
                "takeover-delay-ns": self.takeover_delay_ns,
                "failback": self.failback,
                "together": self.runs_with,
                "apart": self.prefers_apart,
                "after": self.starts_after,
                **_omit_empty(
                    {
                        "checks": [_check_settings(check) for check in self.checks],
                        "stop-if-all-fail": self.all_fail is AllFail.STOP,
                        "failback-delay-ns": self.failback_delay_ns,
                        "hooks": [_hook_settings(hook) for hook in self.hooks],
                        "disabled": [_resource_settings(resource) for resource in self.disabled],
                        "allow-stale-data": self.stale_data is StaleData.ALLOW,
                        "accept-hidden-files": self.accepts_hidden_files,
                        "accept-late-mount": self.accepts_late_mount,
                        "no-disk-claim": not self.claims_disks,
                        "accept-unfenced-disk": self.accepts_unfenced_disk,
                        "accept-local-data": self.accepts_local_data,
                        "id": self.id,
                        "excluded-nodes": self.excluded,
                    }
                ),
            }
        )


def _resource_settings(resource: Resource) -> dict[str, object]:
    address = resource.address
    policy = resource.policy
    return {
        "name": resource.name,
        "agent": resource.agent,
        "type": resource.kind,
        "args": resource.args,
        "address": address and (address.ip, address.prefix, address.labeled_device, address.broadcast),
        "monitor-interval-ns": policy.monitor_ns,
        "start-timeout-ns": policy.start_ns,
        "stop-timeout-ns": policy.stop_ns,
        "status-timeout-ns": policy.status_ns,
        "max-restarts": policy.restarts,
        "failure-timeout-ns": policy.failure_timeout_ns,
        "on-fail": policy.on_fail.value,
        "settle-ns": policy.settle_ns,
        "has-status": policy.has_status,
        "per-node": policy.per_node,
        **_omit_empty({"check": resource.check and _check_settings(resource.check), "secret-files": resource.secrets}),
        **_omit_empty({"kill-after-ns": policy.kill_after_ns}),
    }


def _check_settings(check: CheckDef) -> tuple[object, ...]:
    timing = (check.interval_ns, check.timeout_ns, check.rise, check.fall)
    tls = (check.ca, check.cert) if check.ca or check.cert else ()
    optional = (*(("leader",) if check.leader else ()), *check.secrets, *tls)
    return (check.name, check.kind.value, check.target, *timing, check.user, *optional)


def _hook_settings(hook: Hook) -> tuple[object, ...]:
    return (hook.event.value, hook.command, hook.timeout_ns, hook.user, *hook.secrets)


def _omit_empty(settings: dict[str, object]) -> dict[str, object]:
    return {key: value for key, value in settings.items() if value}


def _digest(settings: dict[str, object]) -> int:
    """Return the first 32 bits of the SHA-256 of `settings`, encoded as msgpack with sorted keys.

    Heartbeats carry these digests, so the keys and values are part of the protocol. From version 1.0 on, include a
    new setting only if it differs from its default. Otherwise nodes report a mismatch during a rolling upgrade.
    """
    return int.from_bytes(hashlib.sha256(msgpack.encode(settings, order="deterministic")).digest()[:4], "big")


class PingGroup(Struct, frozen=True):
    """Several ping nodes that count as one, which is up while any member replies."""

    name: str
    members: tuple[str, ...]


class Respawn(Struct, frozen=True):
    """A program that runs as `user` and is restarted when it exits. `argv[0]` is an absolute path."""

    user: str
    argv: tuple[str, ...]
    location: SourceLocation = SourceLocation("")


RESET_ONLY_FENCE_AGENTS = ("fence_sbd",)


# The stock agents that report a machine as off while its memory is saved, in the state that the comment names. Their
# `on` then resumes the machine with its disks mounted.
RESUMING_AGENTS = frozenset({
    "fence_aliyun", "fence_aws", "fence_azure_arm",  # hibernated
    "fence_pve", "fence_vbox", "fence_virsh", "fence_virt", "fence_xvm",  # saved
    "fence_skalar", "fence_vmware", "fence_vmware_rest", "fence_vmware_soap", "fence_vmware_vcloud",  # suspended
})  # fmt: skip


class FenceDevice(Struct, frozen=True):
    """A fence agent (ClusterLabs "Fence Agent API") and its options for one node.

    A node's devices are tried in order until one succeeds.

    Attributes:
        node: The node that the device fences.
        secrets: (option, path) pairs for options whose value is read from a file, as in `Resource.secrets`.
        reboot: Power the node on again after fencing it.
        batch: A node's devices with the same non-zero number must all be off at once, e.g. redundant power supplies.
        follows_groups: Storage fencing whose option `devices` is not configured, but derived from the groups.
        covered_groups: The groups that can write nowhere once this storage fence device has locked the node out.
    """

    node: str
    agent: str
    options: tuple[tuple[str, str], ...] = ()
    secrets: tuple[tuple[str, str], ...] = ()
    timeout_ns: int = 60 * SECOND
    reboot: bool = True
    batch: int = 0
    location: SourceLocation = SourceLocation("")
    follows_groups: bool = False
    covered_groups: tuple[str, ...] = ()

    @property
    def delay_ns(self) -> int:
        """The agents' `delay` option. hbcored waits this long itself, so that it can still cancel the attempt."""
        seconds = dict(self.options).get("delay", "")
        return int(seconds) * SECOND if seconds.isdecimal() else 0

    @property
    def is_storage_fence(self) -> bool:
        """True if the agent revokes access to shared disks and leaves the machine running."""
        return self.agent in STORAGE_FENCE_AGENTS

    @property
    def reserved_disks(self) -> tuple[str, ...]:
        """The disks on which its node registers a SCSI reservation key."""
        disks = dict(self.options).get("devices", "") if self.is_storage_fence else ""
        return tuple(disks.split(",")) if disks else ()

    @property
    def reservation_key(self) -> int:
        """The key that its node registers, for storage fencing."""
        return int(dict(self.options).get("key", "0"), 16)

    @property
    def lacks_disks(self) -> bool:
        """True for storage fencing that follows the groups, while none of them has a disk."""
        return self.follows_groups and not self.reserved_disks

    @property
    def may_resume(self) -> bool:
        """True if the agent's `on` continues a suspended virtual machine instead of booting it."""
        return self.agent in RESUMING_AGENTS

    @property
    def is_reset_only(self) -> bool:
        """True if the agent reboots the node and cannot keep it powered off."""
        return self.agent in RESET_ONLY_FENCE_AGENTS


class AlertTarget(Struct, frozen=True):
    """A destination for alerts: an Apprise URL, or a file that contains such URLs."""

    to: str
    location: SourceLocation = SourceLocation("")


class AcceptedRisk(Struct, frozen=True):
    """An entry of `accepted_risks` in hbcore.yaml. The fields are those of the API's `RiskAcceptance`."""

    risk: str
    reason: str
    nodes: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    by: str = ""
    date: str = ""


class Voters(Struct, frozen=True):
    """The voting nodes, and whether ownership is decided by vote."""

    nodes: tuple[str, ...]  # sorted by name; heartbeats and votes refer to a node by its index
    uses_majority: bool


class ConfigVersion(Struct, frozen=True):
    """A committed version of the shared files. Both fields are 0 if it is not known.

    See docs/design/configuration.md#versions.
    """

    number: int = 0  # higher than that of every ancestor
    digest: int = 0  # of the files' contents


class ClusterConfig(Struct, frozen=True):
    """The complete configuration of one node, except for the authentication keys (see `keys.Keyring`)."""

    cluster: str
    nodes: tuple[str, ...]
    links: tuple[LinkConfig, ...]
    pings: tuple[str, ...]  # addresses of ping nodes and names of ping groups
    groups: tuple[GroupDef, ...]
    timing: Timing = Timing()
    auto_failback: bool = True
    logfile: str | None = None
    debugfile: str | None = None
    logfacility: str | None = None
    applied_defaults: tuple[AppliedDefault, ...] = ()
    respawn: tuple[Respawn, ...] = ()  # node-local; not part of the digest
    ping_groups: tuple[PingGroup, ...] = ()
    witnesses: tuple[str, ...] = ()  # nodes that vote but never run a group
    fencing: tuple[FenceDevice, ...] = ()
    watchdog: str = ""  # path of the watchdog device; node-local
    majority: bool = False  # decide by vote even with two nodes, so that both must agree
    alerts: tuple[AlertTarget, ...] = ()  # node-local
    accepted_risks: tuple[AcceptedRisk, ...] = ()  # for display only; the daemon does not pass them to the engine
    version: ConfigVersion = ConfigVersion()  # not part of any digest
    trusts_arp: bool = True  # False if the network may answer ARP and NDP for a machine that is off
    # Committed with the version (docs/design/configuration.md#ids); not part of any digest.
    overrides: tuple[Override, ...] = ()
    is_never_paused: bool = False  # `vm_pauses: never`: a virtual machine's watchdog is proof, and `on` boots it
    pair_watchdog: str = ""  # path of a watchdog device that only a fenced pair uses; see `hbcore.model.watchdog`
    label: str = ""  # `name` in hbcore.yaml. Unlike `cluster`, it is only displayed, and so may change at any time

    @property
    def display_name(self) -> str:
        """The name by which people know the cluster."""
        return self.label or self.cluster

    @property
    def effective_fencing(self) -> tuple[FenceDevice, ...]:
        """The fence devices, of which none powers on a machine that may have been suspended.

        A machine is silent while it is being suspended, so it is fenced. If the suspension completes first, the agent
        reports success all the same, and nothing tells the saved machine from one that has lost power.
        """
        if self.is_never_paused:
            return self.fencing
        return tuple(replace(device, reboot=False) if device.may_resume else device for device in self.fencing)

    @property
    def storage_fenced_nodes(self) -> set[str]:
        """The nodes that register a SCSI reservation key."""
        return {device.node for device in self.fencing if device.is_storage_fence}

    @property
    def display_names(self) -> dict[str, str]:
        """The display name of each group, by `GroupDef.name`."""
        return {group.name: group.display_name for group in self.groups}

    @property
    def uses_majority(self) -> bool:
        """True if ownership is decided by vote rather than by the two-node decision table.

        This does not say whether the cluster currently has quorum.
        """
        return self.majority or len(self.nodes) > 2

    @property
    def voters(self) -> Voters:
        return Voters(tuple(sorted(self.nodes)), self.uses_majority)

    @property
    def fenceable_nodes(self) -> tuple[str, ...]:
        """The nodes that have a fence device."""
        return tuple(dict.fromkeys(device.node for device in self.fencing))

    @property
    def fences_all_groups(self) -> bool:
        """True if non-exclusive groups also need fencing, because a pair cannot probe whether they have stopped."""
        return not self.trusts_arp and not self.uses_majority

    @property
    def reserved_disks(self) -> set[str]:
        """The disks on which any node registers a SCSI reservation key."""
        return {disk for device in self.fencing for disk in device.reserved_disks}

    def list_reserving_nodes(self, new: ClusterConfig, group: GroupDef) -> set[str]:
        """Return the nodes that might be the first to reserve a disk of the running group, if `new` is loaded.

        The group's writes would then fail until its owner has registered a key too. A list that was written by hand
        may name any disk. One that follows the groups adds nothing that a group uses if all its disks are reserved.
        """
        mounts = (resource.filesystem for resource in group.resources if resource.is_storage)
        has_disk = not group.drbd_resources and any(mount is None or not is_network_share(mount[0]) for mount in mounts)
        is_reserved = any(device.follows_groups and group.name in device.covered_groups for device in self.fencing)
        devices = (device for device in new.fencing if (has_disk and not is_reserved) or not device.follows_groups)
        return {device.node for device in devices if not self.reserved_disks.issuperset(device.reserved_disks)}

    def fence_method(self, node: str, group: GroupDef | None = None) -> FenceMethod:
        """Return how the cluster establishes that `node`, once lost, no longer runs an exclusive group.

        Args:
            node: The lost node.
            group: The group. Without one, any fence device counts, and otherwise the weakest method of any group.

        Returns:
            "device": Its fence device confirms it. A watchdog never counts for a node that has one.
            "watchdog": A majority waits until the node's watchdog must have reset it.
            "manual": The group waits for `hbctl fence confirm`.
            "timeout": Its only peer presumes it, after probes have gone unanswered for long enough. Only a group with
                `unfenced_disk: accept` and an automatic failover permits that.
            "not-needed": It is a witness.
        """
        has_device = node in self.fenceable_nodes
        if has_device and (group is None or self.can_fence(node, group)):
            return "device"
        if node in self.witnesses:
            return "not-needed"
        if self.uses_majority:
            return "watchdog" if self.watchdog and not has_device else "manual"
        groups = self.groups if group is None else (group,)
        is_accepted = any(one.exclusive and one.accepts_unfenced_disk and not one.has_manual_failover for one in groups)
        return "timeout" if is_accepted else "manual"

    def can_fence(self, node: str, group: GroupDef) -> bool:
        """True if one of the node's fence devices can prove that the group does no more harm there."""
        return self.has_power_device(node) or (node in self.fenceable_nodes and self.is_lockout_proof(node, group))

    def is_lockout_proof(self, node: str, group: GroupDef) -> bool:
        """True if the group may start elsewhere once `node` is locked out (`hbcore.config.storage_fencing`)."""
        devices = (device for device in self.fencing if device.node == node)
        needs_proof = group.exclusive or group.has_manual_failover
        return not needs_proof or any(group.name in device.covered_groups for device in devices)

    def without_lockouts(self) -> ClusterConfig:
        """Return the configuration as it applies to a group with a disk that a storage fence device omits."""
        return replace(self, fencing=tuple(replace(device, covered_groups=()) for device in self.fencing))

    def has_power_device(self, node: str) -> bool:
        """True if at least one of the node's fence devices powers it off or resets it."""
        return any(device.node == node and not device.is_storage_fence for device in self.fencing)

    def list_fence_devices(self, node: str) -> list[FenceDevice]:
        """Return the node's devices without their locations, so that those of two versions can be compared."""
        return [replace(device, location=SourceLocation("")) for device in self.fencing if device.node == node]

    def has_power_fencing(self, node: str) -> bool:
        """True if a successful fence of the node means that it was powered off or reset."""
        devices = [device for device in self.fencing if device.node == node]
        return bool(devices) and not any(device.is_storage_fence for device in devices)

    def list_unfenced_replicas(self, group: GroupDef) -> tuple[str, ...]:
        """Return the nodes after whose loss a DRBD group waits for an operator, since they lack power fencing."""
        waits = group.drbd_resources and group.stale_data is StaleData.CONFIRM
        return tuple(node for node in group.prefer if waits and not self.has_power_fencing(node))

    @property
    def nodes_without_fencing(self) -> tuple[str, ...]:
        """The `nodes_to_fence` that have no fence device."""
        return tuple(node for node in self.nodes_to_fence if node not in self.fenceable_nodes)

    @property
    def nodes_to_fence(self) -> tuple[str, ...]:
        """The servers, except those that the cluster's exclusive groups all exclude."""
        exclusive = [group for group in self.groups if group.exclusive]
        return tuple(
            node for node in self.resource_nodes if not (exclusive and all(one.excludes(node) for one in exclusive))
        )

    def list_unfenced_nodes(self, group: GroupDef) -> tuple[str, ...]:
        """Return the nodes that may run the group and have no fence device."""
        return tuple(node for node in self.nodes_without_fencing if not group.excludes(node))

    @property
    def resource_nodes(self) -> tuple[str, ...]:
        """The nodes that may run groups: all except witnesses."""
        return tuple(node for node in self.nodes if node not in self.witnesses)

    def list_groups_of(self, node: str) -> tuple[GroupDef, ...]:
        """Return the groups whose software and disks `node` needs."""
        return () if node in self.witnesses else tuple(group for group in self.groups if not group.excludes(node))

    def list_secret_files(self, node: str) -> tuple[str, ...]:
        """Return the paths of the secret files that `node` needs. A witness needs none."""
        if node in self.witnesses:
            return ()
        paths = [path for device in self.fencing for _, path in device.secrets]
        for group in self.groups:  # any server may have to supply a shared secret to another
            paths += [path for path in group.secret_files if is_shared_secret(path) or not group.excludes(node)]
        paths += [target.to for target in self.alerts if is_shared_secret(target.to)]
        return tuple(dict.fromkeys(paths))

    def list_alert_targets(self, node: str) -> tuple[AlertTarget, ...]:
        """Return where `node` sends alerts. A witness sends none, because their URLs are secrets."""
        return () if node in self.witnesses else self.alerts

    def has_auto_failback(self, group: GroupDef) -> bool:
        """True if the group moves back automatically once its preferred node can run it again."""
        if group.follows_leader or group.has_manual_failover:
            return False
        return self.auto_failback if group.failback is None else group.failback

    def presumes_stop(self, group: GroupDef) -> bool:
        """True if the exclusive group is taken over on the assumption that its silent owner has stopped it."""
        return any(self.fence_method(node, group) == "timeout" for node in group.prefer)

    def peers_of(self, node: str) -> tuple[str, ...]:
        return tuple(name for name in self.nodes if name != node)

    @property
    def log_options(self) -> dict[str, str | None]:
        """The settings that tell scripts where to log, by their names in ha.cf."""
        return {"logfile": self.logfile, "debugfile": self.debugfile, "logfacility": self.logfacility}

    @property
    def virtual_ips(self) -> set[str]:
        """The virtual IP addresses of all groups, without prefixes."""
        return {address.ip for group in self.groups for address in group.addresses}

    def ping_addresses(self, ping: str) -> tuple[str, ...]:
        """Return the members of the ping group `ping`, or `ping` itself if it is a ping node or gateway."""
        return next((group.members for group in self.ping_groups if group.name == ping), (ping,))

    @property
    def cluster_id(self) -> bytes:
        """An 8-byte ID that distinguishes this cluster from others on the same network with the same key."""
        return hashlib.sha256("\0".join((self.cluster, *sorted(self.nodes))).encode()).digest()[:8]

    def digest(self) -> int:
        """Return a 32-bit digest of the settings that must be equal on all nodes. See `_digest`."""
        timing = self.timing
        return _digest(
            {
                "nodes": sorted(self.nodes),
                "witnesses": sorted(self.witnesses),
                "majority": self.majority,
                "auto-failback": self.auto_failback,
                "groups": [group.digest() for group in self.groups],
                "fencing": [(device.node, device.agent, device.options, device.batch) for device in self.fencing],
                "keepalive-ns": timing.keepalive_ns,
                "warntime-ns": timing.warntime_ns,
                "deadtime-ns": timing.deadtime_ns,
                "initdead-ns": timing.initdead_ns,
                "deadping-ns": timing.deadping_ns,
                "lease-renewal-ns": timing.token_ns,
                "lease-slack-ns": timing.slack_ns,
                "lease-max-ns": timing.max_lease_ns,
                "grace-ns": timing.grace_ns,
                "stop-allowance-ns": timing.stop_allowance_ns,
                **_omit_empty({"fence-delay-offset-ns": timing.fence_delay_ns - DEFAULT_FENCE_DELAY_NS}),
                **_omit_empty({"default-disks": [device.node for device in self.fencing if device.follows_groups]}),
                **_omit_empty({"arp-untrusted": not self.trusts_arp}),
            }
        )

    def local_digest(self) -> int:
        """Return a 32-bit digest of the settings that `digest` omits because they may differ between nodes."""
        return _digest(
            {
                "links": [(link.directive, link.port, link.baud) for link in self.links],
                "pings": [(ping, self.ping_addresses(ping)) for ping in self.pings],
                "logs": (self.logfile, self.debugfile, self.logfacility),
                "respawn": [(program.user, program.argv) for program in self.respawn],
                "watchdog": self.watchdog,
                "alerts": [target.to for target in self.alerts],
                "fencing": [(device.secrets, device.timeout_ns, device.reboot) for device in self.fencing],
                **_omit_empty({"accepted-risks": self.accepted_risks, "pair-watchdog": self.pair_watchdog}),
                **_omit_empty({"never-paused": self.is_never_paused, "label": self.label}),
            }
        )

    def needs_restart(self, new: ClusterConfig) -> bool:
        """True if only a hot restart can switch to `new`. All other settings change in the running processes."""
        return self._list_startup_settings() != new._list_startup_settings()

    def _list_startup_settings(self) -> tuple[object, ...]:
        return (
            self.cluster,
            self.voters,
            sorted(self.witnesses),
            self.timing,
            [(link.directive, link.port, link.baud) for link in self.links],
            [(ping, self.ping_addresses(ping)) for ping in self.pings],
            (self.logfile, self.debugfile, self.logfacility),
            [(program.user, program.argv) for program in self.respawn],
            self.watchdog,
        )

    def name_of(self, number: int) -> str:
        """Return the name for a node number from a heartbeat, which is an index into the sorted node names."""
        return sorted(self.nodes)[number]

    def peer_of(self, node: str) -> str:
        """Return the other node of a two-node cluster. Raise ValueError unless there is exactly one."""
        (peer,) = [name for name in self.nodes if name != node]
        return peer
