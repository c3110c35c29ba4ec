"""Serialized formats match tests/data/golden, and the configuration digest covers every shared setting."""

from __future__ import annotations

import gzip
from collections.abc import Iterator
from enum import Enum
from pathlib import Path
from typing import Any, get_args

import msgspec
import pytest
from msgspec import Struct
from msgspec.structs import fields, replace

from hbcore.history import recording_format
from hbcore.host.storage import node_state
from hbcore.ipc import protocol
from hbcore.links.codec import envelope, udp_payload
from hbcore.model.config import ClusterConfig
from hbcore.model.effects import Effect, StoredState
from hbcore.model.events import Event
from hbcore.model.keys import Keyring
from tests.support.paths import ROOT
from tests.tools import golden, interfaces, wire_format
from tests.tools.golden import (
    FILES,
    GOLDEN_DIR,
    HEARTBEAT,
    INTERFACES_FILE,
    KEY,
    WIRE_FILE,
    build_example,
    index_by_tag,
)

# Fields that the configuration digest leaves out. A new field must go into the digest or into this set.
NOT_IN_DIGEST = {
    "cluster",  # part of the cluster id in every heartbeat
    # may differ between nodes
    *("links", "pings", "ping_groups", "logfile", "debugfile", "logfacility", "respawn", "watchdog", "alerts"),
    *("fencing.secrets", "fencing.timeout_ns", "fencing.reboot"),
    *("version", "overrides"),  # heartbeats carry them separately
    "pair_watchdog",  # no node relies on that of its peer
    "is_never_paused",  # each node tells its peers whether they may rely on its watchdog
    "fencing.covered_groups",  # follows from the groups and the other settings of the device
    "accepted_risks",  # must not affect the engine, which compares the digests
    "label",  # only displayed, so that a rename affects no decision
    # only record where a setting came from
    *("applied_defaults", "groups.location", "groups.exclusive_reason", "groups.exclusive_source", "fencing.location"),
    *("groups.checks.location", "groups.resources.check.location", "groups.disabled.check.location"),
}


def golden_lines(name: str) -> list[str]:
    return (GOLDEN_DIR / name).read_text(encoding="utf-8").splitlines()


def golden_bytes(name: str, label: str) -> bytes:
    return bytes.fromhex(dict(line.split() for line in golden_lines(name))[label])


@pytest.mark.parametrize("name", FILES)
def test_format_matches_golden_file(name: str) -> None:
    assert list(FILES[name]()) == golden_lines(name), "a format changed; if that is intended, run `make golden`"


def read_wire_facts() -> wire_format.Facts:
    return wire_format.parse((GOLDEN_DIR / WIRE_FILE).read_text(encoding="utf-8"))


def test_formats_are_compatible_within_a_wire_version() -> None:
    recorded = read_wire_facts()
    current = golden.collect_wire_facts(recorded)
    assert wire_format.find_incompatibilities(recorded, current) == [], wire_format.ADVICE
    assert current == recorded, "run `make golden`, so that the additions are protected too"


@pytest.mark.parametrize(
    ("subject", "is_compatible"),
    [
        ("datagram report.99?", True),
        ("datagram report.99", False),  # required
        ("datagram heartbeat.99?", False),  # its decoder rejects unknown fields
        ("datagram report.00", False),  # another node mode
        ("message handover-state.new?", True),
        ("message handover-state.new", False),
        ("message new", True),
    ],
)
def test_addition_is_compatible_only_if_both_builds_can_ignore_it(subject: str, is_compatible: bool) -> None:
    recorded = read_wire_facts()
    problems = wire_format.find_incompatibilities(recorded, recorded | {(subject, "99")})
    assert (not problems) == is_compatible


def test_report_with_an_unknown_field_at_its_end_is_read() -> None:
    heartbeat = replace(HEARTBEAT, report=replace(HEARTBEAT.report, overrides=(), deaf_node=1))
    *head, report = msgspec.msgpack.decode(next(udp_payload.encode_candidates(heartbeat)))
    extended = msgspec.msgpack.encode([*msgspec.msgpack.decode(report), "from the future"])
    assert udp_payload.decode(msgspec.msgpack.encode([*head, extended]), heartbeat.header.cluster) == heartbeat


def test_make_golden_refuses_an_incompatible_change_until_the_version_is_raised(tmp_path: Path) -> None:
    earlier = read_wire_facts() | {("datagram report.99", "int")}
    (tmp_path / WIRE_FILE).write_text("\n".join(wire_format.format_lines(earlier)))
    with pytest.raises(SystemExit, match=r"report\.99"):
        golden.main(tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == [WIRE_FILE]
    earlier = earlier - {wire_format.VERSION_FACT} | {("version", "1")}
    assert wire_format.find_incompatibilities(earlier, golden.collect_wire_facts(earlier)) == []


def test_no_name_was_removed_without_a_changelog_entry() -> None:
    recorded, names = golden_lines(INTERFACES_FILE), interfaces.collect_names()
    changelog = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    assert interfaces.find_removed(recorded, names, changelog) == [], "see docs/reference/stability.md"
    recorded = ["hbctl status: --json --gone"]
    entry = "\n### Removed\n\n- `--gone`\n"
    assert interfaces.find_removed(recorded, names, f"\n## [2.0]\n\n## [1.0]{entry}") == ["hbctl status: --gone"]
    assert interfaces.find_removed(recorded, names, f"\n## [2.0]{entry}") == []


def test_every_message_has_its_own_explicit_tag() -> None:
    kinds = get_args(protocol.IpcMessage | Event | Effect)
    tags = [kind.__struct_config__.tag for kind in kinds]
    assert all(isinstance(tag, str) and tag.islower() for tag in tags), "tag=True would use the class name"
    assert len(set(tags)) == len(kinds)


def test_golden_heartbeat_decodes() -> None:
    heartbeat = envelope.decode(
        golden_bytes("heartbeats.txt", "udp"), Keyring(KEY.id, (KEY,)), HEARTBEAT.header.cluster, 2
    )
    assert not isinstance(heartbeat, envelope.RejectReason)
    overrides = tuple(
        sorted(heartbeat.report.overrides, key=lambda override: override.version)
    )  # the sender rotates them
    assert replace(heartbeat, report=replace(heartbeat.report, overrides=overrides)) == HEARTBEAT


def test_golden_ipc_messages_decode() -> None:
    for tag, kind in index_by_tag(protocol.IpcMessage).items():
        assert protocol.decode(golden_bytes("ipc.txt", tag)) == build_example(kind)


def test_unknown_ipc_tag_is_rejected() -> None:
    with pytest.raises(ValueError, match="from-the-future"):
        protocol.decode(msgspec.msgpack.encode({"type": "from-the-future"}))


def test_golden_recording_decodes_and_tolerates_an_unknown_effect(tmp_path: Path) -> None:
    path = tmp_path / "recording.gz"
    unknown = b'{"at_ns":4,"events":[],"effects":[{"type":"from-the-future"}]}\n'
    path.write_bytes(gzip.compress((GOLDEN_DIR / "recording.jsonl").read_bytes() + unknown))
    steps = list(recording_format.read_recording(path)[1])
    assert [event for step in steps for event in step.events] == [
        build_example(kind) for kind in index_by_tag(Event).values()
    ]
    assert [type(effect) for step in steps for effect in step.effects] == [
        *index_by_tag(Effect).values(),
        recording_format.UnknownEffect,
    ]


def test_golden_state_file_loads(tmp_path: Path) -> None:
    (tmp_path / "state.json").write_bytes((GOLDEN_DIR / "state.json").read_bytes())
    assert node_state.load(tmp_path, 0) == (build_example(StoredState), None)


def variants(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield copies of `value` that differ in exactly one leaf, each with the path of that field."""
    if isinstance(value, Struct):
        for field in fields(value):
            for leaf_path, other in variants(getattr(value, field.name), f"{path}.{field.encode_name}".lstrip(".")):
                yield leaf_path, replace(value, **{field.name: other})
    elif isinstance(value, tuple):
        for index, item in enumerate(value):
            yield from (
                (leaf_path, (*value[:index], other, *value[index + 1 :])) for leaf_path, other in variants(item, path)
            )
    elif isinstance(value, Enum):
        yield from ((path, member) for member in type(value) if member is not value)
    elif isinstance(value, bool):
        yield path, not value
    else:
        yield path, value + ("x" if isinstance(value, str) else 1)


def test_digest_covers_every_field_that_is_not_listed_as_excluded() -> None:
    config = build_example(ClusterConfig)
    changed = list(variants(config))
    assert len(changed) > 60
    for path, other in changed:
        excluded = any(f"{path}.".startswith(f"{name}.") for name in NOT_IN_DIGEST)
        assert (other.digest() == config.digest()) == excluded, f"{path}: add it to the digest or to NOT_IN_DIGEST"
