"""Choose and validate the IDs of CIB elements, which must be unique in the whole document."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from xml.etree.ElementTree import Element

from hbcore.api.errors import ControlError
from hbcore.pacemaker.cib.constraints import RESOURCE_TAGS

REFERENCE_TAGS = ("resource_ref", "obj_ref")  # their `id` names another element
_ID_PATTERN = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]*")  # an XML name without a colon


def validate_new_id(cib: Element, name: str) -> str:
    """Return `name`. Raises ControlError if it is invalid or in use."""
    if _ID_PATTERN.fullmatch(name) is None:
        raise ControlError("pcmk-name", name=name)
    if name in _collect_ids(cib.iter()):
        raise ControlError("pcmk-name-used", name=name)
    return name


def choose_free_id(cib: Element, base: str) -> str:
    """Return an ID derived from `base` that is not yet used in the CIB."""
    return _make_unique(base if _ID_PATTERN.match(base) else f"r-{base}", _collect_ids(cib.iter()))


@contextmanager
def ensure_unique(cib: Element) -> Iterator[None]:
    """Make the IDs of the attributes, operations and constraints that the block adds unique."""
    existing = set(cib.iter())
    yield
    used = _collect_ids(element for element in cib.iter() if element in existing or element.tag in RESOURCE_TAGS)
    for element in cib.iter():
        if (
            element not in existing
            and element.tag not in (*RESOURCE_TAGS, *REFERENCE_TAGS)
            and (base := element.get("id"))
        ):
            element.set("id", _make_unique(base, used))
            used.add(element.get("id", ""))


def _make_unique(base: str, used: set[str]) -> str:
    return next(name for n in range(1, len(used) + 2) if (name := f"{base}-{n}" if n > 1 else base) not in used)


def _collect_ids(elements: Iterable[Element]) -> set[str]:
    return {element.get("id", "") for element in elements if element.tag not in REFERENCE_TAGS}
