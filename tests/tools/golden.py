"""Golden files that pin the formats which other nodes, other processes and later releases read.

`make golden` rewrites tests/data/golden; tests/repo/test_golden.py compares. No Python name appears in those files
unless it is serialized, so a rename changes them only if it changes a format.
"""

from __future__ import annotations

import sys
import zlib
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, get_args

import msgspec
from msgspec import inspect
from msgspec.structs import replace

from hbcore.alerts.dispatcher import AlertState
from hbcore.engine.checkpoint import Checkpoint
from hbcore.engine.operator.overrides import OverrideSet
from hbcore.history import recording_format
from hbcore.host.storage import atomic_file, config_versions, node_state
from hbcore.ipc import protocol
from hbcore.links.codec import cobs, envelope, serial_payload, tcp_flows
from hbcore.lvs import control_socket
from hbcore.model.config import (
    Address,
    ClusterConfig,
    ConfigVersion,
    FenceDevice,
    GroupDef,
    GuardMode,
    OnFail,
    Resource,
    ResourcePolicy,
    Timing,
)
from hbcore.model.effects import Effect, StoredState
from hbcore.model.events import Event
from hbcore.model.heartbeat import (
    MAX_OVERRIDES,
    Connectivity,
    Echo,
    GroupReport,
    GroupRunState,
    Heartbeat,
    HeartbeatHeader,
    InterfaceInfo,
    NodeMode,
    NodeReport,
    OwnershipState,
    Proposal,
)
from hbcore.model.keys import AuthKey, AuthMethod
from hbcore.model.tcp_flows import Flow
from hbcore.tunnel.protocol import PeerAddresses, TunnelProblem, TunnelSetup
from tests.support.links.heartbeats import ALL_OVERRIDES
from tests.support.paths import ROOT
from tests.tools import interfaces, stored_layouts, wire_format

GOLDEN_DIR = ROOT / "tests/data/golden"
INTERFACES_FILE = "interfaces.txt"  # unlike FILES, it is not compared exactly; see `interfaces`
WIRE_FILE = "wire.txt"  # only grows within a wire version; see `wire_format`
STORED_FILE = "stored.txt"

GROUPS = (  # every value of every enumeration, and every flag
    GroupReport(1, OwnershipState.NONE, 11, 21, False, GroupRunState.STOPPED, False, Connectivity.NONE),
    GroupReport(2, OwnershipState.CLAIMS, 12, 22, False, GroupRunState.STARTING, True, Connectivity.OK, 1),
    GroupReport(
        3, OwnershipState.HOLDS, 2**34, 23, False, GroupRunState.STARTED, True, Connectivity.FAILED, 2, True, True
    ),
    GroupReport(4, OwnershipState.RELEASED, 14, 24, False, GroupRunState.STOPPING, False, Connectivity.SUSPENDED),
    GroupReport(5, OwnershipState.NONE, 15, 25, True, GroupRunState.FAILED, in_outage=True),
    GroupReport(6, OwnershipState.HOLDS, 16, 26, True, GroupRunState.BLOCKED),
    GroupReport(7, OwnershipState.NONE, 17, 27, False, GroupRunState.UNKNOWN, faulty=True, home_unsaved=True),
)
INTERFACES = (InterfaceInfo(b"\2\0\0\0\0\1", "192.0.2.1"), InterfaceInfo(b"\2\0\0\0\0\2", "2001:db8::1"))
HEARTBEAT = Heartbeat(
    HeartbeatHeader(b"cluster1", 1, 1_753_000_000, 3, 5, 2**63 + 5, (Echo(0, 2**62 + 77, 4, 45_000),)),
    NodeReport(
        NodeMode.ONLINE,
        0xABCDEF12,
        GROUPS,
        INTERFACES,
        0xABCDEF01,
        ALL_OVERRIDES[:MAX_OVERRIDES],
        "1.2.3",
        500,
        alarm_flags=0x2345,
        config_version=ConfigVersion(7, 0x12345678),
        proposal=Proposal(0x23456789, True),
    ),
    tuple(range(100, 107)),
)
KEY = AuthKey(1, AuthMethod.SHA256, b"secret")

RESOURCES = (
    Resource("ip", "address", "IPaddr", ("192.0.2.9/24",), Address("192.0.2.9", 24, "eth0", "192.0.2.255")),
    Resource("httpd", "script", "apache", ("a", "é"), None, ResourcePolicy(1, 2, 3, 4, 5, 6, OnFail.MOVE)),
    Resource("mail", "ocf", "MailTo", (), None, ResourcePolicy(7, 8, 9, 10, 11, 12, OnFail.IGNORE)),
)
GROUP = GroupDef(
    "web",
    ("node2", "node1"),
    RESOURCES,
    exclusive=False,
    guard=GuardMode.REQUIRED,
    title="shop",
    takeover_delay_ns=9,
    failback=False,
    runs_with=("a",),
    prefers_apart=("b",),
    starts_after=("c",),
)
CONFIG = ClusterConfig(
    "cluster1",
    ("node2", "node1", "node3"),
    (),
    (),
    (GROUP,),
    Timing(1, 2, 3, 4, 5, 6, 7, 8),
    witnesses=("node3",),
    fencing=(FenceDevice("node1", "fence_ipmilan", (("ip", "192.0.2.7"),), batch=1),),
)


def build_example(kind: Any) -> Any:
    """Build a value of a type with every field filled. Each value is derived from the field's serialized key."""
    return _build_example(inspect.type_info(kind), "")


def _build_example(kind: inspect.Type, key: str) -> Any:
    value: Any
    match kind:
        case inspect.StructType():
            value = kind.cls(**{field.name: _build_example(field.type, field.encode_name) for field in kind.fields})
        case inspect.NamedTupleType():
            value = kind.cls(*(_build_example(field.type, f"{key}{n}") for n, field in enumerate(kind.fields)))
        case inspect.UnionType():
            value = _build_example(
                next(variant for variant in kind.types if not isinstance(variant, inspect.NoneType)), key
            )
        case inspect.TupleType():
            value = tuple(_build_example(item, f"{key}{n}") for n, item in enumerate(kind.item_types))
        case inspect.VarTupleType():
            value = (_build_example(kind.item_type, key),)
        case inspect.DictType():
            value = {_build_example(kind.key_type, "key"): _build_example(kind.value_type, key)}
        case inspect.EnumType():
            value = max(kind.cls, key=lambda member: member.value)
        case inspect.LiteralType():
            value = kind.values[0]
        case _:
            number = zlib.crc32(key.encode()) % 1000
            scalars: dict[type, object] = {
                inspect.IntType: number,
                inspect.FloatType: number / 2,
                inspect.BoolType: True,
                inspect.StrType: key,
                inspect.BytesType: key.encode(),
            }
            value = scalars[type(kind)]
    return value


def index_by_tag(union: Any) -> dict[str, Any]:
    """Map each tag of a union of structs to its class, sorted by tag."""
    return dict(sorted((kind.__struct_config__.tag, kind) for kind in get_args(union)))


def heartbeats() -> Iterator[str]:
    """Yield UDP heartbeats, serial frames and a connection list, in hex."""
    yield f"udp {envelope.encode(HEARTBEAT, KEY).hex()}"
    for method in (AuthMethod.CRC, AuthMethod.MD5, AuthMethod.SHA1):
        datagram = envelope.encode(Heartbeat(HEARTBEAT.header, NodeReport()), replace(KEY, method=method))
        yield f"udp-{method} {datagram.hex()}"
    modes = (
        NodeMode.JOINING,
        NodeMode.ONLINE,
        NodeMode.STANDBY,
        NodeMode.LEAVING,
        NodeMode.BYE,
        NodeMode.UNMANAGED,
        NodeMode.REFUSED,
    )
    for number, mode in enumerate(modes):
        yield f"udp-mode-{number} {envelope.encode(Heartbeat(HEARTBEAT.header, NodeReport(mode)), KEY).hex()}"
    yield f"serial {cobs.encode(serial_payload.encode(HEARTBEAT, KEY, extended=False)).hex()}"
    yield f"serial-full {cobs.encode(serial_payload.encode(HEARTBEAT, KEY, extended=True)).hex()}"
    flows = (("192.0.2.9", (Flow(80, bytes([192, 0, 2, 50]), 40_000),)),)
    (page,) = tcp_flows.encode(1, HEARTBEAT.header.incarnation_key, 7, flows, HEARTBEAT.header.cluster, KEY)
    yield f"connections {page.hex()}"


def digests() -> Iterator[str]:
    """Yield the digests that nodes compare with each other."""
    default_group = GroupDef("web", ("node1",), (Resource("httpd", "script", "httpd"),))
    yield f"cluster-id {CONFIG.cluster_id.hex()}"
    yield f"cluster {CONFIG.digest():08x}"
    yield f"cluster-defaults {ClusterConfig('cluster1', ('node1', 'node2'), (), (), (default_group,)).digest():08x}"
    yield f"group {GROUP.digest():08x}"
    yield f"group-defaults {default_group.digest():08x}"
    yield f"group-guard-off {replace(default_group, guard=GuardMode.OFF).digest():08x}"
    yield f"overrides {OverrideSet(ALL_OVERRIDES).digest():08x}"
    files = {name: name.encode() for name in config_versions.VERSIONED_FILES}
    yield f"files {config_versions.compute_shared_digest(files)}"


def ipc() -> Iterator[str]:
    """Yield one packet of each message between pulse, the daemon and a successor, in hex."""
    yield f"version {protocol.VERSION}"
    yield f"life-sign {protocol.ALIVE_PACKET.hex()}"
    for tag, kind in index_by_tag(protocol.IpcMessage).items():
        yield f"{tag} {protocol.encode(build_example(kind)).hex()}"


def recording_lines() -> Iterator[str]:
    """Yield an uncompressed recording with one step for each event and effect."""
    items: list[recording_format.RecordingHeader | recording_format.RecordedStep] = [
        recording_format.RecordingHeader("1.2.3", "node1", 5, msgspec.Raw(b"{}"))
    ]
    items += [recording_format.RecordedStep(1, [build_example(kind)]) for kind in index_by_tag(Event).values()]
    items += [recording_format.RecordedStep(2, [], [build_example(kind)]) for kind in index_by_tag(Effect).values()]
    items.append(recording_format.RecordedStep(3, [], [], "ValueError"))
    data = recording_format.RecordingEncoder(salt=b"fixed").encode(items)
    yield from zlib.decompressobj(recording_format.GZIP_WBITS).decompress(data).decode().splitlines()


def _generate_state_file(name: str) -> Iterator[str]:
    with TemporaryDirectory() as directory:
        node_state.save(Path(directory), build_example(StoredState))
        node_state.save_incarnation(Path(directory), 1_753_000_000)
        yield (Path(directory) / name).read_text().rstrip()  # without the reserved space


def schema() -> Iterator[str]:
    """Yield every serialized key with its type. Covers what examples miss: enumerations, and optional keys."""
    roots = {
        "state.json": StoredState,
        "state-envelope": atomic_file.FileEnvelope,
        "state-lost": atomic_file.QuarantinedFile,
        "config-version": config_versions.StoredVersion,
        **index_by_tag(protocol.IpcMessage | Event | Effect),
        "checkpoint": Checkpoint,
        "alert-state": AlertState,
        "tunnel-setup": TunnelSetup,
        "tunnel-addresses": PeerAddresses,
        "tunnel-error": TunnelProblem,
        "director-command": control_socket.DirectorRequest,
        "director-event": control_socket.DirectorLogEntry,
    }
    seen: dict[type, str] = {}
    for name, kind in zip(roots, inspect.multi_type_info(roots.values()), strict=True):
        yield from _describe(kind, name, seen)


def _describe(kind: inspect.Type, path: str, seen: dict[type, str]) -> Iterator[str]:
    match kind:
        case inspect.StructType() if kind.cls in seen:
            yield f"{path}: as {seen[kind.cls]}"
        case inspect.StructType():
            seen[kind.cls] = path
            yield f"{path}: {'array' if kind.array_like else 'object'}{f' tagged {kind.tag}' if kind.tag else ''}"
            for field in kind.fields:
                yield from _describe(field.type, f"{path}.{field.encode_name}{'' if field.required else '?'}", seen)
        case inspect.NamedTupleType() | inspect.TupleType():
            items = kind.item_types if isinstance(kind, inspect.TupleType) else [field.type for field in kind.fields]
            for number, item in enumerate(items):
                yield from _describe(item, f"{path}[{number}]", seen)
        case inspect.UnionType():
            for variant in kind.types:
                yield from _describe(variant, path, seen)
        case inspect.CollectionType():
            yield from _describe(kind.item_type, f"{path}[]", seen)
        case inspect.DictType():
            yield from _describe(kind.key_type, f"{path}{{key}}", seen)
            yield from _describe(kind.value_type, f"{path}{{}}", seen)
        case inspect.EnumType():
            yield f"{path}: one of {' '.join(str(member.value) for member in kind.cls)}"
        case inspect.LiteralType():
            yield f"{path}: one of {' '.join(map(str, kind.values))}"
        case _:
            yield f"{path}: {type(kind).__name__.removesuffix('Type').lower()}"


FILES: dict[str, Callable[[], Iterator[str]]] = {
    "heartbeats.txt": heartbeats,
    "digests.txt": digests,
    "ipc.txt": ipc,
    "recording.jsonl": recording_lines,
    "state.json": lambda: _generate_state_file("state.json"),
    "incarnation.json": lambda: _generate_state_file("incarnation.json"),
    "schema.txt": schema,
}


def collect_wire_facts(recorded: wire_format.Facts) -> wire_format.Facts:
    """Return this build's facts for WIRE_FILE, which has the `recorded` ones so far."""
    samples = dict(line.split() for line in heartbeats())
    fixed_digests = dict(line.split() for line in digests())
    return wire_format.collect_facts(recorded, samples, fixed_digests, KEY, HEARTBEAT.header.cluster)


def main(directory: Path = GOLDEN_DIR) -> None:
    """Rewrite all golden files, or exit if a format has changed without a new wire version or format number."""
    recorded = wire_format.parse((directory / WIRE_FILE).read_text(encoding="utf-8"))
    facts = collect_wire_facts(recorded)
    if problems := wire_format.find_incompatibilities(recorded, facts):
        sys.exit("\n".join((*problems, wire_format.ADVICE)))
    if changed := stored_layouts.find_unnumbered_changes((directory / STORED_FILE).read_text(encoding="utf-8")):
        sys.exit("\n".join((*changed, stored_layouts.ADVICE)))
    files: dict[str, Callable[[], Iterable[str]]] = {
        **FILES,
        INTERFACES_FILE: interfaces.format_names,
        STORED_FILE: stored_layouts.format_lines,
        WIRE_FILE: partial(wire_format.format_lines, facts),
    }
    for name, lines in files.items():
        (directory / name).write_text("".join(f"{line}\n" for line in lines()), encoding="utf-8")


if __name__ == "__main__":
    main()
