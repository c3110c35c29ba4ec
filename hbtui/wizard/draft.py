"""Everything that has been entered in the wizard, and the single request that it translates to.

The request for an existing group names only what differs from its configuration. Whatever the wizard does not show is
therefore left alone.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from hbcore.api.client.public import AFTER, GROUP_OPTIONS, find_profile, has_role, is_secret_name, mask_secrets
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings, ResourceAddition
from hbcore.api.requests.inventory import ListGroupDefaults, PlannedResource
from hbcore.api.requests.resource import META_PREFIX
from hbcore.api.schema.inventory import GroupConfigInfo
from hbtui.views.formatting import split_names
from hbtui.wizard.catalog import ResourceCatalog
from hbtui.wizard.resources import (
    ADDRESS_AGENTS,
    CHECK,
    DEFAULT_CHECK_PATH,
    DEVICE_KEY,
    DRBD_KEY,
    POLICY,
    SERVERS_KEY,
    SERVICE_KEY,
    Problems,
    WizardResource,
    build_check_values,
    load_resource,
    parse_spec,
    select_values,
)
from hbtui.wizard.templates import DEFAULT_MOUNT_POINT, GroupTemplate, build_part

CONSTRAINT_KEYS = ("starts-after", "runs-with", "prefers-apart")
DELAY_SUFFIX = "-delay"  # of the field for the duration in an option's value, as in "after 5m"
# In the names of the agents that belong before a new disk.
_STORAGE_WORDS = ("filesystem", ".mount", "drbd", "lvm", "raid", "zfs", "iscsi", "crypt", "sfex", "portblock")


@dataclass(eq=False)
class GroupDraft:
    """The state of the wizard for a new or existing group.

    Attributes:
        group: The ID of the group being edited, or "" for a new one.
        config: Its configuration when the draft was begun.
        has_checks: Whether the backend has health checks.
        resources: Its resources, in start order.
        options: The values of the group's own fields, by key. Most keys are options of `hbctl group add`.
        template: The template of a new group.
        is_edited: Whether the user has entered anything.
        problems: The findings that concern no resource.
    """

    group: str = ""
    config: GroupConfigInfo | None = None
    has_checks: bool = True
    resources: list[WizardResource] = field(default_factory=list)
    options: dict[str, str] = field(default_factory=dict)
    template: GroupTemplate | None = None
    is_edited: bool = False
    problems: Problems = field(default_factory=Problems)
    _parts: dict[str, WizardResource] = field(default_factory=dict)  # those of all templates selected so far
    _default_options: Mapping[str, str] = field(default_factory=dict)
    _proposed_mount_point: str = DEFAULT_MOUNT_POINT

    @classmethod
    def from_config(cls, group: str, config: GroupConfigInfo, *, has_checks: bool = True) -> GroupDraft:
        resources = list(map(load_resource, config.resources, config.members))
        return cls(group, config, has_checks, resources, _read_options(config))

    @property
    def check_prefixes(self) -> list[str]:
        """The key prefix of each of the group's configured checks, followed by at least one for a new check."""
        new_count = max(1, self.template.check_count if self.template else 0)
        return [f"check{index}." for index in range(new_count + len(self.config.checks if self.config else ()))]

    def suggest_services(self, catalog: ResourceCatalog, used: Collection[str], shown: WizardResource | None) -> None:
        """Fill in the template's web server and database, unless the user has set them or is looking at them.

        Args:
            catalog: What is installed. While it is empty, nothing is filled in.
            used: The names of the resources of all groups.
            shown: The resource whose form is open.
        """
        candidates = {"web": catalog.list_web_servers(used)}
        if shown is not self._parts.get("disk"):  # its form would restore the previous mount point
            candidates["database"] = catalog.list_databases(used)
        for part, specs in candidates.items():
            resource = self._parts.get(part)
            if resource is None or resource is shown or resource.agent or SERVICE_KEY in resource.values or not specs:
                continue
            choice = parse_spec(specs[0])
            resource.kind = choice.kind
            resource.agent = choice.agent
            self.update_resource(resource, choice.values)

    def select_template(self, template: GroupTemplate, used_names: Container[str]) -> None:
        """Switch to a template. What has been entered for its parts, and any resources that were added, are kept."""
        added = [resource for resource in self.resources if resource not in self._parts.values()]
        self.resources = [*(self._parts.setdefault(part, build_part(part)) for part in template.parts), *added]
        defaults = {"name": _choose_name(template.name, used_names), **template.options}
        entered = {key: value for key, value in self.options.items() if value != self._default_options.get(key, "")}
        self.template, self.options, self._default_options = template, defaults | entered, defaults
        self.follow_profiles()

    def add_resource(self, resource: WizardResource) -> int:
        """Insert an address after the last one, a disk before the services, and the rest last. Return the index."""
        addresses = [number for number, other in enumerate(self.resources, 1) if other.kind == "address"]
        earliest = 1 if self._keeps_first_resource else 0
        index = max(addresses, default=earliest) if resource.kind == "address" else len(self.resources)
        if resource.kind == "disk":
            index = self._find_disk_position()
        self.resources.insert(index, resource)
        self.follow_profiles()
        return index

    def _find_disk_position(self) -> int:
        """Return the index of the first service. This is only a proposal."""
        for index, other in enumerate(self.resources):
            if other.kind != "address" and not any(word in other.program.lower() for word in _STORAGE_WORDS):
                return index
        return len(self.resources)

    @property
    def _keeps_first_resource(self) -> bool:
        """True if the draft still begins with the resource by which hbcored identifies the group."""
        if self.config is None or not self.resources or not self.has_checks:  # only hbcored has checks
            return False
        original = self.resources[0].original
        return original is not None and original.name == self.config.members[0].name

    def is_duplicate(self, resource: WizardResource) -> bool:
        """True if a new resource equals another. The nodes would skip it, which shifts the positions in the request."""
        spec = resource.spec if resource.original is None else ""
        return bool(spec) and any(other is not resource and other.spec == spec for other in self.resources)

    def update_resource(self, resource: WizardResource, values: Mapping[str, str]) -> None:
        """Store the values of a resource's fields, and adjust the defaults that depend on them.

        The file system type switches between ext4 and nfs to suit the device, and an agent's data directory follows
        the mount point of its disk. See also `follow_profiles`.
        """
        old = resource.arguments
        resource.values |= values
        new = resource.arguments
        self.follow_profiles()
        if resource.kind != "disk" or resource.original is not None:
            return
        is_share = ":/" in new.get("device", "")
        if old.get("device") != new.get("device") and new.get("fstype") == ("ext4" if is_share else "nfs"):
            resource.values["arg.fstype"] = "nfs" if is_share else "ext4"
        for other in self.resources:
            if other.original is None and other.arguments.get("datadir") == f"{old.get('directory', '')}/mysql":
                other.values["arg.datadir"] = f"{new.get('directory', '')}/mysql"

    def follow_profiles(self) -> None:
        """Propose the health checks and the mount point that the profiles of the units call for."""
        for resource in self.resources if self.has_checks else ():
            resource.propose_check()
        self._update_mount_point()

    def _update_mount_point(self) -> None:
        """Mount the template's disk where its database's unit keeps the data, unless the user has chosen a place."""
        database = self._parts.get("database")
        profile = find_profile(database.spec) if database and database.spec.startswith("systemd:") else None
        directory = profile.data_dir if profile else ""
        if directory in ("", self._proposed_mount_point):
            return
        disk = self._parts["disk"]
        if disk.values["arg.directory"] == self._proposed_mount_point:
            disk.values["arg.directory"] = directory
            disk.problems = None
        self._proposed_mount_point = directory

    def fill_drbd_device(self, volume: WizardResource, devices: Mapping[str, Sequence[str]]) -> None:
        """Give the new file system that follows a DRBD resource its first device, unless another one was entered.

        `devices` has the devices of each known DRBD resource. A device of a previously chosen one is replaced.
        """
        disk = next((item for item in self.resources[self.resources.index(volume) :] if item.kind == "disk"), None)
        if disk is None or disk.original is not None:
            return
        own = devices.get(volume.values.get(DRBD_KEY, ""), ())
        current = disk.values.get(DEVICE_KEY, "")
        if current not in own and (not current or any(current in known for known in devices.values())):
            disk.values[DEVICE_KEY] = own[0] if own else ""
            disk.problems = None

    def prepare_check(self, resource: WizardResource | None) -> tuple[WizardResource | None, str]:
        """Return the resource whose health check to edit, or None for the group's own, and the key of its field.

        That is `resource` if it is a service or has a check, or else the last one of which this is true. If there is no
        check yet and nothing has been entered, one for HTTP is proposed, except for a service that is no web server.
        """
        checked = [item for item in self.resources if item.values.get(f"{CHECK}kind")]
        services = [item for item in self.resources if item.kind in ("service", "agent")]
        if resource not in (*checked, *services):
            resource = next(reversed(checked or services), None)
        values, prefix = (resource.values, CHECK) if resource else (self.options, self.check_prefixes[0])
        may_serve_http = resource is None or has_role(resource.title, "web")
        if not values.get(f"{prefix}kind") and not self.is_edited and may_serve_http:
            values |= build_check_values({"http": DEFAULT_CHECK_PATH}, prefix)
        return resource, prefix + (values.get(f"{prefix}kind") or "kind")

    # -- Changes by others ---------------------------------------------------------------------------------------------

    def rebase(self, config: GroupConfigInfo) -> GroupDraft:
        """Return a draft with the same edits, made to a newer configuration of the group.

        Without this, the request would revert newer parameters, and its positions could refer to other resources. Edits
        to a resource or check that no longer exists are dropped.
        """
        assert self.config is not None, "a new group has no configuration that could change"
        draft = GroupDraft.from_config(self.group, config, has_checks=self.has_checks)
        names = dict(zip(self.check_prefixes, [*self.config.checks, ""], strict=True))
        prefixes = dict(zip([*config.checks, ""], draft.check_prefixes, strict=True))
        for key, value in _compare(_read_options(self.config), self.options).items():
            head, dot, setting = key.partition(".")
            if not dot or key.startswith(META_PREFIX):
                draft.options[key] = value
            elif prefix := prefixes.get(names[head + dot]):
                draft.options[prefix + setting] = value
        draft.resources = self._rebase_resources(self.config, draft.resources) or draft.resources
        draft.is_edited = self.is_edited
        return draft

    def _rebase_resources(self, old: GroupConfigInfo, current: Sequence[WizardResource]) -> list[WizardResource]:
        by_name = {item.original.name: item for item in current if item.original}
        by_spec = {item.spec: item for item in current}  # a second instance of its agent renames a resource
        successors = {
            member.name: by_name.get(member.name) or by_spec.get(spec)
            for spec, member in zip(old.resources, old.members, strict=True)
        }
        names = [item.original.name for item in self.resources if item.original]
        kept = list(dict.fromkeys(filter(None, map(successors.get, names))))
        resources = [item for item in current if item in kept or item not in successors.values()]
        if names != sorted(names, key=list(successors).index):
            reordered = iter(kept)
            resources = [next(reordered) if item in kept else item for item in resources]
        position = 0
        for item in self.resources:
            if item.original is None:
                resources.insert(position, item)
                position += 1
            elif (successor := successors[item.original.name]) is not None:
                successor.values |= _compare(item.original.values, item.values)
                if (item.kind, item.agent) != (item.original.kind, item.original.agent):
                    successor.kind, successor.agent, successor.values = item.kind, item.agent, item.values
                position = resources.index(successor) + 1
        return resources

    # -- The request ---------------------------------------------------------------------------------------------------

    def build_request(self) -> AddGroup | EditGroup:
        """Return the request that adds the group or applies the edits."""
        if self.config is None:
            return AddGroup(
                resources=[resource.spec for resource in self.resources],
                settings=self._build_settings({}, by_name=False),
                servers=[name for item in self.resources for name in split_names(item.values.get(SERVERS_KEY, ""))],
            )
        names = [member.name for member in self.config.members]
        kept = list[str]()
        added = []
        replaced = []
        for resource in self.resources:
            if resource.original is None:
                added.append(ResourceAddition(resource=resource.spec, after=kept[-1] if kept else ""))
                continue
            kept.append(resource.original.name)
            if resource.spec != resource.original.verbatim_spec:
                replaced.append((resource.original.name, resource.spec))
        by_name = kept == names and not added and not replaced  # a change of the resources may rename them
        return EditGroup(
            group=self.config.title or self.group,
            settings=self._build_settings(_read_options(self.config), by_name=by_name),
            drop=[name for name in names if name not in kept],
            add=added,
            set=replaced,
            start_order=[] if kept == sorted(kept, key=names.index) else kept,
        )

    def build_defaults_query(self) -> ListGroupDefaults:
        """Return the query for the values of the fields that are left empty. It contains no secrets."""
        resources = [
            PlannedResource(
                spec=mask_secrets(item.spec),
                is_new=item.original is None or item.original.program != item.program,
                name=mask_secrets(item.original.name) if item.original else "",
            )
            for item in self.resources
        ]
        keys = [key for key in self.options if key in ("exclusive", "clone") or key.startswith(META_PREFIX)]
        options = {key: self.options[key] for key in keys if self.options[key] and not is_secret_name(key)}
        return ListGroupDefaults(resources=resources, is_new=self.config is None, options=options)

    def _build_settings(self, old_options: Mapping[str, str], *, by_name: bool) -> GroupSettings:
        changed = _compare(old_options, self.options)
        settings: dict[str, Any] = {key: changed[key] for key in ("name", "prefer", "note") if key in changed}
        lists = ("nodes", *CONSTRAINT_KEYS)
        settings |= {key.replace("-", "_"): split_names(changed[key]) for key in lists if key in changed}
        if "clone" in changed:
            settings["clone"] = changed["clone"] or "no"
        meta = [f"{key.removeprefix(META_PREFIX)}={changed[key]}" for key in changed if key.startswith(META_PREFIX)]
        policy, resource_checks = self._list_resource_changes(by_name=by_name)
        return GroupSettings(
            **settings,
            options=_compare(_join_option_values(old_options), _join_option_values(self.options)),
            policy=policy,
            resource_check=resource_checks,
            check=list(self._list_group_check_changes(old_options)),
            meta=meta,
        )

    def _list_resource_changes(self, *, by_name: bool) -> tuple[list[str], list[tuple[str, str]]]:
        """Return `GroupSettings.policy` and `GroupSettings.resource_check`."""
        policy: list[str] = []
        checks: list[tuple[str, str]] = []
        for position, resource in enumerate(self.resources, 1):
            original = resource.original
            subject = original.name if by_name and original else self._name_resource(resource, position)
            old = original.values if original else {}
            # A resource that gets another agent loses its settings, so all of them are sent again.
            resend = original is not None and original.program != resource.program
            changes = _compare(select_values(old, POLICY), select_values(resource.values, POLICY), resend=resend)
            policy += [f"{subject}:{key}={value}" for key, value in changes.items()]
            implied = resource.profile_check if original is None or resend else {}  # the nodes write it unasked
            if not self.has_checks or (implied and resource.check == implied):
                continue
            texts = _list_check_changes(old, resource.values, CHECK, resend=resend)
            checks += [(subject, text) for text in texts or ([""] if implied else [])]
        return policy, checks

    def _name_resource(self, resource: WizardResource, position: int) -> str:
        """Return the name that hbcored will give to a resource if that is evident, and otherwise its position."""
        name = resource.program.rpartition(":")[2]
        programs = [other.program.rpartition(":")[2].lower().removesuffix(".service") for other in self.resources]
        is_service = resource.kind in ("service", "agent") and name not in ADDRESS_AGENTS
        is_evident = programs.count(name.lower()) == 1 and re.fullmatch(r"[A-Za-z][A-Za-z0-9_-]*", name)
        return name if self.has_checks and is_service and is_evident else str(position)

    def _list_group_check_changes(self, old_options: Mapping[str, str]) -> Iterator[tuple[str, str]]:
        names = list(self.config.checks if self.config else ())
        group = re.sub(r"[^A-Za-z0-9_.]+", "-", self.options.get("name") or self.group).strip("-.")[:50]
        for prefix in self.check_prefixes[len(names) :]:
            kind = "leader" if self.options.get(f"{prefix}leader") else self.options.get(f"{prefix}kind", "")
            names.append(_choose_name(f"{group}-{kind}", names))
        for name, prefix in zip(names, self.check_prefixes, strict=True):
            yield from ((name, text) for text in _list_check_changes(old_options, self.options, prefix))


def _choose_name(base: str, used: Container[str]) -> str:
    return next(name for n in itertools.count(1) if (name := f"{base}{n}" if n > 1 else base) not in used)


def _read_options(config: GroupConfigInfo) -> dict[str, str]:
    options = {
        "name": config.title,
        "prefer": config.preferred_node,
        "nodes": " ".join(config.nodes),
        "note": config.note,
        "clone": config.clone,
        **config.relations,
        **{META_PREFIX + name: value for name, value in config.meta.items()},
    }
    for key, option in GROUP_OPTIONS.items():
        word, __, delay = config.options.get(key, "").partition(" ")
        options |= {option.name: word, option.name + DELAY_SUFFIX: delay.strip()}
    for index, check in enumerate(config.checks.values()):
        options |= build_check_values(check, f"check{index}.")
    return options


def _join_option_values(fields: Mapping[str, str]) -> dict[str, str]:
    """Return the values of `GROUP_OPTIONS` as hbcore.yaml writes them, given those of the wizard's fields."""
    values = {}
    for key, option in GROUP_OPTIONS.items():
        values[key] = fields.get(option.name, "")
        if values[key] == AFTER:
            values[key] += f" {fields.get(option.name + DELAY_SUFFIX, '')}"
    return values


def _compare(old: Mapping[str, str], new: Mapping[str, str], *, resend: bool = False) -> dict[str, str]:
    """Return the new values that differ, with "" for a removed one. With `resend`, unchanged ones are included."""
    values = dict.fromkeys(old, "") | dict(new)
    return {key: value for key, value in values.items() if value != old.get(key, "") or (resend and value)}


def _list_check_changes(
    old_values: Mapping[str, str], new_values: Mapping[str, str], prefix: str, *, resend: bool = False
) -> list[str]:
    """Return the KEY=VALUE texts that change a check, or [""] to remove it."""
    old, new = select_values(old_values, prefix), select_values(new_values, prefix)
    if "kind" not in new:
        return [""] if "kind" in old else []
    if old.get("kind", new["kind"]) != new["kind"]:
        del old[old["kind"]]  # the new target replaces it
    return [f"{key}={value}" for key, value in _compare(old, new, resend=resend).items() if key != "kind"]
