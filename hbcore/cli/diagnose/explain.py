"""`hbctl simulate explain`: describe how this cluster responds to each fault, compared with heartbeat 3.

`hbcore.admin.explain.two_node` and `hbcore.admin.explain.majority` select the messages that apply to the configuration;
this module formats them.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from hbcore.admin.explain import majority, monitoring, two_node
from hbcore.admin.explain.model import ClusterDescription, FaultExplanation, decode_model, describe_gap
from hbcore.admin.explain.monitoring import MessageSpec
from hbcore.api.requests.simulation import DescribeConfig
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, argument, command, config_option
from hbcore.cli.output import print_json, print_lines
from hbcore.config.parsers.haresources import format_resource
from hbcore.config.syntax.values import format_time
from hbcore.messages import format_exclusivity, format_message
from hbcore.model.config import GroupDef, LinkConfig, Media
from hbcore.model.keys import MIN_STRONG_KEY_BITS
from hbcore.model.serial_timing import frame_bytes, send_interval_ns
from hbcore.redact import mask_secrets


@command
@argument("directory", metavar="[DIR]", required=False, help="help-explain-dir")
@config_option
def explain(invocation: Invocation, directory: str | None) -> int:
    invocation = dataclasses.replace(invocation, config=directory or invocation.config)
    view = decode_model(run_query(invocation, DescribeConfig()), ClusterDescription)
    faults = _explain_faults(view)
    if invocation.json:
        print_json(_to_json(view, faults))
    else:
        print_lines(list(_format_report(view, faults)))
    return 0


def _explain_faults(view: ClusterDescription) -> list[FaultExplanation]:
    """Return an explanation of each fault that applies to this cluster.

    With majority voting there is no comparison, because heartbeat 3's resource groups supported only two nodes.
    """
    if view.config.uses_majority:
        explanations = [explainer(view) for explainer in majority.EXPLAINERS]
        return [replace(fault, hb_behavior=()) for fault in explanations if fault is not None]
    return [fault for explainer in two_node.EXPLAINERS if (fault := explainer(view)) is not None]


# -- Output ------------------------------------------------------------------------------------------------------------


def _describe_cluster(view: ClusterDescription) -> list[MessageSpec]:
    config = view.config
    links = ", ".join(dict.fromkeys(_describe_link(view, link) for link in config.links))
    messages: list[MessageSpec] = [
        ("explain-cluster", {"cluster": config.cluster, "nodes": ", ".join(config.nodes)}),
        (
            "explain-timing",
            {"keepalive": format_time(view.lease.keepalive_ns), "links": links, "deadtime": view.deadtime},
        ),
        ("explain-ping", {"ping": view.ping_nodes}) if config.pings else ("explain-no-ping", {}),
        (
            "explain-lease",
            {"lease": format_time(view.lease.lease_ns), "token_lifetime": format_time(view.lease.token_ns)},
        ),
    ]
    if config.uses_majority:
        messages.append(
            (
                "explain-votes",
                {"votes": len(config.nodes), "majority": view.majority, "tolerated_failures": view.tolerated_failures},
            )
        )
    if config.witnesses:
        messages.append(("explain-witness", {"names": ", ".join(config.witnesses)}))
    return messages + ([describe_gap("H7", bits=view.key_bits)] if view.key_bits < MIN_STRONG_KEY_BITS else [])


def _describe_link(view: ClusterDescription, link: LinkConfig) -> str:
    if not link.is_network:  # a serial link may have to send less often than the others
        interval_ns = send_interval_ns(frame_bytes(len(view.config.groups)), link.baud, view.lease.keepalive_ns)
        return format_message(
            "explain-link-serial", device=link.device, baud=link.baud, interval=format_time(interval_ns)
        )
    if link.media is Media.BCAST:
        return format_message("explain-link-broadcast", device=link.device)
    return format_message("explain-link", device=link.device, target=link.target)


def _describe_group(group: GroupDef) -> tuple[str, ...]:
    reason = format_message(group.exclusive_reason, source=group.exclusive_source)
    preferred, *fallbacks = group.prefer
    if len(fallbacks) > 1:
        preferred = format_message("explain-node-order", preferred_node=preferred, others=", ".join(fallbacks))
    headline = format_message(
        "explain-group",
        group=group.display_name,
        preferred_node=preferred,
        exclusivity=format_exclusivity(group.exclusive),
        reason=reason,
    )
    return (
        headline,
        format_message("explain-resources", resources="  ".join(_describe_resource(r) for r in group.resources)),
        *_describe_policies(group),
    )


def _describe_policies(group: GroupDef) -> list[str]:
    return [
        format_message("explain-policy", resource=name, settings=settings)
        for name, settings in monitoring.list_custom_settings(group)
    ]


def _describe_resource(resource: Any) -> str:
    if resource.address is None or resource.args:
        return mask_secrets(format_resource(resource))
    return str(resource.address.spec)


def _render_message(message: MessageSpec) -> str:
    code, args = message
    text = format_message(code, **args)
    if not code.startswith("gap-"):
        return text
    affected = format_message("explain-subject", names=args["groups"]) if args["groups"] else ""
    return format_message("explain-gap", gap=code.removeprefix("gap-"), groups=affected, text=text)


def _format_report(view: ClusterDescription, faults: list[FaultExplanation]) -> Iterator[str]:
    for message in _describe_cluster(view):
        yield _render_message(message)
    yield ""
    yield format_message("explain-groups" if view.config.groups else "explain-no-groups")
    for group in view.config.groups:
        headline, *details = _describe_group(group)
        yield f"  {headline}"
        yield from (f"    {line}" for line in details)
    for fault in faults:
        yield ""
        yield format_message(fault.code)
        for message in (*fault.behavior, *fault.gaps):
            yield f"  {_render_message(message)}"
        for message in fault.hb_behavior:
            yield f"  {format_message('explain-heartbeat', text=_render_message(message))}"


def _to_json(view: ClusterDescription, faults: list[FaultExplanation]) -> dict[str, Any]:
    return {
        "cluster": view.config.cluster,
        "nodes": list(view.config.nodes),
        "summary": [_message_to_json(message) for message in _describe_cluster(view)],
        "groups": [
            {
                "name": g.name,
                "preferred_node": g.prefer[0],
                "exclusive": g.exclusive,
                "kind": view.classify_group(g),
                "description": _describe_group(g)[0],
                "resources": [_describe_resource(r) for r in g.resources],
                "policies": _describe_policies(g),
            }
            for g in view.config.groups
        ],
        "faults": [
            {
                "code": fault.code,
                "text": format_message(fault.code),
                "hbcore": [_message_to_json(message) for message in fault.behavior],
                "heartbeat": [_message_to_json(message) for message in fault.hb_behavior],
                "protection_gaps": [_message_to_json(message) for message in fault.gaps],
            }
            for fault in faults
        ],
    }


def _message_to_json(message: MessageSpec) -> dict[str, Any]:
    return {"code": message[0], "text": format_message(message[0], **message[1])}
