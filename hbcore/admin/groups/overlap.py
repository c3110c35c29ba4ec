"""Ask whether two copies of a new service may run at once, for `cluster setup` and every command that adds one.

The answer decides between a failover within a second and one that needs fencing, and a service's name does not reveal
it. A plan always assumes "no". A client that gets a question with it may ask its user, and plan again with the answer
as the group's `exclusive` (docs/design/administration.md#overlap).
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from hbcore.admin.change.ha_cf_change import decode_file
from hbcore.admin.check.outcomes import describe_outcome
from hbcore.admin.groups.settings import make_finding
from hbcore.api.errors import make_message
from hbcore.api.schema.changes import OverlapQuestion
from hbcore.api.schema.replication import ConfigFinding
from hbcore.config.edit import group_edit
from hbcore.config.edit.group_edit import GroupEdit, GroupFiles
from hbcore.config.edit.resource_spec import StoredResource
from hbcore.config.exclusivity import is_known_non_exclusive
from hbcore.config.load import parse_valid
from hbcore.config.mounts import is_writable_share
from hbcore.file_text import encode_text
from hbcore.host.storage.config_versions import FileContents
from hbcore.model.config import Resource

# The agents of resource-agents that run an arbitrary service, each with the parameters that say which one.
_GENERIC_AGENTS = {
    "anything": ("binfile", "cmdline_options"),
    "docker": ("image", "run_cmd"),
    "docker-compose": ("dirpath", "ymlfile"),
    "lxc": ("container", "config"),
    "podman": ("image", "run_cmd"),
    "rkt": ("image", "run_cmd"),
    "VirtualDomain": ("config",),
    "Xen": ("xmfile",),
}


def is_other_service(old: StoredResource, new: StoredResource) -> bool:
    """True if an edit points a generic agent at a service for which `exclusive: false` has not vouched."""

    def select(resource: StoredResource) -> set[object]:
        names = _GENERIC_AGENTS.get(resource.agent.rpartition(":")[2], ())
        arguments = [argument for argument in resource.word.split("::")[1:] if argument.partition("=")[0] in names]
        return {*arguments, *(parameter for parameter in resource.params if parameter.name in names)}

    return select(old) != select(new)


class AssumedExclusivity(Struct, frozen=True):
    """A group that a change makes exclusive although nobody has asked for that.

    Attributes:
        group: Its index in haresources.
        resources: The names of the new resources that are the reason.
        has_storage: The group has storage, so no question is asked.
        is_for_share: The resources are writable shares, in a group whose services may run twice.
    """

    group: int
    resources: str
    has_storage: bool
    is_for_share: bool = False

    def build_warning(self, name: str) -> ConfigFinding:
        """Return the warning for a preview. `name` is the group's display name after the change."""
        if self.is_for_share:
            return make_finding("warning", "overlap-share", group=name, resources=self.resources)
        code = "overlap-storage" if self.has_storage else "overlap-assumed"
        return make_finding("warning", code, group=name, resources=self.resources)

    def build_question(self, files: FileContents) -> OverlapQuestion | None:
        """Return the question about the new configuration, or None if there is storage or an answer is invalid."""
        if self.has_storage:
            return None
        exclusive = parse_valid(files)
        if exclusive is None:
            return None
        texts = GroupFiles(decode_file(files, "haresources"), decode_file(files, "hbcore.yaml"))
        yaml = group_edit.edit(texts, self.group, GroupEdit(options={"exclusive": "false"})).yaml
        non_exclusive = parse_valid({**files, "hbcore.yaml": encode_text(yaml)})
        if non_exclusive is None:
            return None
        if_yes = describe_outcome(non_exclusive, non_exclusive.groups[self.group])
        if_no = describe_outcome(exclusive, exclusive.groups[self.group])
        if if_yes is None or if_no is None:
            return None
        return OverlapQuestion(
            question=make_message("overlap-question", resources=self.resources),
            advice=make_message("overlap-advice"),
            if_yes=make_message(if_yes.code, **dict(if_yes.args)),
            if_no=make_message(if_no.code, **dict(if_no.args)),
        )


def find_assumed_exclusivity(
    group: int, resources: Sequence[Resource], added: Sequence[Resource], declared: str = ""
) -> AssumedExclusivity | None:
    """Return what a change that does not set `exclusive` must assume about a group, or None if nothing.

    `exclusive: false` vouches only for the resources that the group had. If the result is not None, the caller removes
    or replaces that setting.

    Args:
        group: The group's index in haresources.
        resources: Its resources after the change.
        added: Those of them that are new.
        declared: Its `exclusive` before the change: "true", "false" or "".
    """
    unlisted = [resource for resource in resources if not is_known_non_exclusive(resource)]
    if declared == "true":
        return None
    if not unlisted:
        shares = ", ".join(resource.name for resource in added if is_writable_share(resource))
        return AssumedExclusivity(group, shares, has_storage=True, is_for_share=True) if shares else None
    has_storage = any(resource.is_storage for resource in resources)
    if not declared and (has_storage or any(resource not in added for resource in unlisted)):
        return None  # it is exclusive whatever the new services are
    names = [resource.name for resource in added if resource.is_storage or resource in unlisted]
    return AssumedExclusivity(group, ", ".join(names), has_storage) if names else None
