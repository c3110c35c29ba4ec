"""Replace group IDs with display names in message arguments.

The engine identifies a group by its ID, which is its first resource. Text for people uses the `name` from hbcore.yaml.
Fields that programs read, such as an event's subject, keep the ID. Every event, plan, refusal and configuration problem
passes through `name_groups`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

GROUP_ARGUMENTS = ("group", "groups", "subject", "about")  # each holds one ID or a comma-separated list
# The messages in which other arguments hold groups. Those about the IDs themselves have none.
GROUP_ARGUMENTS_BY_CODE: Mapping[str, tuple[str, ...]] = {
    "no-such-group": ("known",),
    "reload-group-in-maintenance": ("name",),
    "reload-owner-disputed": ("name",),
    "constraint-cycle": ("group", "other"),
    "script-shared": ("group", "other"),
    "service-shared": ("group", "other"),
    "group-hash-collision": (),
    "yaml-group-name-duplicate": (),
}


def name_groups(code: str, args: Iterable[tuple[str, str]], display_names: Mapping[str, str]) -> dict[str, str]:
    """Return a message's arguments with each group ID replaced by its entry in `display_names`, if it has one."""
    named = dict(args)
    for key in named.keys() & GROUP_ARGUMENTS_BY_CODE.get(code, GROUP_ARGUMENTS):
        named[key] = ", ".join(display_names.get(item, item) for item in named[key].split(", "))
    return named
