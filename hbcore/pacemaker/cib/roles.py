"""Identify clones and promotable clones in the CIB, and spell their roles as its schema requires."""

from __future__ import annotations

import re
from typing import Literal
from xml.etree.ElementTree import Element

from hbcore.pacemaker.cib import attributes
from hbcore.pacemaker.cib.constraints import RESOURCE_TAGS

CloneMode = Literal["no", "yes", "promotable"]  # the values of `hbctl group edit --clone`
CLONE_TAGS = ("clone", "master")  # `master` is the promotable clone of Pacemaker 1
STARTED, PROMOTED, UNPROMOTED = "started", "promoted", "unpromoted"
_LEGACY_NAMES = {PROMOTED: "Master", UNPROMOTED: "Slave"}
_FIRST_SCHEMA_WITH_NEW_NAMES = (3, 7)  # introduced with Pacemaker 2.1.0


def get_clone_mode(item: Element) -> CloneMode:
    if item.tag not in CLONE_TAGS:
        return "no"
    is_promotable = attributes.read_values(item).get("promotable", "").lower() in attributes.TRUE_VALUES
    return "promotable" if is_promotable or item.tag == "master" else "yes"


def map_clones(cib: Element) -> dict[str, Element]:
    """Return each clone by its own ID and by the ID of every group and resource in it."""
    return {
        element.get("id", ""): item
        for item in cib.iterfind("configuration/resources/*")
        if item.tag in CLONE_TAGS
        for element in item.iter()
        if element.tag in RESOURCE_TAGS
    }


def parse_role(text: str | None) -> str:
    """Convert the value of a role attribute, in either spelling, to lower case. An omitted role is `STARTED`."""
    return next((role for role, legacy in _LEGACY_NAMES.items() if legacy == text), (text or STARTED).lower())


def format_role(cib: Element, role: str) -> str:
    """Return `PROMOTED` or `UNPROMOTED` as an attribute value.

    The name depends on the CIB's schema, not on the release: an upgraded cluster keeps its old schema.
    """
    version = re.fullmatch(r"pacemaker-(\d+)\.(\d+)", cib.get("validate-with", ""))
    is_legacy = version is not None and (int(version[1]), int(version[2])) < _FIRST_SCHEMA_WITH_NEW_NAMES
    return _LEGACY_NAMES[role] if is_legacy else role.capitalize()
