"""The resource kinds and group templates of the group form.

A spec is a resource as written in haresources, such as `Filesystem::/dev/sdb1::/srv/data::ext4`. Parsing a spec and
formatting it again gives the same text; a spec that fits no specific kind is edited as a whole in a single field.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.api.client.public import split_parameters
from hbcore.api.schema import AgentParameter

DEFAULT_MOUNT_POINT = "/srv/data"  # mounting on /srv itself would hide its contents
LABEL_WIDTH = 19  # cells
AGENT_PREFIXES = ("ocf:", "lsb:")


class FormField(Struct, frozen=True):
    """The definition of one input in the group form.

    Attributes:
        key: The key under which its value is stored.
        label: The text in front of the input.
        help: The explanation shown while it has the focus.
        default: Its initial value.
        hint: The placeholder shown while it is empty.
        required: Whether it must have a value.
        choices: The pick list that F4 opens: "nodes", "groups", "services", "disks", "agents", "fence-agents", or ""
            for none.
    """

    key: str
    label: str
    help: str
    default: str = ""
    hint: str = ""
    required: bool = True
    choices: str = ""


class WizardResourceKind(Struct, frozen=True):
    """A kind of resource, with its form fields and its syntax in haresources.

    Attributes:
        key: The name by which templates refer to it.
        title: Its display name.
        agent: The first part of its spec, or "" if its only field holds the whole spec.
        fields: Its fields, in the order of the agent's arguments.
        named_params: Whether arguments are written as NAME=VALUE instead of by position.
        option_keys: The keys of fields that become options of `hbctl group add` instead of arguments.
    """

    key: str
    title: str
    agent: str
    fields: tuple[FormField, ...]
    named_params: bool = False
    option_keys: tuple[str, ...] = ()


class WizardResource(Struct):
    """A resource in the form. `original_spec` is its spec in the configuration, or "" if it is new."""

    kind: WizardResourceKind
    values: dict[str, str] = field(default_factory=dict)
    original_spec: str = ""

    @property
    def spec(self) -> str:
        return format_spec(self.kind, self.values)

    @property
    def options(self) -> dict[str, str]:
        """The `hbctl group add` options that this resource sets, with their values."""
        return {key: value for key in self.kind.option_keys if (value := self.values.get(key, "").strip())}


class GroupTemplate(Struct, frozen=True):
    """A starting point for a new group: a list of resource kinds, given as keys of `KINDS`."""

    key: str
    title: str
    description: str
    kinds: tuple[str, ...]
    requires: str = ""  # a backend capability; see `StatusSource.supports`


ADDRESS = WizardResourceKind(
    "address",
    "address",
    "",
    (FormField("address", "address", "The virtual IP for clients. It moves with the group.", hint="192.168.100.101"),),
)
DISK = WizardResourceKind(
    "disk",
    "disk",
    "Filesystem",
    (
        FormField(
            "device",
            "disk or share",
            "A shared disk, or an NFS export (SERVER:/PATH).",
            hint="/dev/sdb1",
            choices="disks",
        ),
        FormField("directory", "mount point", "The directory to mount it on.", DEFAULT_MOUNT_POINT),
        FormField("fstype", "file system", "ext4, xfs; nfs for a share.", "ext4"),
        FormField("options", "options", "mount(8) options, e.g. noatime.", required=False),
    ),
)
DATABASE = WizardResourceKind(
    "database",
    "database",
    "ocf:heartbeat:mysql",
    (
        FormField(
            "datadir",
            "data directory",
            "The MariaDB or MySQL data directory, on the disk above.",
            f"{DEFAULT_MOUNT_POINT}/mysql",
        ),
        FormField(
            "log",
            "log",
            "The agent defaults to /var/log/mysql, which MariaDB's package does not create.",
            "/var/log/mysql.log",
            required=False,
        ),
    ),
    named_params=True,
)
SERVICE = WizardResourceKind(
    "service",
    "service",
    "",
    (
        FormField(
            "service",
            "service",
            "A resource.d script, systemd:UNIT or init script. It must not start at boot.",
            choices="services",
        ),
    ),
)
WEB_SERVER = replace(SERVICE, key="web", title="web server")
LOAD_BALANCER = WizardResourceKind(
    "balancer",
    "load balancer",
    "ldirectord",
    (
        FormField(
            "servers",
            "servers",
            "The real servers, as ADDRESS or ADDRESS:PORT (default: 80).",
            hint="10.0.0.11, 10.0.0.12",
        ),
        FormField("file", "config file", "The load balancer's configuration file on all nodes.", "ldirectord.cf"),
    ),
    option_keys=("servers",),
)
OTHER = WizardResourceKind(
    "other",
    "resource",
    "",
    (
        FormField(
            "word",
            "resource",
            "As in haresources: a script or ocf:PROVIDER:TYPE::NAME=VALUE. F3: parameters.",
            hint="ocf:heartbeat:Dummy",
            choices="agents",
        ),
    ),
)

FENCE_DEVICE = WizardResourceKind(
    "fencing",
    "fence device",
    "",
    (
        FormField(
            "word",
            "fence device",
            "Powers off a failed node: stonith:AGENT. F3 shows its parameters.",
            hint="stonith:fence_ipmilan",
            choices="fence-agents",
        ),
    ),
)

KINDS = {kind.key: kind for kind in (ADDRESS, DISK, DATABASE, WEB_SERVER, SERVICE, LOAD_BALANCER, OTHER, FENCE_DEVICE)}
TEMPLATES = (
    GroupTemplate("web", "web site", "virtual IP, web server", ("address", "web")),
    GroupTemplate(
        "web-database",
        "web site with database",
        "virtual IP, disk, MariaDB, web server",
        ("address", "disk", "database", "web"),
    ),
    GroupTemplate("database", "database", "virtual IP, disk, MariaDB", ("address", "disk", "database")),
    GroupTemplate("address", "address", "virtual IP only", ("address",)),
    GroupTemplate("balancer", "load balancer", "virtual IP, real servers", ("address", "balancer"), "directors"),
    GroupTemplate("other", "custom", "virtual IP, any resource", ("address", "other")),
    GroupTemplate("fencing", "fence device", "powers off a failed node", ("fencing",), "fence-agents"),
)


def new_resource(kind: str) -> WizardResource:
    """Return a resource of the given kind, a key of `KINDS`, with default values."""
    return WizardResource(KINDS[kind], {form_field.key: form_field.default for form_field in KINDS[kind].fields})


def resource_from_agent(spec: str, parameters: Sequence[AgentParameter]) -> WizardResource:
    """Return a resource with a field for each of an agent's parameters, starting with those set in `spec`.

    `spec` is an OCF agent followed by any `::NAME=VALUE` arguments.
    """
    agent, *assignments = split_parameters(spec)
    values = dict(item.partition("=")[::2] for item in assignments)
    by_name = {item.name: item for item in parameters}
    fields = tuple(
        FormField(
            name,
            name[:LABEL_WIDTH],
            f"{name}: {by_name[name].summary}",
            hint=by_name[name].default or "",
            required=by_name[name].required,
        )
        if name in by_name
        else FormField(name, name[:LABEL_WIDTH], "The agent has no such parameter.", required=False)
        for name in dict.fromkeys([*values, *by_name])
    )
    return WizardResource(
        WizardResourceKind("agent", agent, agent, fields, named_params=True),
        {item.key: values.get(item.key, "") for item in fields},
    )


def dependent_changes(
    resources: Sequence[WizardResource], resource: WizardResource, key: str, value: str
) -> Iterator[tuple[WizardResource, str, str]]:
    """Yield (resource, field key, new value) for each field that depends on the one just edited.

    The user has set the field `key` of `resource` to `value`. The file system type switches between ext4 and nfs to
    suit the device, and a database's data directory changes along with the mount point of its disk.
    """
    if key == "device" and resource.values.get("fstype") == ("ext4" if ":/" in value else "nfs"):
        yield resource, "fstype", "nfs" if ":/" in value else "ext4"
    if key == "directory" and (old_directory := resource.values.get("directory")):
        for other in resources:
            if other.values.get("datadir") == f"{old_directory}/mysql":
                yield other, "datadir", f"{value}/mysql"


def format_spec(kind: WizardResourceKind, values: Mapping[str, str]) -> str:
    """Return a resource in haresources syntax, built from its form field values without trailing empty arguments."""
    params = {
        form_field.key: values.get(form_field.key, "").strip()
        for form_field in kind.fields
        if form_field.key not in kind.option_keys
    }
    args = [f"{key}={value}" for key, value in params.items() if value] if kind.named_params else [*params.values()]
    while args and not args[-1]:
        args.pop()
    return "::".join([kind.agent, *args] if kind.agent else args)


def parse_spec(spec: str) -> WizardResource:
    """Convert a resource in haresources syntax to its form entry, of kind `OTHER` if no specific kind fits it."""
    for kind in (ADDRESS, DISK, DATABASE, SERVICE):
        values = _parse_values(kind, spec)
        if values is not None and format_spec(kind, values) == spec:
            return WizardResource(kind, values, spec)
    return WizardResource(OTHER, {"word": spec}, spec)


def _parse_values(kind: WizardResourceKind, spec: str) -> dict[str, str] | None:
    """Return the form field values for a resource in haresources syntax, or None if it is not of this kind."""
    keys = [form_field.key for form_field in kind.fields]
    agent, *args = spec.split("::")
    if kind is ADDRESS:
        return {"address": spec} if _is_address(spec) else None
    if kind is SERVICE:
        return None if args or spec.startswith(AGENT_PREFIXES) else {"service": spec}
    if agent != kind.agent or len(args) > len(keys):
        return None
    if not kind.named_params:
        return dict(zip(keys, [*args, *[""] * len(keys)], strict=False))
    params = {key: value for key, _, value in (arg.partition("=") for arg in args)}
    return {key: params.get(key, "") for key in keys} if set(params) <= set(keys) else None


def _is_address(text: str) -> bool:
    try:
        ip_address(text.partition("/")[0])
    except ValueError:
        return False
    return True
