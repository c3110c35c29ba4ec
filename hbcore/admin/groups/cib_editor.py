"""Edit the groups in a copy of Pacemaker's CIB.

This module resolves names and refuses what only hbcored supports. `hbcore.pacemaker.cib` changes the XML, and
`hbcore.admin.change.cib` applies the result. The functions modify a `CibDraft`, and raise `ControlError` to refuse.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from hbcore.admin import name_matching
from hbcore.admin.change.cib import CibDraft, read_advised_timeouts
from hbcore.admin.groups import cib_settings, settings
from hbcore.admin.groups.settings import Member, Policy
from hbcore.api.errors import ControlError
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings
from hbcore.api.requests.resource import META_PREFIX, AddResource
from hbcore.api.schema.inventory import GroupConfigInfo, ResourceConfigInfo
from hbcore.config.parsers.haresources import ADDRESS_KINDS
from hbcore.pacemaker import snapshot
from hbcore.pacemaker.cib import clones, constraint_edit, groups, node_limits, policies, primitives, roles
from hbcore.pacemaker.cib.groups import CibGroupSettings, CibMemberEdits
from hbcore.redact import MASK


async def read_group_definition(name: str) -> GroupConfigInfo:
    """Return a group's definition from the live CIB.

    Raises:
        ControlError: The CIB cannot be read, or the name is unknown or ambiguous.
    """
    cib = (await snapshot.capture()).cib
    group = name_matching.resolve_name("group", name, groups.list_names(cib))
    relations = constraint_edit.read_relations(cib, group)
    item = groups.find_element(cib, group)
    specs = [primitives.format_spec(member) for member in groups.get_members(cib, group).values()]
    return GroupConfigInfo(
        preferred_node=" ".join(relations.pop(constraint_edit.PREFERRED_NODE)),
        nodes=node_limits.read_nodes(cib, group),
        resources=specs,
        note=item.get("description", ""),
        title=group,
        relations={kind: " ".join(others) for kind, others in relations.items()},
        members=[
            ResourceConfigInfo(name=primitive.get("id", ""), policy=policies.read_policy(primitive))
            for primitive in item.iter("primitive")
        ],
        clone="" if (mode := roles.get_clone_mode(item)) == "no" else mode,
        meta={} if item.tag == "primitive" else groups.read_meta(item),
    )


def find_group(draft: CibDraft, query: str) -> str:
    return name_matching.resolve_full_name("group", query, groups.list_names(draft.cib))


def find_extended_group(draft: CibDraft, query: str) -> str:
    """Like `find_group`, but also find the group or clone in which an earlier edit has wrapped what `query` names."""
    if (clone := roles.map_clones(draft.cib).get(query)) is not None and clones.get_content(clone).get("id") == query:
        return clone.get("id", "")
    wrapper = f"{query}{groups.WRAPPER_ID_SUFFIX}"
    return wrapper if groups.map_resources_to_groups(draft.cib).get(query) == wrapper else find_group(draft, query)


def find_constraint_subject(draft: CibDraft, query: str) -> str:
    """Return the ID of a group or of a resource in one, as a constraint may name either."""
    known = [*groups.list_names(draft.cib), *groups.map_resources_to_groups(draft.cib), *roles.map_clones(draft.cib)]
    return name_matching.resolve_full_name("group", query, known)


def find_resource(draft: CibDraft, query: str, group: str | None) -> tuple[str, str]:
    """Return the IDs of a resource's group and of the resource. If `group` is None, all groups are searched."""
    names = groups.list_names(draft.cib) if group is None else [find_group(draft, group)]
    members = {name: list_members(draft, name) for name in names}
    name, index = settings.find_resource(query, members)
    return name, members[name][index].name


def list_members(draft: CibDraft, group: str) -> list[Member]:
    """Return a group's resources. Those of a clone are also known as ID@NODE, as in the status."""
    return [
        Member(name, (primitives.format_spec(spec), *(f"{name}@{node}" for node in draft.nodes)))
        for name, spec in groups.get_members(draft.cib, group).items()
    ]


def add_group(draft: CibDraft, request: AddGroup) -> str:
    """Add a group, unless it exists exactly as requested, and return its name."""
    if request.servers:
        raise ControlError("pcmk-option", option="--servers")
    refuse_masked(request.resources)
    specs = [primitives.parse(text) for text in request.resources]
    given = request.settings
    for name in groups.list_names(draft.cib):
        has_resources = list(groups.get_members(draft.cib, name).values()) == specs
        if name == given.name or (has_resources and not given.name):
            before = ElementTree.tostring(draft.cib)
            edit_group(draft, name, EditGroup(group=name, settings=given))
            if not has_resources or ElementTree.tostring(draft.cib) != before:
                raise ControlError("group-exists", group=name)
            return name
    promotable = groups.list_promotable_members(draft.cib)
    name = groups.add(draft.cib, request.resources, _resolve_settings(draft, given), read_advised_timeouts)
    _finish_edit(draft, name, given, promotable)
    return name


def edit_named_group(draft: CibDraft, request: EditGroup) -> str:
    """Like `edit_group`, for the group that the request names. A rename that has already been made changes nothing."""
    names = groups.list_names(draft.cib)
    content = request.group.removesuffix(clones.ID_SUFFIX)
    if request.settings.clone == "no" and request.group not in names and content in names:  # already taken out
        return edit_group(draft, content, request)
    try:
        group = find_extended_group(draft, request.group)
    except ControlError:
        name, before = request.settings.name or "", ElementTree.tostring(draft.cib)
        if name not in names:
            raise
        edit_group(draft, name, request)
        if ElementTree.tostring(draft.cib) != before:
            raise
        draft.notes.append(settings.make_rename_note(request, "CIB"))
        return name
    return edit_group(draft, group, request)


def edit_group(draft: CibDraft, name: str, request: EditGroup) -> str:
    """Edit a group and return its name after the change."""
    specs = groups.get_members(draft.cib, name)
    promotable = groups.list_promotable_members(draft.cib)
    ids = list(specs)
    changes = settings.resolve_changes(request, list_members(draft, name), draft.notes)
    if changes.moved:
        moves = CibMemberEdits(
            dropped=[ids[n] for _, n in changes.moved],
            added=[(ids[after], primitives.format_spec(specs[ids[n]])) for after, n in changes.moved],
        )
        groups.edit(draft.cib, name, moves, CibGroupSettings(), read_advised_timeouts)
        ids = list(groups.get_members(draft.cib, name))
    refuse_masked([*changes.replaced.values(), *(text for _, text in changes.added)])
    kept = [specs[member] for n, member in enumerate(ids) if n not in (*changes.dropped, *changes.replaced)]
    edits = CibMemberEdits(
        changed={ids[n]: text for n, text in changes.replaced.items()},
        dropped=[ids[n] for n in changes.dropped],
        added=[
            (_choose_predecessor(draft, name, text, after, changes.dropped), text)
            for after, text in changes.added
            if primitives.parse(text) not in kept
        ],
    )
    name = groups.edit(draft.cib, name, edits, _resolve_settings(draft, request.settings), read_advised_timeouts)
    _finish_edit(draft, name, request.settings, promotable)
    return name


def add_resource(draft: CibDraft, request: AddResource) -> str:
    """Add a resource, unless it exists exactly as requested. Return the name that its group then has."""
    if request.exclusive is not None:
        raise ControlError("pcmk-option", option="--exclusive")
    params = settings.decode_params(request.params)
    policy = settings.parse_policy(request.policy, is_pacemaker=True)
    refuse_masked([request.resource])
    wanted = primitives.parse(request.resource).with_parameters(params)
    group = find_extended_group(draft, request.group)
    specs = groups.get_members(draft.cib, group)
    before = ElementTree.tostring(draft.cib)
    ids = list(specs)
    members = list_members(draft, group)
    after = settings.find_predecessor(request.after, members)
    for index, existing in enumerate(ids):
        if specs[existing] == wanted:
            set_resource(draft, existing, params, policy)
            if ElementTree.tostring(draft.cib) != before or not settings.is_in_position(index, after, members):
                raise ControlError("resource-exists", resource=existing, group=group)
            return group
    instances = [name for name, spec in specs.items() if spec.agent == wanted.agent]
    if instances and wanted.agent[2] not in ADDRESS_KINDS:
        draft.notes.append(settings.make_instance_warning(instances[0], group, "CIB"))
    predecessor = _choose_predecessor(draft, group, request.resource, after)
    edits = CibMemberEdits(added=[(predecessor, request.resource)])
    promotable = groups.list_promotable_members(draft.cib)
    group = groups.edit(draft.cib, group, edits, CibGroupSettings(), read_advised_timeouts)
    (added,) = groups.get_members(draft.cib, group).keys() - specs.keys()
    set_resource(draft, added, params, policy)
    _prepare_promotion(draft, promotable)
    return group


def _choose_predecessor(draft: CibDraft, group: str, spec: str, after: int | None, dropped: Sequence[int] = ()) -> str:
    """Return the ID of the member that a new resource follows, or "" for the front."""
    members = list_members(draft, group)
    if after is not None:
        return members[after].name if after >= 0 else ""
    settings.refuse_appended_storage(spec, [member for n, member in enumerate(members) if n not in dropped])
    return groups.choose_predecessor(draft.cib, group, spec)


def set_resource(draft: CibDraft, resource: str, params: Mapping[str, str], policy: Policy) -> None:
    """Change some parameters and the policy of a resource. An empty value removes a parameter."""
    refuse_masked(f"={value}" for value in (*params.values(), *policy.values()))
    meta = {key.removeprefix(META_PREFIX): value for key, value in policy.items() if key.startswith(META_PREFIX)}
    cib_settings.check_meta(draft, groups.find_primitive(draft.cib, resource), meta)
    groups.update_member(draft.cib, resource, params, policy)


def refuse_masked(texts: Iterable[str]) -> None:
    """Refuse values that were copied from output in which passwords are masked."""
    if any(f"={MASK}" in text for text in texts):
        raise ControlError("group-masked", mask=MASK)


def _finish_edit(draft: CibDraft, group: str, given: GroupSettings, promotable: set[Element]) -> None:
    """Check and apply what depends on the group's final form. `promotable` is as for `_prepare_promotion`."""
    cib_settings.check_meta(draft, groups.find_element(draft.cib, group), settings.parse_meta(given.meta))
    members = list_members(draft, group)
    for index, policy in settings.parse_policy_options(given.policy, members, is_pacemaker=True).items():
        set_resource(draft, members[index].name, {}, policy)
    _prepare_promotion(draft, promotable)


def _prepare_promotion(draft: CibDraft, promotable: set[Element]) -> None:
    """Complete the members of promotable clones, except those in `promotable`, which were members before the edit."""
    for primitive in sorted(groups.list_promotable_members(draft.cib) - promotable, key=lambda item: item.attrib["id"]):
        groups.prepare_promotion(draft.cib, primitive, read_advised_timeouts)


def _resolve_settings(draft: CibDraft, given: GroupSettings) -> CibGroupSettings:
    unsupported = {
        **{f"--{key.replace('_', '-')}": True for key in given.options},
        "--check": bool(given.check),
        "--resource-check": bool(given.resource_check),
    }
    if option := next((option for option, is_given in unsupported.items() if is_given), None):
        raise ControlError("pcmk-option", option=option)
    relations = {
        kind: list(dict.fromkeys(find_constraint_subject(draft, other) for other in others))
        for kind, others in given.constraints.items()
    }
    if given.prefer is not None:
        nodes = [name_matching.resolve_name("node", given.prefer, draft.nodes)] if given.prefer else []
        relations[constraint_edit.PREFERRED_NODE] = nodes
    refuse_masked(given.meta)
    limit = given.nodes and list(dict.fromkeys(name_matching.resolve_name("node", n, draft.nodes) for n in given.nodes))
    return CibGroupSettings(given.name, given.note, relations, given.clone, settings.parse_meta(given.meta), limit)
