"""Generators of random and corrupted heartbeat datagrams."""

from __future__ import annotations

import random

import msgspec
from msgspec.structs import replace

from hbcore.links.codec.envelope import sign_payload
from hbcore.model.heartbeat import (
    MAX_BYTES,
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
)
from hbcore.model.keys import AuthKey, AuthMethod
from tests.support.links.heartbeats import ALL_OVERRIDES

CLUSTER = b"webpair1"
HEADER_BYTES = 16


def random_heartbeat(rng: random.Random) -> Heartbeat:
    u63 = [0, 1, 127, 128, 65536, 2**32, 2**63 - 1]
    groups = tuple(
        GroupReport(
            rng.getrandbits(32),
            rng.choice(list(OwnershipState)),
            rng.getrandbits(rng.choice([4, 20, 48])),
            rng.getrandbits(32),
            rng.random() < 0.5,
            rng.choice(list(GroupRunState)),
            rng.random() < 0.5,
            rng.choice(list(Connectivity)),
        )
        for _ in range(rng.choice([0, 1, 1, 2, 5, 64]))
    )
    interfaces = tuple(
        InterfaceInfo(b"\x02" + rng.randbytes(5), rng.choice(["", "10.0.0.1", "2001:db8::1"]))
        for _ in range(rng.randrange(4))
    )
    overrides = tuple(
        replace(
            rng.choice(ALL_OVERRIDES), subject=f"group{i}", version=rng.choice(u63), reason="é" * rng.randrange(120)
        )
        for i in range(rng.choice([0, 0, 1, 3]))
    )
    return Heartbeat(
        HeartbeatHeader(
            CLUSTER,
            rng.choice([0, 1, 2]),
            rng.choice(u63),
            rng.choice(u63),
            rng.choice(u63),
            1 + rng.getrandbits(63),
            (Echo(rng.randrange(2), 7, 9, rng.getrandbits(32)),) * rng.choice([0, 1, 1, 2]),
            rng.choice([2, 3]),
        ),
        NodeReport(rng.choice(list(NodeMode)), 1, groups, interfaces, 2, overrides, "0.1.0"),
        tuple(rng.getrandbits(16) for _ in groups),
    )


def corrupt_bytes(data: bytes, rng: random.Random) -> bytes:
    """Return `data` with one to four random changes: bytes modified, deleted, inserted, repeated or truncated."""
    out = bytearray(data)
    for _ in range(rng.choice([1, 1, 2, 4])):
        offset = rng.randrange(len(out) + 1)
        match rng.randrange(6):
            case 0 if out:
                out[offset % len(out)] ^= 1 << rng.randrange(8)
            case 1 if out:
                out[offset % len(out)] = rng.choice([0, 1, 0x7F, 0x80, 0x90, 0xC0, 0xC1, 0xC6, 0xCF, 0xDB, 0xDD, 0xFF])
            case 2:
                del out[offset : offset + rng.randrange(1, 9)]
            case 3:
                out[offset:offset] = rng.randbytes(rng.randrange(1, 9))
            case 4:
                out[offset:offset] = out[offset : offset + rng.randrange(1, 40)]
            case _:
                del out[offset:]
    return bytes(out)


def corrupt_fields(payload: bytes, rng: random.Random, *, is_nested: bool = False) -> bytes:
    """Return a well-formed MessagePack array with one to three fields of `payload` replaced, dropped or added."""
    values: list[object] = [
        0,
        -1,
        255,
        2**31,
        2**63 - 1,
        2**63,
        2**64 - 1,
        -(2**63),
        None,
        True,
        0.5,
        "",
        "a\n",
        b"",
        [],
        {},
    ]
    values += ["x" * rng.randrange(200), rng.randbytes(rng.randrange(200)), [rng.randrange(9)] * rng.randrange(40)]
    fields: list[object] = msgspec.msgpack.decode(payload, type=list[object])
    report = fields[-1]
    if not is_nested and isinstance(report, bytes) and rng.random() < 0.7:  # the report is a nested array
        return msgspec.msgpack.encode([*fields[:-1], corrupt_fields(report, rng, is_nested=True)])
    for _ in range(rng.choice([1, 1, 2, 3])):
        index = rng.randrange(len(fields) + 1)
        last_field = fields[-1]
        if isinstance(last_field, list) and last_field and rng.random() < 0.3:
            nested = rng.choice(last_field)
            if isinstance(nested, list) and nested:
                nested[rng.randrange(len(nested))] = rng.choice(values)
        elif index == len(fields):
            fields.append(rng.choice(values))
        elif rng.random() < 0.1:
            del fields[index]
        else:
            fields[index] = rng.choice(values)
    return msgspec.msgpack.encode(fields)


def unauthenticated_datagram(data: bytes, key: AuthKey, rng: random.Random) -> bytes:
    """Return random bytes or a variant of `data`, such as an attacker without the key could send."""
    match rng.randrange(8):
        case 0:
            return rng.randbytes(rng.randrange(200))
        case 1:
            return rng.choice([b"###\n", b">>>\n"]) + data
        case 2:
            return data + rng.randbytes(rng.randrange(1, 2 * MAX_BYTES))
        case 3:
            return sign_payload(
                data[HEADER_BYTES + 32 :], CLUSTER, AuthKey(key.id, AuthMethod.SHA256, rng.randbytes(8)), data[4]
            )
        case 4:
            return data[:4] + bytes([rng.randrange(256)]) + data[5:]
        case 5:
            return data[:5] + bytes([rng.randrange(256)]) + data[6:]
        case _:
            return corrupt_bytes(data, rng)
