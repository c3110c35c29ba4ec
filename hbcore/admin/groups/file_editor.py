"""Edit the groups in hbcored's configuration files.

This module resolves names, positions new resources and adopts their profiles and recommended timeouts. It refuses to
edit files that have errors. `hbcore.config.edit.group_edit` changes the text.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from hbcore.admin import name_matching
from hbcore.admin.change.file_change import plan_file_change
from hbcore.admin.change.ha_cf_change import decode_file
from hbcore.admin.dispatch import AdminContext, ChangePlan
from hbcore.admin.groups import checks, group_ids, settings
from hbcore.admin.groups.checks import CheckChanges, CheckData
from hbcore.admin.groups.overlap import AssumedExclusivity, find_assumed_exclusivity, is_other_service
from hbcore.admin.groups.settings import Member, Policy
from hbcore.agents import metadata
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import LDIRECTORD, UNIT_DIRS, AgentPaths, ResolvedAgent, find_agent
from hbcore.api.errors import ControlError
from hbcore.api.requests.constraint import ConstraintInfo
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.inventory import GroupConfigInfo, ResourceConfigInfo
from hbcore.api.schema.replication import ConfigFinding
from hbcore.config.edit import group_edit, haresources_edit, ldirectord_edit, profile_edit, resource_spec, yaml_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.config.edit.resource_spec import StoredResource
from hbcore.config.exclusivity import classify_group
from hbcore.config.load import parse_draft
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.config.parsers.haresources import GroupLine
from hbcore.config.parsers.hbcore_yaml import GroupOptions
from hbcore.config.syntax import address
from hbcore.file_text import encode_text, replace_invalid
from hbcore.host.storage.config_versions import LDIRECTORD_CF, FileContents
from hbcore.host.storage.secret_files import MAX_SECRET_BYTES, encode_secret, read_secret
from hbcore.messages.coded_text import coded
from hbcore.model.config import (
    SECOND,
    ClusterConfig,
    Problem,
    Resource,
    Severity,
    has_errors,
    is_shared_secret,
)
from hbcore.redact import MASK, mask_secrets

# The key of each kind in hbcore.yaml.
CONSTRAINT_KEYS = {
    "runs-with": "runs_with",
    "prefers-apart": "prefers_apart",
    "starts-after": "starts_after",
}
# The spellings of the load balancer whose file is part of the shared configuration.
BALANCER_SPECS = frozenset((LDIRECTORD, f"{LDIRECTORD}::{LDIRECTORD_CF}"))


class GroupFileEditor:
    """A draft of the configuration files, which `plan` turns into a change. Nothing is written.

    A group is identified by its index in haresources, and a resource by its index in the group. The methods raise
    `ControlError` to refuse an edit.

    Attributes:
        files: The current texts of the draft.
        notes: Remarks for the preview.
    """

    def __init__(self, context: AdminContext) -> None:
        self._context = context
        self._before = context.read_files()
        self._original = GroupFiles(decode_file(self._before, "haresources"), decode_file(self._before, "hbcore.yaml"))
        self._other_files: dict[str, bytes] = {}
        self._deleted_files: set[str] = set()
        self._assumed: AssumedExclusivity | None = None
        self.files = self._original
        self.notes: list[ConfigFinding] = []
        self._require_valid_files()

    def plan(self, *, try_checks: bool = False) -> ChangePlan:
        """Validate the draft on all nodes and return the change. Checks that it left unused are removed.

        A command that can add a health check sets `try_checks`, unless it is forced; see `change.check_trial`.
        """
        files = group_edit.remove_unused_checks(self._original, self.files)
        after = {**self._before, **self._other_files, **dict.fromkeys(self._deleted_files)}
        if files.haresources != self._original.haresources:
            after["haresources"] = encode_text(files.haresources, self._before["haresources"])
        if files.yaml != self._original.yaml:
            after["hbcore.yaml"] = encode_text(files.yaml, self._before.get("hbcore.yaml"))
        if self._assumed is None:
            return self._plan_files(after, try_checks=try_checks)
        question = self._assumed.build_question(after)
        warning = self._assumed.build_warning(self.list_display_names()[self._assumed.group])
        try:
            plan = self._plan_files(after, try_checks=try_checks)
            plan = plan.add_findings([warning], replaces=["group-exclusivity-assumed"])
        except ControlError as error:
            if question is None:
                raise
            # The other answer may be accepted, because it does not restart the group.
            refused = DraftResult(command=self._context.command, refusal=error.message)
            plan = ChangePlan(refused, lambda on_progress: ApplyResult(refusal=refused.refusal))
        return replace(plan, preview=replace(plan.preview, overlap=question))

    def _plan_files(self, after: FileContents, *, try_checks: bool) -> ChangePlan:
        after = group_ids.write_ids(self._context.store, self._before, after)
        plan = plan_file_change(self._context, self._before, after, names_homes=True, try_checks=try_checks)
        plan = plan.add_findings(self.notes)
        diffs = {name: list(map(self._mask_new_secret_paths, lines)) for name, lines in plan.preview.files.items()}
        return replace(plan, preview=replace(plan.preview, files=diffs))

    def _mask_new_secret_paths(self, line: str) -> str:
        """Hide the random part of each new secret's path. Applying a change plans it again, with other paths."""
        for path in filter(is_shared_secret, self._other_files):
            line = line.replace(path, f"{path.rpartition('.')[0]}.<random>")
        return line

    def store_secret(self, label: str, value: str, candidates: Sequence[str]) -> str:
        """Return the path of a file with this secret: the first of `candidates` that has it, or else a new one.

        `MASK` stands for the secret in the first candidate. The name of a new file begins with `label`.
        """
        if not value.isprintable() or len(value.encode()) > MAX_SECRET_BYTES:
            raise ControlError("group-bad-secret", limit=MAX_SECRET_BYTES)
        for path in candidates:
            with contextlib.suppress(OSError):
                if value in (MASK, read_secret(self._context.config_dir / path)):
                    return path
        if value == MASK:
            raise ControlError("group-masked", mask=MASK)
        path = resource_spec.generate_secret_path(label)
        self._other_files[path] = encode_secret(value)
        return path

    def _require_valid_files(self) -> None:
        problems: list[Problem] = [*haresources.parse(self.files.haresources)[1]]
        if self.files.yaml:
            problems += hbcore_yaml.parse(self.files.yaml)[1]
        for problem in problems:
            if problem.severity is Severity.ERROR:
                location = f"{self._context.config_dir / problem.location.file}:{problem.location.line}"
                raise ControlError(
                    "group-config-invalid", location=location, error=coded(problem.code, **dict(problem.args))
                )

    # -- Reading -------------------------------------------------------------------------------------------------------

    @property
    def yaml(self) -> str:
        """The text of hbcore.yaml in the draft."""
        return self.files.yaml

    @yaml.setter
    def yaml(self, text: str) -> None:
        self.files = replace(self.files, yaml=text)

    @property
    def config(self) -> ClusterConfig:
        """As much of the draft as can be parsed."""
        return parse_draft(
            {**self._before, "haresources": encode_text(self.files.haresources), "hbcore.yaml": encode_text(self.yaml)}
        )

    def list_groups(self) -> Sequence[GroupLine]:
        return haresources.parse(self.files.haresources)[0]

    def list_display_names(self) -> list[str]:
        return [title or name for name, title in self._map_titles().items()]

    def find_group(self, query: str) -> int:
        """Return the index of the group with this full name or address."""
        titles = self._map_titles()
        try:
            return list(titles).index(name_matching.resolve_group(query, titles, allow_prefix=False))
        except ControlError:
            # A group's first resource with too few or too many arguments must not pass for a deleted group.
            matches = [
                name
                for name, line in zip(self.list_display_names(), self.list_groups(), strict=True)
                if (first := line.resources[0]).address is None
                and (query == first.kind or f"{haresources.format_resource(first)}::".startswith(f"{query}::"))
            ]
            if matches:
                raise ControlError("ambiguous-group", value=mask_secrets(query), matches=", ".join(matches)) from None
            raise

    def find_resource(self, query: str, group: str | None) -> tuple[int, int]:
        """Return the indexes of a resource's group and of the resource. If `group` is None, all groups are searched."""
        names = self.list_display_names()
        indexes = range(len(names)) if group is None else [self.find_group(group)]
        name, resource = settings.find_resource(query, {names[n]: self.list_members(n) for n in indexes})
        return names.index(name), resource

    def list_members(self, group: int) -> list[Member]:
        stored = group_edit.list_resources(self.files, group)
        return [
            Member(resource.name, (item.word, resource_spec.format_spec(item)))
            for resource, item in zip(self.list_groups()[group].resources, stored, strict=True)
        ]

    def describe_group(self, group: int) -> GroupConfigInfo:
        lines = self.list_groups()
        options = self._map_options().get(lines[group].name) or GroupOptions(lines[group].name)
        note = haresources_edit.get_comment(self.files.haresources, group, {line.node for line in lines})
        data = yaml_edit.get_data(self.yaml, ("groups", lines[group].name)) or {}
        name = self.list_display_names()[group]
        definitions = self.list_group_checks(group)
        constraints = [item for item in self.list_constraints() if item.group == name]
        return GroupConfigInfo(
            preferred_node=lines[group].node,
            nodes=[entry.word for entry in options.nodes],
            resources=[resource_spec.format_spec(item) for item in group_edit.list_resources(self.files, group)],
            note=replace_invalid(note),
            title=options.title,
            relations={kind: " ".join(c.other for c in constraints if c.kind == kind) for kind in CONSTRAINT_KEYS},
            members=[self._describe_resource(item, options, data) for item in lines[group].resources],
            options={key: data[key] if value.delay_ns else value.word for key, value in options.values.items()},
            checks={check.name: checks.describe_check(check, definitions[check.name]) for check in options.checks},
        )

    def _describe_resource(
        self, resource: Resource, options: GroupOptions, group_data: Mapping[str, Any]
    ) -> ResourceConfigInfo:
        keys = (haresources.format_resource(resource), resource.name)
        entry = next((entry for key in keys for entry in options.policies if entry.resource == key), None)
        if entry is None:
            return ResourceConfigInfo(name=resource.name)
        data = group_data.get("resources", {}).get(entry.resource, {})
        policy = {key: value for key, value in data.items() if key not in ("check", "params", "secrets", "disabled")}
        for key in policy.keys() & hbcore_yaml.POLICY_FLAGS:  # a boolean has several spellings
            policy[key] = settings.format_policy_flag(key, flag=getattr(entry.policy, key))
        return ResourceConfigInfo(
            name=resource.name,
            policy=policy,
            check=checks.describe_check(entry.check, self._resolve_check(data["check"])) if entry.check else {},
        )

    def list_constraints(self) -> list[ConstraintInfo]:
        """Return the constraints, with the display names of their groups."""
        names = dict(zip(self._map_titles(), self.list_display_names(), strict=True))
        kinds = {key: kind for kind, key in CONSTRAINT_KEYS.items()}
        return [
            ConstraintInfo(group=names.get(name, name), kind=kinds[key], other=names.get(other.word, other.word))
            for name, options in self._map_options().items()
            for key, other in options.constraint_entries
        ]

    def _map_options(self) -> dict[str, GroupOptions]:
        return {options.group: options for options in hbcore_yaml.parse(self.yaml)[0].groups}

    def _get_declared_exclusivity(self, line: GroupLine) -> str:
        options = self._map_options().get(line.name) or GroupOptions(line.name)
        return options.get_value("exclusive").word

    def _will_be_exclusive(self, line: GroupLine, given: GroupSettings) -> bool:
        declared = settings.parse_group_options(given.options).get("exclusive", self._get_declared_exclusivity(line))
        if declared:
            return declared == "true"
        is_exclusive, _, _ = classify_group(line.resources)
        return is_exclusive

    def _map_titles(self) -> dict[str, str]:
        options = self._map_options()
        return {line.name: options[line.name].title if line.name in options else "" for line in self.list_groups()}

    # -- Groups --------------------------------------------------------------------------------------------------------

    def add_group(self, request: AddGroup) -> None:
        """Add a group, unless it exists exactly as requested."""
        if request.servers:
            self._add_virtual_service(request.resources, request.servers)
        if (existing := self._find_equivalent_group(request)) is not None:
            self._require_unchanged(existing, request)
            return
        groups = self.list_groups()
        given = request.settings
        nodes = self._resolve_nodes(given.nodes) or self._list_nodes()
        if given.prefer:
            node = self._resolve_node(given.prefer)
        elif nodes:
            node = min(nodes, key=lambda node: sum(group.node == node for group in groups))
        else:
            raise ControlError("group-no-preferred-node", path=self._context.config_dir / "ha.cf")
        resources = [self.store_spec(spec) for spec in request.resources]
        with _refuse_unsafe_edit():
            self.files = group_edit.add(self.files, [node, *(item.word for item in resources)], _flatten(given.note))
        self._finish_edit(len(groups), resources, resources, given)
        if "failback" not in given.options:
            self.files = group_edit.apply_default_failback(self.files, len(groups))

    def _find_equivalent_group(self, request: AddGroup) -> int | None:
        """Return the group that has the name, the first address or the resources of a new one, or None."""
        first = haresources.parse(f"node {request.resources[0]}\n")[0]
        ip = first[0].name if first and first[0].resources[0].address is not None else None
        for index, (name, title) in enumerate(self._map_titles().items()):
            if name == ip or (title and title == request.settings.name) or self._has_resources(index, request):
                return index
        return None

    def _has_resources(self, group: int, request: AddGroup) -> bool:
        if len(self.list_groups()[group].resources) != len(request.resources):
            return False
        current = group_edit.list_resources(self.files, group)
        return all(self.is_equivalent(item, spec) for item, spec in zip(current, request.resources, strict=True))

    def _require_unchanged(self, group: int, request: AddGroup) -> None:
        before = self.files
        name = self.list_display_names()[group]
        if self._has_resources(group, request):
            self.edit_group(group, EditGroup(group=name, settings=request.settings))
            if self.files == before:
                return
        raise ControlError("group-exists", group=name)

    def edit_group(self, group: int, request: EditGroup) -> None:
        current = group_edit.list_resources(self.files, group)
        changes = settings.resolve_changes(request, self.list_members(group), self.notes)
        if changes.moved:
            added = [(after, current[n]) for after, n in changes.moved]
            self.change_resources(group, dropped=[n for _, n in changes.moved], added=added)
            self._require_valid_files()
            current = group_edit.list_resources(self.files, group)
        dropped = [current[n] for n in changes.dropped]
        kept = [item for n, item in enumerate(current) if n not in (*changes.dropped, *changes.replaced)]
        self.change_resources(
            group,
            replaced={n: self.store_spec(spec, current[n]) for n, spec in changes.replaced.items()},
            dropped=changes.dropped,
            added=[
                (after, self._store_added_spec(spec, dropped))
                for after, spec in changes.added
                if not any(self.is_equivalent(item, spec) for item in kept)
            ],
            given=request.settings,
        )

    def delete_group(self, group: int, *, keep_comments: bool) -> None:
        name = self.list_display_names()[group]
        references = [constraint for constraint in self.list_constraints() if constraint.other == name]
        for constraint in references:
            self.remove_constraint(constraint)
        had_balancer = _has_balancer(self.list_groups()[group])
        with _refuse_unsafe_edit():
            self.files = group_edit.delete(self.files, group, keep_comments=keep_comments)
        if had_balancer and not any(map(_has_balancer, self.list_groups())):
            self._deleted_files.add(LDIRECTORD_CF)  # the next load balancer would inherit its services

    def _list_nodes(self) -> list[str]:
        return [node.word for node in ha_cf.parse(decode_file(self._before))[0].nodes]

    def _resolve_node(self, query: str) -> str:
        return name_matching.resolve_name("node", query, nodes) if (nodes := self._list_nodes()) else query

    def _resolve_nodes(self, queries: Sequence[str] | None) -> list[str]:
        return list(dict.fromkeys(map(self._resolve_node, queries or ())))

    def _choose_preferred_node(self, line: GroupLine, given: GroupSettings) -> str:
        """Return the node that replaces the preferred one, because it was asked for or `nodes` omit that; or ""."""
        if given.prefer:
            return self._resolve_node(given.prefer)
        nodes = self._resolve_nodes(given.nodes)
        return nodes[0] if nodes and line.node not in nodes else ""

    def _add_virtual_service(self, specs: Sequence[str], servers: Sequence[str]) -> None:
        """Add a virtual service to ldirectord.cf, on the group's first address, preferring IPv4."""
        addresses = [spec.partition("/")[0] for spec in specs if address.looks_like_ipv4(spec)]
        addresses += [spec.partition("/")[0] for spec in specs if address.looks_like_ipv6(spec)]
        if not addresses or BALANCER_SPECS.isdisjoint(specs):
            raise ControlError("group-servers")
        try:
            text = ldirectord_edit.add_service(decode_file(self._before, LDIRECTORD_CF), addresses[0], servers)
        except ldirectord_edit.LvsEditError as error:
            raise ControlError(error.code, path=LDIRECTORD_CF, **error.message_args) from None
        self._store_virtual_services(text, addresses[:1])

    def _readdress_virtual_services(self, line: GroupLine, replaced: Mapping[int, StoredResource]) -> None:
        """Move the services in ldirectord.cf from the replaced addresses of a group to their replacements."""
        new_ips = {}
        for index, item in replaced.items():
            old = line.resources[index].address
            parsed = haresources.parse(f"node {item.word}\n")[0]
            new = parsed[0].resources[0].address if parsed else None
            if old and new and old.ip != new.ip and (":" in old.ip) == (":" in new.ip):
                new_ips[old.ip] = new.ip
        text = ldirectord_edit.readdress_services(decode_file(self._before, LDIRECTORD_CF), new_ips)
        self._store_virtual_services(text, new_ips.values())

    def _store_virtual_services(self, text: str, new_ips: Iterable[str]) -> None:
        """Replace ldirectord.cf. No health check notices a real server that lacks a new address, hence the warning."""
        if text == decode_file(self._before, LDIRECTORD_CF):
            return
        self._other_files[LDIRECTORD_CF] = encode_text(text, self._before.get(LDIRECTORD_CF))
        for ip in new_ips:
            warning = settings.make_finding("warning", "lvs-set-up-servers", ip=ip)
            self.notes.append(replace(warning, location=LDIRECTORD_CF))

    # -- Resources -----------------------------------------------------------------------------------------------------

    def change_resources(
        self,
        group: int,
        *,
        replaced: Mapping[int, StoredResource] | None = None,
        dropped: Sequence[int] = (),
        added: Sequence[tuple[int | None, StoredResource]] = (),
        given: GroupSettings | None = None,
        policy: Policy | None = None,
    ) -> None:
        """Change the resources of a group, and then its settings.

        Args:
            group: The group.
            replaced: The replacement of each resource.
            dropped: The resources to remove.
            added: (predecessor or None for the default position, resource) for each new resource.
            given: The settings of the group.
            policy: The policy to set for the added and replaced resources.
        """
        replaced = replaced or {}
        given = given or GroupSettings()
        line = self.list_groups()[group]
        current = group_edit.list_resources(self.files, group)
        if len(dropped) == len(current) and not added:
            raise ControlError("group-last-resource", group=self.list_display_names()[group])
        for after, item in added:
            if after is None:
                kept = [member for n, member in enumerate(self.list_members(group)) if n not in dropped]
                settings.refuse_appended_storage(item.word, kept)
        members = self.describe_group(group).members if replaced else []
        checked = {item.word: members[n] for n, item in replaced.items() if members[n].check}
        keeps_first = 0 not in dropped and 0 not in replaced
        edit = GroupEdit(
            preferred_node=self._choose_preferred_node(line, given),
            comment=self._find_new_comment(group, given.note),
            replaced={n: item.word for n, item in replaced.items()},
            removed=dropped,
            added=[
                (_choose_predecessor(item.word, line, keeps_first=keeps_first) if n is None else n, item.word)
                for n, item in added
            ],
        )
        with _refuse_unsafe_edit():
            self.files = group_edit.edit(self.files, group, edit)
        if keeps_first and added:
            self._check_added_addresses(group, line)
        if _has_balancer(line):
            self._readdress_virtual_services(line, replaced)
        moved = {current[n].word for n in dropped}
        new = [item for _, item in added if item.word not in moved]
        new += [item for n, item in replaced.items() if item.agent != current[n].agent]
        redirected = [item for n, item in replaced.items() if item not in new and is_other_service(current[n], item)]
        self._finish_edit(group, [*(item for _, item in added), *replaced.values()], new, given, policy, redirected)
        if checked and not has_errors(haresources.parse(self.files.haresources)[1]):
            self._warn_of_dropped_checks(group, checked, given)

    def _warn_of_dropped_checks(self, group: int, old: Mapping[str, ResourceConfigInfo], given: GroupSettings) -> None:
        """Warn of each check that went with a replaced resource. `old` has those by the word of their replacement."""
        members = self.list_members(group)
        chosen = {settings.find_member_or_position(query, members) for query, _ in given.resource_check}
        words = haresources_edit.list_words(self.files.haresources)[group][1:]
        for index, (word, new) in enumerate(zip(words, self.describe_group(group).members, strict=True)):
            if word in old and index not in chosen and new.check != old[word].check:
                self.notes.append(settings.make_finding("warning", "check-dropped", old=old[word].name, new=new.name))

    def _find_new_comment(self, group: int, note: str | None) -> str | None:
        """Return the comment to write for `note`, or None to keep the present one with its line breaks."""
        if note is None or _flatten(note) == self.describe_group(group).note:
            return None
        return _flatten(note)

    def _check_added_addresses(self, group: int, old: GroupLine) -> None:
        """Refuse a new address in front of the first resource, because the group would restart under another name.

        If that resource is a service, warn that it starts before the group's first address.
        """
        lines, problems = haresources.parse(self.files.haresources)
        if has_errors(problems):
            return  # the review reports them
        resources = lines[group].resources
        old_ips = {item.address.ip for item in old.resources if item.address}
        added = [item for item in resources if item.address and item.address.ip not in old_ips]
        if not added:
            return
        args = {"address": added[0].name, "resource": old.resources[0].name}
        if added[0] is resources[0]:
            raise ControlError("group-address-first", **args)
        if not old_ips:
            code = "group-address-later"
            self.notes.append(
                ConfigFinding(severity="warning", code=code, text=coded(code, **args), location="haresources")
            )

    def _finish_edit(
        self,
        group: int,
        changed: Sequence[StoredResource],
        new: Sequence[StoredResource],
        given: GroupSettings,
        policy: Policy | None = None,
        redirected: Sequence[StoredResource] = (),
    ) -> None:
        """Write to hbcore.yaml what belongs to a group whose line in haresources has just been edited.

        The `changed` resources get their `params` and `policy`. The `new` ones among them also get the settings of
        their profiles, and the timeouts that their agents recommend if those exceed the defaults. The `redirected` ones
        keep their settings, but run another service (`is_other_service`).
        """
        settings.refuse_pacemaker_options({"--clone": given.clone, "--meta": given.meta})
        lines, problems = haresources.parse(self.files.haresources)
        if has_errors(problems):
            return  # the preview reports the errors
        words = haresources_edit.list_words(self.files.haresources)[group][1:]
        indexes = {word: n for n, word in enumerate(words)}
        changed = [item for item in changed if item.word in indexes]  # the others were both replaced and dropped
        added = [lines[group].resources[indexes[item.word]] for item in changed if item in new]
        if "exclusive" not in given.options:
            is_vouched = self._get_declared_exclusivity(lines[group]) == "false"
            retargeted = [lines[group].resources[indexes[item.word]] for item in changed if item in redirected]
            self._assume_exclusivity(group, [*added, *retargeted] if is_vouched else added)
        self._write_profiles(group, added, given)
        is_exclusive = self._will_be_exclusive(lines[group], given)
        policies: dict[int, Policy] = {}
        for item in changed:
            resource = lines[group].resources[indexes[item.word]]
            advised = read_advised_timeouts(resource, is_exclusive, self._context.config_dir) if item in new else {}
            policies[indexes[item.word]] = advised | (policy or {})
        for index, values in settings.parse_policy_options(given.policy, self.list_members(group)).items():
            policies[index] = policies.get(index, {}) | values
        if given.name and hbcore_yaml.TITLE_PATTERN.fullmatch(given.name) is None:
            raise ControlError("yaml-group-name", title=given.name)
        edit = GroupEdit(
            title=given.name,
            nodes=None if given.nodes is None else self._resolve_nodes(given.nodes),
            options=settings.parse_group_options(given.options),
            policies=policies,
        )
        with _refuse_unsafe_edit():
            self.files = group_edit.edit(self.files, group, edit)
        for item in changed:
            self.files = group_edit.set_params(self.files, group, indexes[item.word], item.params)
            self._other_files |= {path: encode_secret(value) for path, value in item.new_secrets}
        for kind, others in given.constraints.items():
            self._set_constraints(group, kind, others)
        self._set_checks(group, given)

    def _assume_exclusivity(self, group: int, added: Sequence[Resource]) -> None:
        """Make a group exclusive if neither the user nor a profile says that its new resources may run twice."""
        line = self.list_groups()[group]
        declared = self._get_declared_exclusivity(line)
        if declared == "true":
            return
        chosen = profile_edit.choose_exclusivity(line.resources, added)
        assumed = None if chosen == "false" else find_assumed_exclusivity(group, line.resources, added, declared)
        self._assumed = assumed or self._assumed
        if chosen or (assumed and declared):
            self.files = group_edit.edit(self.files, group, GroupEdit(options={"exclusive": chosen}))

    def _write_profiles(self, group: int, added: Sequence[Resource], given: GroupSettings) -> None:
        """Write the settings of new resources' profiles. A given check inherits nothing, least of all the user."""
        checked = [
            settings.find_member_or_position(query, self.list_members(group))
            for query, changes in checks.parse_options(given.resource_check).items()
            if changes is None or checks.parse_target(changes)
        ]
        for index, resource in enumerate(self.list_groups()[group].resources):
            if resource in added:
                self.files = profile_edit.write_settings(self.files, group, index, resource, has_check=index in checked)

    def store_spec(
        self, spec: str, previous: StoredResource | None = None, params: Mapping[str, str] | None = None
    ) -> StoredResource:
        """Return how a resource is stored. The arguments are those of `resource_spec.store_spec`."""
        with _refuse_bad_spec(spec):
            return self._check_stored(resource_spec.store_spec(spec, previous, params), previous, spec)

    def update_params(self, resource: StoredResource, params: Mapping[str, str]) -> StoredResource:
        """Return how a resource is stored after some of its parameters have changed."""
        with _refuse_bad_spec(resource.word):
            return self._check_stored(resource_spec.update_params(resource, params), resource, resource.word)

    def is_equivalent(self, resource: StoredResource, spec: str, params: Mapping[str, str] | None = None) -> bool:
        """True if `spec` and `params` describe exactly this resource, including its secrets."""
        with contextlib.suppress(ControlError):
            return resource.agent == spec.partition("::")[0] and self.store_spec(spec, resource, params) == resource
        return False

    def _check_stored(self, stored: StoredResource, previous: StoredResource | None, spec: str) -> StoredResource:
        """Validate a resource. A secret that is the same as in `previous` keeps its file, so that nothing changes."""
        if haresources_edit.list_words(f"node {stored.word}\n") != [["node", stored.word]]:
            raise ControlError("group-bad-resource", value=mask_secrets(spec))
        secrets = dict(stored.new_secrets)
        if any(not value.isprintable() or len(value.encode()) > MAX_SECRET_BYTES for value in secrets.values()):
            raise ControlError("group-bad-secret", limit=MAX_SECRET_BYTES)
        old = {item.name: item for item in (previous.params if previous else ()) if item.from_file}
        params = list(stored.params)
        for index, item in enumerate(params):
            if item.from_file and item.value in secrets and item.name in old:
                with contextlib.suppress(OSError):
                    if read_secret(self._context.config_dir / old[item.name].value) == secrets[item.value]:
                        params[index] = old[item.name]
                        del secrets[item.value]
        return StoredResource(stored.word, tuple(params), tuple(secrets.items()))

    def _store_added_spec(self, spec: str, dropped: Sequence[StoredResource]) -> StoredResource:
        """Like `store_spec`. A resource that is dropped and added again is being moved, and keeps its `params`."""
        for item in dropped:
            if spec in (item.word, resource_spec.format_spec(item)):
                return item
        same_agent = [item for item in dropped if item.agent == spec.partition("::")[0]]
        return self.store_spec(spec, same_agent[0] if len(same_agent) == 1 else None)

    # -- Health checks -------------------------------------------------------------------------------------------------

    def set_resource_check(self, group: int, resource: int, changes: CheckChanges | None) -> None:
        """Create or change the check of a resource, or remove it if `changes` is None."""
        path = (*group_edit.find_policy_path(self.files, group, resource), "check")
        if changes is None:
            self.yaml = yaml_edit.remove_key(self.yaml, path)
            return
        # Others may use a named definition too, so a changed one becomes the resource's own.
        old = self._resolve_check(yaml_edit.get_data(self.yaml, path) or {})
        if (new := checks.update_definition(old, changes)) != old:
            self.yaml = yaml_edit.set_data(self.yaml, path, new)

    def list_group_checks(self, group: int) -> dict[str, CheckData]:
        """Return the definitions of a group's checks, by name."""
        names = yaml_edit.list_items(self.yaml, self._get_group_path(group, "checks"))
        return {name: self._resolve_check(name) for name in names}

    def set_group_check(self, group: int, name: str, changes: CheckChanges | None) -> None:
        """Create or change a named check and add it to a group, or remove it from the group if `changes` is None."""
        path = self._get_group_path(group, "checks")
        used = list(self.list_group_checks(group))
        if changes is None:
            self.yaml = yaml_edit.remove_item(self.yaml, path, used.index(name)) if name in used else self.yaml
            return
        old = self._resolve_check(name)
        new = checks.update_definition(old, changes)
        if old and new != old and name not in used:
            raise ControlError("check-name-used", name=name)
        users = group_edit.map_check_users(self.yaml).get(name, ())
        names = self.list_display_names()
        others = [names[n] for n, line in enumerate(self.list_groups()) if n != group and line.name in users]
        if new != old and others:
            self.notes.append(settings.make_finding("warning", "check-shared", name=name, groups=", ".join(others)))
        self.yaml = yaml_edit.add_item(yaml_edit.set_data(self.yaml, ("checks", name), new), path, name)

    def _set_checks(self, group: int, given: GroupSettings) -> None:
        for query, changes in checks.parse_options(given.resource_check).items():
            self.set_resource_check(group, settings.find_member_or_position(query, self.list_members(group)), changes)
        for name, changes in checks.parse_options(given.check).items():
            self.set_group_check(group, name, changes)
        if given.check or "all_fail" in given.options:
            self.set_all_fail(group, None)

    def set_all_fail(self, group: int, value: str | None) -> None:
        """Set `all_fail`, or keep it if `value` is None. It is removed if the group has no checks."""
        path = self._get_group_path(group, "all_fail")
        if not self.list_group_checks(group):
            self.yaml = yaml_edit.remove_key(self.yaml, path)
        elif value:
            self.yaml = yaml_edit.set_data(self.yaml, path, value)

    def _resolve_check(self, reference: str | CheckData) -> CheckData:
        """Return the definition of a check that is given inline or by name; {} if there is none with that name."""
        return yaml_edit.get_data(self.yaml, ("checks", reference)) or {} if isinstance(reference, str) else reference

    def _get_group_path(self, group: int, key: str) -> tuple[str, ...]:
        return "groups", self.list_groups()[group].name, key

    # -- Constraints ---------------------------------------------------------------------------------------------------

    def add_constraint(self, constraint: ConstraintInfo) -> None:
        """Add a constraint between groups that are given by their display names."""
        if constraint.group == constraint.other:
            raise ControlError("constraint-self-reference", kind=constraint.kind, group=constraint.group)
        self.yaml = yaml_edit.add_item(self.yaml, self._get_constraint_path(constraint), constraint.other)
        if constraint.kind == "prefers-apart":
            args = {"group": constraint.group, "other": constraint.other}
            self.notes.append(settings.make_finding("warning", "constraint-not-strict", **args))

    def remove_constraint(self, constraint: ConstraintInfo) -> None:
        """Remove a constraint that is in `list_constraints`."""
        path = self._get_constraint_path(constraint)
        spellings = {
            constraint.other,
            *(name for name, title in self._map_titles().items() if title == constraint.other),
        }
        for index, word in reversed(list(enumerate(yaml_edit.list_items(self.yaml, path)))):
            if word in spellings:
                self.yaml = yaml_edit.remove_item(self.yaml, path, index)

    def _get_constraint_path(self, constraint: ConstraintInfo) -> tuple[str, ...]:
        names = dict(zip(self.list_display_names(), self._map_titles(), strict=True))
        return "groups", names.get(constraint.group, constraint.group), CONSTRAINT_KEYS[constraint.kind]

    def _set_constraints(self, group: int, kind: str, others: Sequence[str]) -> None:
        names = self.list_display_names()
        wanted = [ConstraintInfo(group=names[group], kind=kind, other=names[self.find_group(name)]) for name in others]
        existing = [item for item in self.list_constraints() if (item.group, item.kind) == (names[group], kind)]
        for constraint in (item for item in wanted if item not in existing):
            self.add_constraint(constraint)
        for constraint in (item for item in existing if item not in wanted):
            self.remove_constraint(constraint)


def read_group_definition(context: AdminContext, name: str) -> GroupConfigInfo:
    """Return a group's definition from the configuration. Raise ControlError if `name` identifies no group."""
    editor = GroupFileEditor(context)
    return editor.describe_group(editor.find_group(name))


@contextlib.contextmanager
def _refuse_unsafe_edit() -> Iterator[None]:
    try:
        yield
    except group_edit.UnsafeEditError:
        raise ControlError("group-unsafe") from None


@contextlib.contextmanager
def _refuse_bad_spec(spec: str) -> Iterator[None]:
    try:
        yield
    except resource_spec.MaskedValueError:
        raise ControlError("group-masked", mask=MASK) from None
    except resource_spec.ArgumentOrderError:
        raise ControlError("group-argument-order", value=mask_secrets(spec)) from None
    except resource_spec.ParameterError as error:
        raise ControlError(error.code, **error.message_args) from None


def read_advised_timeouts(resource: Resource, is_exclusive: bool, config_dir: Path) -> Policy:
    """Return the timeouts of an OCF agent or systemd unit that exceed the defaults."""
    agent = find_agent(resource, AgentPaths(config_dir)) if resource.address is None else None
    if not isinstance(agent, ResolvedAgent) or agent.kind not in (AgentClass.OCF, AgentClass.SYSTEMD):
        return {}
    timeouts_s: Mapping[str, int] = (
        metadata.read_advised_timeouts(agent.path)
        if agent.kind is AgentClass.OCF
        else metadata.read_unit_timeouts(agent.path, UNIT_DIRS)
    )
    default = resource.get_default_policy(is_exclusive)
    defaults_ns = {"start": default.start_ns, "stop": default.stop_ns, "monitor": default.status_ns}
    return {
        f"{action}_timeout": str(timeouts_s[action])
        for action, default_ns in defaults_ns.items()
        if timeouts_s.get(action, 0) * SECOND > default_ns
    }


def _choose_predecessor(word: str, group: GroupLine, *, keeps_first: bool) -> int:
    """Return the index of the resource after which to insert `word`, or -1 for the front.

    An address goes after the last address, and any other resource at the end. A group's first address goes as early as
    possible, because the services may need it. With `keeps_first`, that is after the group's first resource.
    """
    if address.looks_like_ipv4(word) or address.looks_like_ipv6(word):
        indexes = [index for index, resource in enumerate(group.resources) if resource.address is not None]
        return max(indexes, default=0 if keeps_first else -1)
    return len(group.resources) - 1


def _has_balancer(group: GroupLine) -> bool:
    """True if the group's load balancer uses ldirectord.cf."""
    return not BALANCER_SPECS.isdisjoint(map(haresources.format_resource, group.resources))


def _flatten(note: str | None) -> str:
    return " ".join((note or "").split())
