"""hbctl explain: what this very cluster does on each fault, beside what heartbeat 3 does with the same files.

Owns how it is told. Must not know which sentences apply (hbcore/admin/explain/two_node.py,
hbcore/admin/explain/majority.py), nor the sentences.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from hbcore.admin.explain import majority, monitoring, two_node
from hbcore.admin.explain.model import ClusterDescription, FaultExplanation, describe_gap
from hbcore.admin.explain.monitoring import MessageSpec
from hbcore.admin.load_config import load_valid_config
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.config.parsers.haresources import format_resource
from hbcore.config.syntax.values import format_time
from hbcore.messages import format_message
from hbcore.model.config import GroupDef, LinkConfig, Media, Problem
from hbcore.model.keys import MIN_STRONG_KEY_BITS
from hbcore.model.serial_timing import frame_bytes, send_interval_ns
from hbcore.model.timing import compute_lease_timing


def explain(args: argparse.Namespace) -> int:
    path = Path(args.dir)
    config, keys, problems = load_valid_config(path, "explain")
    view = ClusterDescription(
        config,
        compute_lease_timing(config.timing),
        keys.weakest_bits,
        ipfail(problems),
        frozenset(c.option for c in config.applied_defaults),
    )
    faults = _faults(view)
    if args.json:
        put_json(_as_json(view, faults))
    else:
        put_lines(list(_text(view, faults)))
    return 0


def _faults(view: ClusterDescription) -> list[FaultExplanation]:
    """heartbeat 3 has no answer where a majority decides: its groups knew two nodes only."""
    if view.config.uses_majority:
        answers = [answer(view) for answer in majority.EXPLAINERS]
        return [replace(fault, hb_behavior=()) for fault in answers if fault is not None]
    return [fault for answer in two_node.EXPLAINERS if (fault := answer(view)) is not None]


def ipfail(problems: tuple[Problem, ...]) -> bool:
    """Does ha.cf start ipfail, without which heartbeat looked at no ping node?"""
    return any(p.code == "respawn-built-in" and ("program", "ipfail") in p.args for p in problems)


# -- telling -----------------------------------------------------------------------------------------------------------


def _cluster(view: ClusterDescription) -> list[MessageSpec]:
    config = view.config
    links = ", ".join(dict.fromkeys(_link(view, link) for link in config.links))
    said: list[MessageSpec] = [
        ("explain-cluster", {"cluster": config.cluster, "nodes": ", ".join(config.nodes)}),
        (
            "explain-beat",
            {"keepalive": format_time(view.lease.keepalive_ns), "links": links, "deadtime": view.deadtime},
        ),
        ("explain-ping", {"ping": view.ping_nodes}) if config.pings else ("explain-no-ping", {}),
        ("explain-lease", {"lease": format_time(view.lease.lease_ns), "ticket": format_time(view.lease.token_ns)}),
    ]
    if config.uses_majority:
        said.append(
            ("explain-votes", {"votes": len(config.nodes), "majority": view.majority, "spare": view.tolerated_failures})
        )
    if config.witnesses:
        said.append(("explain-witness", {"names": ", ".join(config.witnesses)}))
    return said + ([describe_gap("H7", bits=view.key_bits)] if view.key_bits < MIN_STRONG_KEY_BITS else [])


def _link(view: ClusterDescription, link: LinkConfig) -> str:
    if not link.is_network:  # slower than the others, where it must be
        pace = send_interval_ns(frame_bytes(len(view.config.groups)), link.baud, view.lease.keepalive_ns)
        return format_message("explain-line", device=link.device, baud=link.baud, pace=format_time(pace))
    if link.media is Media.BCAST:
        return format_message("explain-link-all", device=link.device)
    return format_message("explain-link", device=link.device, target=link.target)


def _group(group: GroupDef) -> tuple[str, ...]:
    why = format_message(group.weight_why, of=group.weight_of)
    home, *others = group.prefer
    if len(others) > 1:
        home = format_message("explain-else", home=home, others=", ".join(others))
    first = format_message("explain-group", group=group.name, home=home, weight=group.weight, why=why)
    return (
        first,
        format_message("explain-resources", resources="  ".join(_resource(r) for r in group.resources)),
        *_own(group),
    )


def _own(group: GroupDef) -> list[str]:
    return [
        format_message("explain-care", resource=name, listed=listed)
        for name, listed in monitoring.list_custom_settings(group)
    ]


def _resource(resource: Any) -> str:
    if resource.address is None or resource.args:
        return format_resource(resource)
    one = resource.address
    return "/".join(str(part) for part in (one.ip, one.prefix, one.device, one.broadcast) if part is not None)


def _tell(said: MessageSpec) -> str:
    code, args = said
    text = format_message(code, **args)
    if not code.startswith("hole-"):
        return text
    whose = format_message("explain-who", names=args["groups"]) if args["groups"] else ""
    return format_message("explain-hole", hole=code.removeprefix("hole-"), whose=whose, text=text)


def _text(view: ClusterDescription, faults: list[FaultExplanation]) -> Iterator[str]:
    for said in _cluster(view):
        yield _tell(said)
    yield ""
    yield format_message("explain-groups" if view.config.groups else "explain-no-groups")
    for group in view.config.groups:
        first, *more = _group(group)
        yield f"  {first}"
        yield from (f"    {line}" for line in more)
    for fault in faults:
        yield ""
        yield format_message(fault.code)
        for said in (*fault.behavior, *fault.gaps):
            yield f"  {_tell(said)}"
        for said in fault.hb_behavior:
            yield f"  {format_message('explain-heartbeat', text=_tell(said))}"


def _as_json(view: ClusterDescription, faults: list[FaultExplanation]) -> dict[str, Any]:
    return {
        "cluster": view.config.cluster,
        "nodes": list(view.config.nodes),
        "said": [_coded(said) for said in _cluster(view)],
        "groups": [
            {"name": g.name, "home": g.prefer[0], "weight": str(g.weight), "kind": view.classify_group(g), "why": _group(g)[0],
             "resources": [_resource(r) for r in g.resources], "care": _own(g)}
            for g in view.config.groups
        ],
        "faults": [
            {"code": fault.code, "text": format_message(fault.code), "here": [_coded(said) for said in fault.behavior],
             "heartbeat": [_coded(said) for said in fault.hb_behavior], "holes": [_coded(said) for said in fault.gaps]}
            for fault in faults
        ],
    }  # fmt: skip


def _coded(said: MessageSpec) -> dict[str, Any]:
    return {"code": said[0], "text": format_message(said[0], **said[1])}
