"""What the files mean together: nodes, links, times and groups become one ClusterConfig.

Owns every check that needs more than one line's own words: how many nodes, which node a group names, which addresses
collide. Invariant: a ClusterConfig is returned only where no check failed. Pure; must not know files on disk, nor
sentences.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.config import exclusivity, members, timing
from hbcore.config.mounts import CLUSTER_FILE_SYSTEMS, device_path
from hbcore.config.parsers.constraints import relate
from hbcore.config.parsers.ha_cf import HaCf
from hbcore.config.parsers.haresources import GroupLine, written
from hbcore.config.parsers.hbcore_yaml import HbcoreYaml, Tag
from hbcore.config.syntax.lines import Findings, nearest
from hbcore.config.syntax.values import spell
from hbcore.model import serial_timing
from hbcore.model.config import (
    AppliedDefault,
    ClusterConfig,
    GroupDef,
    GuardMode,
    LinkConfig,
    Media,
    Problem,
    Resource,
    Severity,
    SourceLocation,
    Timing,
    Weight,
)
from hbcore.model.timing import STANDARD

FILES = ("ha.cf", "haresources", "hbcore.yaml")


class Texts(Struct, frozen=True):
    """What the parsers made of each file, and whether a file had errors (then an absence in it proves nothing)."""

    ha_cf: HaCf
    groups: tuple[GroupLine, ...]
    yaml: HbcoreYaml = field(default_factory=HbcoreYaml)
    ha_cf_failed: bool = False
    haresources_failed: bool = False


def assemble(
    texts: Texts, node: str | None = None, files: tuple[str, str, str] = FILES
) -> tuple[ClusterConfig | None, tuple[Problem, ...]]:
    """The configuration, or None where any check failed, and their problems. `node`: my own name, if known."""
    draft, problems = drafted(texts, node, files)
    return (draft if is_whole(draft, problems) else None), problems


def is_whole(draft: ClusterConfig, problems: Iterable[Problem]) -> bool:
    """Whether a draft may be run by. Too few nodes may have no problem of their own: the line at fault has it."""
    wrong = any(problem.severity is Severity.ERROR for problem in problems)
    return not wrong and len(draft.nodes) >= members.LEAST_NODES


def drafted(
    texts: Texts, node: str | None = None, files: tuple[str, str, str] = FILES
) -> tuple[ClusterConfig, tuple[Problem, ...]]:
    """The same where checks failed: nothing may run by it, but what it has can be looked at."""
    ha, res, yaml = (Findings(file) for file in files)
    nodes = tuple(n.word for n in texts.ha_cf.nodes)
    _own_name(texts, node, ha)
    counted = members.counted(texts.ha_cf.nodes, ha, failed=texts.ha_cf_failed)
    witness = members.witnesses(texts.yaml.witness, nodes, yaml) if counted else ()
    if counted:
        members.voting(texts.ha_cf.nodes, witness, texts.ha_cf.links, len(texts.groups), ha)
    for device in texts.yaml.fencing:
        if counted and device.node not in nodes:
            members.unknown(device.node, nodes, device.location.line, yaml)
    if len(nodes) == members.LEAST_NODES and texts.yaml.majority_line:
        yaml.warning(texts.yaml.majority_line, "majority-of-two", nodes=" and ".join(nodes))
    _pings(texts.ha_cf, ha)
    times, chosen = timing.complete(
        timing.Source(texts.ha_cf.times, ha), timing.Source(texts.yaml.times, yaml), texts.yaml.profile,
        texts.yaml.profile_line, *_carried(texts.ha_cf.links, len(texts.groups)),
    )  # fmt: skip
    if texts.ha_cf.auto_failback is None:
        chosen = (*chosen, AppliedDefault("auto_failback", "on", "legacy", texts.yaml.profile or "standard"))
    if len(nodes) >= members.LEAST_NODES and not texts.ha_cf.node_lost:  # else every group would follow from it
        _owners(texts.groups, nodes, witness, res)
    _addresses(texts, res)
    _check_block_devices(texts.groups, res)
    _shared(texts.groups, res)
    _digests(texts.groups, res)
    if not texts.groups and not texts.haresources_failed:
        res.warning(0, "no-group")
    tags = _tags(texts, yaml)
    orders = [
        members.order(g.node, tags[g.name].prefer if counted and g.name in tags else (), nodes, witness, yaml)
        for g in texts.groups
    ]
    groups = tuple(
        _group(g, prefer, tags.get(g.name), files, yaml) for g, prefer in zip(texts.groups, orders, strict=True)
    )
    groups = _guarded(groups, texts, tags, yaml)
    groups = relate(groups, {name: tag.related for name, tag in tags.items()}, yaml)
    doubtful = ha.failed or yaml.failed or texts.ha_cf_failed or texts.haresources_failed
    if not doubtful:  # else times or groups are not those meant
        _serial(texts.ha_cf.links, len(groups), times, ha)
    problems = (*ha.close(), *res.close(), *yaml.close())
    config = ClusterConfig(
        cluster=texts.ha_cf.cluster,
        nodes=nodes,
        links=texts.ha_cf.links,
        pings=tuple(p.word for p in texts.ha_cf.pings),
        ping_groups=texts.ha_cf.ping_groups,
        witnesses=witness,
        majority=texts.yaml.majority_line > 0,
        fencing=texts.yaml.fencing,
        alerts=texts.yaml.alerts,
        watchdog=texts.ha_cf.watchdog or "",
        groups=groups,
        timing=times,
        auto_failback=texts.ha_cf.auto_failback is not False,
        logfile=texts.ha_cf.logfile,
        debugfile=texts.ha_cf.debugfile,
        logfacility=texts.ha_cf.logfacility,
        applied_defaults=chosen,
        respawn=texts.ha_cf.respawn,
    )
    return config, problems


def _group(
    group: GroupLine, prefer: tuple[str, ...], tag: Tag | None, files: tuple[str, str, str], found: Findings
) -> GroupDef:
    weight, why, of = exclusivity.weigh(group.resources)
    if tag is not None and tag.weight is not None:
        weight, why, of = tag.weight, "weight-tagged", f"{files[2]}:{tag.weight_line}"
    resources = group.resources if tag is None else _cared(group, tag, found)
    return GroupDef(
        group.name,
        prefer,
        resources,
        weight,
        why,
        of,
        SourceLocation(files[1], group.line),
        title=tag.title if tag else "",
        takeover_delay_ns=tag.takeover_ns if tag else 0,
        failback=tag.failback if tag else None,
    )


def _cared(group: GroupLine, tag: Tag, found: Findings) -> tuple[Resource, ...]:
    """Its resources, each with the care it was given."""
    resources = {r.name: r for r in group.resources}
    whole = {written(r): r.name for r in group.resources}
    for cared in tag.cares:
        resource = resources.get(whole.get(cared.resource, cared.resource))
        if resource is None:
            near = nearest(cared.resource, resources, 0.0) or ", ".join(resources)
            found.error(cared.line, "care-resource", resource=cared.resource, group=group.name, near=near)
        elif resource.address is not None:
            found.error(cared.line, "care-address", resource=cared.resource)
        else:
            resources[resource.name] = replace(resource, policy=cared.care)
    return tuple(resources.values())


def _own_name(texts: Texts, me: str | None, found: Findings) -> None:
    placed = texts.ha_cf.nodes
    names = [n.word for n in placed]
    if me is not None and placed and not texts.ha_cf_failed and me.lower() not in names:
        unnamed = me.lower().partition(".")[0] == "localhost"
        found.error(
            placed[0].line, "node-unnamed" if unnamed else "node-not-here", node=me, nodes=", ".join(names)
        )  # fmt: skip


def _pings(ha: HaCf, found: Findings) -> None:
    peers = {link.target: link.location.line for link in ha.links if link.is_unicast}
    for ping in ha.asked:
        if ping.word in peers:
            found.error(ping.line, "ping-is-peer", word=ping.word, other=peers[ping.word])


def _carried(links: Sequence[LinkConfig], groups: int) -> tuple[Timing, str]:
    """The times of profile standard, or longer ones that every serial line carries; and what to call them."""
    times, name = STANDARD, "standard"
    for link in links:
        if link.media is Media.SERIAL and not serial_timing.can_sustain_lease(times, groups, link.baud):
            least = serial_timing.min_timing(times, groups, link.baud)
            times = replace(times, keepalive_ns=least.keepalive_ns, deadtime_ns=least.deadtime_ns)
            name = f"standard, as slow as {link.device} at {link.baud} baud,"
    return times, name


def _serial(links: Sequence[LinkConfig], groups: int, times: Timing, found: Findings) -> None:
    """A serial line alone can keep the cluster whole, or it is refused: a peer heard one-way now and then is worse."""
    for link in links:
        if link.media is not Media.SERIAL or serial_timing.can_sustain_lease(times, groups, link.baud):
            continue
        least, faster = serial_timing.min_timing(times, groups, link.baud), serial_timing.min_baud(times, groups)
        found.error(
            link.location.line, "serial-slow" if faster else "serial-slow-only", device=link.device, baud=link.baud,
            groups=groups, keepalive=spell(times.keepalive_ns), deadtime=spell(times.deadtime_ns),
            longer=spell(least.keepalive_ns), later=spell(least.deadtime_ns), faster=faster,
        )  # fmt: skip


def _owners(groups: Sequence[GroupLine], nodes: Sequence[str], witness: Sequence[str], found: Findings) -> None:
    """The first word of a group is a node that may run it, the others are none."""
    for group in groups:
        if group.node not in nodes:
            if group.continues and members.meant(group.node, nodes) is None:
                found.error(group.line, "group-continued", word=group.node, above=group.continues)
            else:
                members.unknown(group.node, nodes, group.line, found)
            continue
        if group.node in witness:
            runners = ", ".join(node for node in nodes if node not in witness)
            found.error(group.line, "group-witness", node=group.node, nodes=runners)
        for resource, line in zip(group.resources[:-1], group.places, strict=False):  # the last begins no new group
            if resource.kind.lower() in nodes:
                found.error(line, "resource-is-node", word=resource.kind)
                break


def _addresses(texts: Texts, found: Findings) -> None:
    """A virtual address belongs to one resource, and to nothing that must answer from one fixed machine."""
    pings = {p.word: p.line for p in texts.ha_cf.asked}
    peers = {link.target: link.location.line for link in texts.ha_cf.links if link.is_unicast}
    seen: dict[str, int] = {}
    for group in texts.groups:
        for resource, line in zip(group.resources, group.places, strict=True):
            if resource.address is None:
                continue
            ip = resource.address.ip
            if ip in seen:
                found.error(line, "vip-twice", ip=ip, other=seen[ip])
            elif ip in pings:
                found.error(line, "vip-is-ping", ip=ip, other=pings[ip])
            elif ip in peers:
                found.error(line, "vip-is-link", ip=ip, other=peers[ip])
            seen.setdefault(ip, line)


def _check_block_devices(groups: Sequence[GroupLine], found: Findings) -> None:
    """Reject a block device that two groups mount. They may run on different nodes, which would corrupt it."""
    first_use: dict[str, tuple[GroupLine, int]] = {}
    for group in groups:
        for resource, line in zip(group.resources, group.places, strict=True):
            device, _, fstype = resource.filesystem or ("", "", "")
            path = device_path(device)
            if not path.startswith("/dev/") or fstype in CLUSTER_FILE_SYSTEMS:
                continue
            other, other_line = first_use.setdefault(path, (group, line))
            if other is not group:
                found.error(line, "disk-twice", device=device, other=other_line)


def _shared(groups: Sequence[GroupLine], found: Findings) -> None:
    """One service in two groups: on one node, stopping it for the one stops it for the other."""
    seen: dict[str, str] = {}
    for group in groups:
        for resource, line in zip(group.resources, group.places, strict=True):
            if resource.address is not None:
                continue
            text = written(resource)
            if seen.get(text, group.name) != group.name:
                found.warning(line, "script-shared", word=text, group=group.name, other=seen[text])
            seen.setdefault(text, group.name)


def _digests(groups: Sequence[GroupLine], found: Findings) -> None:
    """Beats carry crc32 of a group's name (hbcore/model/heartbeat.py): two that agree in it would be taken for one."""
    seen: dict[int, str] = {}
    for group in groups:
        digest = zlib.crc32(group.name.encode())
        if seen.get(digest, group.name) != group.name:
            found.error(group.line, "group-digest", group=group.name, other=seen[digest])
        seen.setdefault(digest, group.name)


def _tags(texts: Texts, found: Findings) -> dict[str, Tag]:
    names = [g.name for g in texts.groups]
    for tag in texts.yaml.tags:
        if tag.group not in names and not texts.haresources_failed:
            near = nearest(tag.group, names, 0.0)
            found.error(tag.line, "yaml-group-near" if near else "yaml-group", group=tag.group, near=near or "")
    titled: dict[str, str] = {name: name for name in names}
    for tag in texts.yaml.tags:
        other = titled.setdefault(tag.title, tag.group) if tag.title else tag.group
        if other != tag.group:
            found.error(tag.title_line, "yaml-title-twice", other=other, group=tag.group, title=tag.title)
    return {tag.group: tag for tag in texts.yaml.tags}


def _guarded(groups: tuple[GroupDef, ...], texts: Texts, tags: dict[str, Tag], found: Findings) -> tuple[GroupDef, ...]:
    """The groups with their guard: the tag's, else the file's where it can hold. One that cannot work is refused."""
    asked = texts.yaml.guard or GuardMode.AUTO
    lost = texts.haresources_failed or not groups  # then that was told
    if asked is GuardMode.REQUIRED and not lost and not any(g.can_be_gated for g in groups):
        found.error(texts.yaml.guard_line, "guard-nothing")
    out = []
    for group in groups:
        tag = tags.get(group.name)
        guard = tag.guard if tag is not None and tag.guard is not None else asked
        if guard is GuardMode.REQUIRED and not group.can_be_gated:
            if tag is not None and tag.guard is guard:
                heavy = group.weight is Weight.HEAVY
                found.error(tag.guard_line, "guard-heavy" if heavy else "guard-no-address", group=group.name)
            guard = GuardMode.AUTO
        out.append(replace(group, guard=guard))
    return tuple(out)
