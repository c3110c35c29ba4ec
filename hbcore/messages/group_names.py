"""Replace group IDs with display names in message arguments.

The engine identifies a group by its ID, which is its first resource. Text for people uses the `name` from hbcore.yaml.
Fields that programs read, such as an event's subject, keep the ID.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

GROUP_ARGUMENTS = ("group", "groups", "subject")  # each holds one ID or a comma-separated list


def name_groups(args: Iterable[tuple[str, str]], display_names: Mapping[str, str]) -> dict[str, str]:
    """Return message arguments with each group ID replaced by its entry in `display_names`, if it has one."""
    named = dict(args)
    for key in named.keys() & GROUP_ARGUMENTS:
        named[key] = ", ".join(display_names.get(item, item) for item in named[key].split(", "))
    return named
