"""List what all builds of one wire version rely on, and detect incompatible changes.

See docs/design/heartbeats.md#versions.

`make golden` records the list in tests/data/golden/wire.txt, with one fact per line as "SUBJECT: VALUE". Unlike
the other golden files, it can only grow until the wire version is raised. There are three kinds of facts:

- The types and limits of all fields that are sent.
- Sample heartbeats from the first build of this version, and each bit of a group, with their meaning.
- The digests that nodes compare.

Renaming a decoded field changes its lines too; edit those by hand. A change of what a field is used for cannot be
detected here, and is left to the rolling upgrade test.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, get_args

import msgspec
from msgspec import inspect
from msgspec.structs import asdict, replace

from hbcore.host.storage import atomic_file, config_versions
from hbcore.ipc import protocol
from hbcore.links import link_set
from hbcore.links.codec import cobs, fields, serial_payload, tcp_flows, udp_payload
from hbcore.model.heartbeat import MAX_NODES, VERSION, Heartbeat
from hbcore.model.keys import AuthKey, AuthMethod, Keyring

Facts = set[tuple[str, str]]  # (subject, value); the subject of a union or an enumeration has several values

VERSION_FACT = ("version", str(VERSION))
SAMPLE = "sample "
# A node that rejects a heartbeat takes its sender for lost, so not even a value of an enumeration may be added there.
DATAGRAM = "datagram "
EXTENSIBLE, CLOSED = "record", "closed record"  # the decoder of a closed one rejects unknown fields
ADVICE = "keep the format compatible, or raise VERSION in hbcore/model/heartbeat.py; see docs/internals/conventions.md"


def parse(text: str) -> Facts:
    return {(subject, value) for subject, _, value in (line.partition(": ") for line in text.splitlines())}


def format_lines(facts: Facts) -> Iterator[str]:
    return (f"{subject}: {value}" for subject, value in sorted(facts))


def collect_facts(
    recorded: Facts, samples: Mapping[str, str], digests: Mapping[str, str], key: AuthKey, cluster: bytes
) -> Facts:
    """Return the facts that hold for this build.

    Args:
        recorded: The facts of earlier builds. Their samples are used instead of `samples`, if they have this version.
        samples: Datagrams and serial frames of this build in hex, by name.
        digests: Digests of fixed input, by name.
        key: The key that has signed the samples. A sample's name may end in another method.
        cluster: The ID of their cluster.
    """
    all_samples = {SAMPLE + name: data for name, data in samples.items()}
    if VERSION_FACT in recorded:
        all_samples |= {subject: value for subject, value in recorded if subject.startswith(SAMPLE)}
    facts = {VERSION_FACT, *all_samples.items(), *_describe_types(), *_describe_group_bits()}
    facts |= {(f"digest {name}", value) for name, value in digests.items()}
    for subject, data in all_samples.items():
        facts.update(_describe_sample(subject.removeprefix(SAMPLE), bytes.fromhex(data), key, cluster))
    return facts


def find_incompatibilities(recorded: Facts, current: Facts) -> list[str]:
    """Return the reasons why builds with these facts cannot work together; none if `current` has a higher version."""
    if _get_version(current) > _get_version(recorded):
        return []
    problems = [f"no longer true: {subject}: {value}" for subject, value in recorded - current]
    subjects = {subject for subject, _ in recorded}
    for subject, value in current - recorded:
        record, _, field = subject.rpartition(".")
        if subject in subjects:
            if subject.startswith(DATAGRAM):
                problems.append(f"earlier builds reject: {subject}: {value}")
        elif (record, CLOSED) in recorded:
            problems.append(f"earlier builds reject: {subject}")
        elif (record, EXTENSIBLE) in recorded and "?" not in field:
            problems.append(f"earlier builds omit: {subject}")
    return sorted(set(problems))


def _get_version(facts: Facts) -> int:
    return int(dict(facts).get("version", 0))


# -- Types -------------------------------------------------------------------------------------------------------------


def _describe_types() -> Iterator[tuple[str, str]]:
    roots = {
        f"{DATAGRAM}heartbeat": udp_payload._HeartbeatPayload,
        f"{DATAGRAM}report": udp_payload._ReportPayload,
        f"{DATAGRAM}connections": tcp_flows._FlowPagePayload,
        "file envelope": atomic_file.FileEnvelope,
        "file config-version-2": config_versions.StoredVersion,  # the nodes also send it to each other
        **{f"message {kind.__struct_config__.tag}": kind for kind in get_args(protocol.IpcMessage)},
    }
    for subject, kind in zip(roots, inspect.multi_type_info(roots.values()), strict=True):
        yield from _describe_type(subject, kind)


def _describe_type(subject: str, kind: inspect.Type) -> Iterator[tuple[str, str]]:
    """Yield the facts about a type. A field is named by its key or position, with "?" if it is optional."""
    match kind:
        case inspect.StructType():
            yield subject, CLOSED if kind.forbid_unknown_fields else EXTENSIBLE
            for position, field in enumerate(kind.fields):
                name = f"{position:02}" if kind.array_like else field.encode_name
                yield from _describe_type(f"{subject}.{name}{'' if field.required else '?'}", field.type)
        case inspect.NamedTupleType() | inspect.TupleType():
            items = kind.item_types if isinstance(kind, inspect.TupleType) else [field.type for field in kind.fields]
            yield subject, CLOSED
            for position, item in enumerate(items):
                yield from _describe_type(f"{subject}.{position:02}", item)
        case inspect.UnionType():
            for variant in kind.types:
                if isinstance(variant, inspect.StructType) and variant.tag is not None:
                    yield subject, f"tagged {variant.tag}"
                yield from _describe_type(subject, variant)
        case inspect.CollectionType():
            yield subject, "list" if kind.max_length is None else f"list max_length={kind.max_length}"
            yield from _describe_type(f"{subject}[]", kind.item_type)
        case inspect.DictType():
            yield from _describe_type(f"{subject}{{key}}", kind.key_type)
            yield from _describe_type(f"{subject}{{}}", kind.value_type)
        case inspect.EnumType():
            yield from ((subject, repr(member.value)) for member in kind.cls)
        case inspect.LiteralType():
            yield from ((subject, repr(value)) for value in kind.values)
        case _:
            limits = (f"{name}={value!a}" for name, value in asdict(kind).items() if value is not None)
            yield subject, " ".join((type(kind).__name__.removesuffix("Type").lower(), *limits))


# -- Samples -----------------------------------------------------------------------------------------------------------


def _describe_sample(name: str, data: bytes, key: AuthKey, cluster: bytes) -> Iterator[tuple[str, str]]:
    """Yield what this build reads in a datagram or a stuffed serial frame."""
    method = next((method for method in AuthMethod if name.endswith(method)), key.method)
    key = replace(key, method=method)
    keys = Keyring(key.id, (key,))
    if name.startswith("serial"):
        frame = cobs.decode(data.strip(cobs.DELIMITER)) or b""
        message: object = serial_payload.decode(frame, keys, cluster, MAX_NODES)
        if isinstance(message, Heartbeat):  # a frame has no optional fields
            yield f"written {name}", serial_payload.encode(message, key, extended=name.endswith("full")).hex()
    else:
        message = link_set.decode_datagram(data, keys, cluster, MAX_NODES)
    yield from _describe_value(f"read {name}", msgspec.to_builtins(message))


def _describe_value(subject: str, value: Any) -> Iterator[tuple[str, str]]:
    """Yield the leaves of a decoded value, except those that are zero or empty."""
    if isinstance(value, dict):
        for name, item in value.items():
            yield from _describe_value(f"{subject}.{name}", item)
    elif isinstance(value, (list, tuple)):
        for position, item in enumerate(value):
            yield from _describe_value(f"{subject}[{position}]", item)
    elif value:
        yield subject, repr(value)


def _describe_group_bits() -> Iterator[tuple[str, str]]:
    """Yield the meaning of each bit of a group's packed numbers. A new flag cannot take a bit that has one."""
    for bit in range(16):
        report = fields.decode_group(0, 0, 1 << bit, 0)
        yield from _describe_value(f"read group-bit-{bit:02}", msgspec.to_builtins(report))
    for bit in range(48):
        report = fields.decode_group(0, 0, 0, 1 << bit)
        yield from _describe_value(f"read epoch-bit-{bit:02}", msgspec.to_builtins(report))
