"""The kinds of resources that the group form knows, and the fields of each.

Owns the kinds of resources with fields of their own, and the templates that are lists of them. Invariant: a word that
is read and written again is the same; one that no kind fits stands whole in a field. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.api.schema import AgentParameter

MOUNT = "/srv/data"  # not /srv itself: what lies there would be covered
LABEL = 19  # cells of a label
OF_AGENTS = ("ocf:", "lsb:")


class Field(Struct, frozen=True):
    """`value`: what stands in it at first; `choices`: what the list (F4) offers: nodes, groups, services, disks, agents
    or fence-agents.
    """

    key: str
    label: str
    about: str
    value: str = ""
    hint: str = ""
    need: bool = True
    choices: str = ""


class Kind(Struct, frozen=True):
    """`agent`: the beginning of its word in haresources, "" where the only field has the whole word. The values stand
    behind it by their place, or, `named`, as NAME=VALUE. `options`: keys of those fields that are options of
    `hbctl group add` instead.
    """

    key: str
    title: str
    agent: str
    fields: tuple[Field, ...]
    named: bool = False
    options: tuple[str, ...] = ()


class Part(Struct):
    """A resource in the form. `was`: its word in the files, "" for a new one."""

    kind: Kind
    values: dict[str, str] = field(default_factory=dict)
    was: str = ""

    @property
    def word(self) -> str:
        return word(self.kind, self.values)

    @property
    def options(self) -> dict[str, str]:
        """Of `hbctl group add`, with their values."""
        return {key: value for key in self.kind.options if (value := self.values.get(key, "").strip())}


class Template(Struct, frozen=True):
    key: str
    title: str
    about: str
    kinds: tuple[str, ...]
    needs: str = ""  # an ability of the engine (Source.able)


ADDRESS = Kind("address", "address", "", (
    Field("address", "address", "The address that clients use. It moves with the group.", hint="192.168.100.101"),
))  # fmt: skip
DISK = Kind("disk", "disk", "Filesystem", (
    Field("device", "disk or share", "A disk that both nodes reach, or SERVER:/PATH of NFS.", hint="/dev/sdb1",
          choices="disks"),
    Field("directory", "mounted at", "The folder in which its files appear.", MOUNT),
    Field("fstype", "file system", "ext4, xfs; nfs for a share.", "ext4"),
    Field("options", "options", "Of mount(8), such as noatime.", need=False),
))  # fmt: skip
DATABASE = Kind("database", "database", "ocf:heartbeat:mysql", (
    Field("datadir", "data in", "The folder of MariaDB's or MySQL's tables, on the disk above.",
          f"{MOUNT}/mysql"),
    Field("log", "log", "The agent's own choice is in /var/log/mysql, which MariaDB's package does not make.",
          "/var/log/mysql.log", need=False),
), named=True)  # fmt: skip
SERVICE = Kind("service", "service", "", (
    Field("service", "service", "A script in resource.d, systemd:UNIT, or an init script. It must not start at boot.",
          choices="services"),
))  # fmt: skip
WEB = replace(SERVICE, key="web", title="web server")
BALANCER = Kind("balancer", "load balancer", "ldirectord", (
    Field("servers", "servers", "The machines that do the work, a port behind them if it is not 80.",
          hint="10.0.0.11, 10.0.0.12"),
    Field("file", "its file", "What it works by, on all nodes.", "ldirectord.cf"),
), options=("servers",))  # fmt: skip
OTHER = Kind("other", "resource", "", (
    Field("word", "resource", "As in haresources: ocf:PROVIDER:TYPE::NAME=VALUE, or a script. F3 shows its parameters.",
          hint="ocf:heartbeat:Dummy", choices="agents"),
))  # fmt: skip

FENCING = Kind("fencing", "fencing device", "", (
    Field("word", "fencing device", "What switches a lost node off: stonith:AGENT. F3 shows its parameters.",
          hint="stonith:fence_ipmilan", choices="fence-agents"),
))  # fmt: skip

KINDS = {kind.key: kind for kind in (ADDRESS, DISK, DATABASE, WEB, SERVICE, BALANCER, OTHER, FENCING)}
TEMPLATES = (
    Template("web", "web site", "address, web server", ("address", "web")),
    Template("web-database", "web site with database", "address, disk, MariaDB, web server",
             ("address", "disk", "database", "web")),
    Template("database", "database", "address, disk, MariaDB", ("address", "disk", "database")),
    Template("address", "address", "an address alone", ("address",)),
    Template("balancer", "load balancer", "address, and the servers behind it", ("address", "balancer"), "directors"),
    Template("other", "anything else", "address, and a resource as haresources has it", ("address", "other")),
    Template("fencing", "fencing device", "what switches a lost node off", ("fencing",), "fence-agents"),
)  # fmt: skip


def new(kind: str) -> Part:
    return Part(KINDS[kind], {one.key: one.value for one in KINDS[kind].fields})


def of_agent(text: str, parameters: Sequence[AgentParameter]) -> Part:
    """A resource with a field for each parameter of its agent, those that are given first. `text`: its word, an OCF
    agent with NAME=VALUE behind it.
    """
    agent, *given = text.split("::")
    values = dict(one.partition("=")[::2] for one in given)
    known = {one.name: one for one in parameters}
    fields = tuple(
        Field(
            name,
            name[:LABEL],
            f"{name}: {known[name].short}",
            hint=known[name].default or "",
            need=known[name].required,
        )
        if name in known
        else Field(name, name[:LABEL], "The agent does not know this parameter.", need=False)
        for name in dict.fromkeys([*values, *known])
    )
    return Part(Kind("agent", agent, agent, fields, named=True), {one.key: values.get(one.key, "") for one in fields})


def following(parts: Sequence[Part], part: Part, key: str, value: str) -> Iterator[tuple[Part, str, str]]:
    """What else changes when a person changes a value: a share has a file system of its own, and tables that lie on a
    disk go where it is mounted.
    """
    if key == "device" and part.values.get("fstype") == ("ext4" if ":/" in value else "nfs"):
        yield part, "fstype", "nfs" if ":/" in value else "ext4"
    if key == "directory" and (before := part.values.get("directory")):
        for one in parts:
            if one.values.get("datadir") == f"{before}/mysql":
                yield one, "datadir", f"{value}/mysql"


def word(kind: Kind, values: Mapping[str, str]) -> str:
    """As haresources has it; empty places at the end go."""
    given = {one.key: values.get(one.key, "").strip() for one in kind.fields if one.key not in kind.options}
    pieces = [f"{key}={value}" for key, value in given.items() if value] if kind.named else [*given.values()]
    while pieces and not pieces[-1]:
        pieces.pop()
    return "::".join([kind.agent, *pieces] if kind.agent else pieces)


def read(text: str) -> Part:
    """The part that a word of the files is."""
    for kind in (ADDRESS, DISK, DATABASE, SERVICE):
        values = _values(kind, text)
        if values is not None and word(kind, values) == text:
            return Part(kind, values, text)
    return Part(OTHER, {"word": text}, text)


def _values(kind: Kind, text: str) -> dict[str, str] | None:
    """The fields of a word, None where it is of another kind."""
    keys = [one.key for one in kind.fields]
    agent, *pieces = text.split("::")
    if kind is ADDRESS:
        return {"address": text} if _is_address(text) else None
    if kind is SERVICE:
        return None if pieces or text.startswith(OF_AGENTS) else {"service": text}
    if agent != kind.agent or len(pieces) > len(keys):
        return None
    if not kind.named:
        return dict(zip(keys, [*pieces, *[""] * len(keys)], strict=False))
    given = {key: value for key, _, value in (piece.partition("=") for piece in pieces)}
    return {key: given.get(key, "") for key in keys} if set(given) <= set(keys) else None


def _is_address(text: str) -> bool:
    try:
        ip_address(text.partition("/")[0])
    except ValueError:
        return False
    return True
