"""Names as people type them: node1 for node1.xiaofei.com, ht for httpd.

Owns completing them, and finding a resource's group. Invariant: a short form is taken only where exactly one name fits.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from ipaddress import ip_address

from hbcore.api.errors import ControlError
from hbcore.api.schema import ClusterStatus


def resolve(kind: str, given: str, known: Sequence[str], *, prefix: bool = True) -> str:
    """The one of `known` that `given` names: itself, its first label, or (with `prefix`) its beginning.

    `kind` is "node", "group" or "resource". Raises ControlError unknown-KIND (naming the nearest) or ambiguous-KIND.
    """
    if given in known:
        return given
    if same := [name for name in known if name.lower() == given.lower()]:
        return same[0]
    fits = [name for name in known if name.partition(".")[0] == given]
    if not fits and prefix and given:
        fits = [name for name in known if name.startswith(given) and not _is_address(name)]
    if len(fits) == 1:
        return fits[0]
    if fits:
        raise ControlError(f"ambiguous-{kind}", given=given, fits=", ".join(fits))
    import difflib

    labels = {name.partition(".")[0]: name for name in known}
    near = difflib.get_close_matches(given, [*known, *labels], 1, 0.4)
    nearest = labels.get(near[0], near[0]) if near else ", ".join(known) or "-"
    raise ControlError(f"unknown-{kind}", given=given[:64], nearest=nearest)


def _is_address(name: str) -> bool:
    """The beginning of one may be another one with a letter missing."""
    try:
        return bool(ip_address(name))
    except ValueError:
        return False


def group_of(given: str, status: ClusterStatus) -> str:
    """The group of a running cluster that `given` names. Raises ControlError as `group`, or names the group that has a
    resource of that name.
    """
    try:
        return group(given, {g.name: g.title for g in status.groups})
    except ControlError:
        fits = [g.name for g in status.groups if any(r.name == given for r in g.resources)]
        if not fits:
            raise
        raise ControlError("group-of-resource", given=given[:64], groups=", ".join(fits)) from None


def group(given: str, titles: Mapping[str, str], *, prefix: bool = True) -> str:
    """The group that `given` names. `titles`: by group, what people call it or "". Without `prefix` only a whole name
    counts: what is deleted has to be meant. Raises ControlError as `resolve`.
    """
    with contextlib.suppress(ValueError):
        given = str(ip_address(given))  # however an IPv6 address is written
    by_title = {title: name for name, title in titles.items() if title}
    known = [*titles, *by_title]
    found = resolve("group", given, known, prefix=prefix)
    if not prefix and given.lower() not in (found.lower(), found.lower().removesuffix(".service")):
        raise ControlError("unknown-group", given=given[:64], nearest=found)
    return found if found in titles else by_title[found]


def resource(given: str, of: str | None, status: ClusterStatus) -> tuple[str, str]:
    """The group and the full name of the resource that `given` names, in the group `of` or, with None, in the only one
    that has it. Raises ControlError as `resolve`, or resource-in-groups.
    """
    groups = status.groups
    if of is not None:
        name = group(of, {g.name: g.title for g in groups})
        groups = [g for g in groups if g.name == name]
    found = resolve("resource", given, list(dict.fromkeys(r.name for g in groups for r in g.resources)))
    fits = [g.name for g in groups if any(r.name == found for r in g.resources)]
    if len(fits) > 1:
        raise ControlError("resource-in-groups", resource=found, groups=", ".join(fits))
    return fits[0], found
