"""Turn a group or primitive into a clone or a promotable clone, and back.

Constraints follow: they name the clone instead of its content, and gain or lose the promoted role.
"""

from __future__ import annotations

from xml.etree.ElementTree import Element

from hbcore.api.errors import ControlError
from hbcore.pacemaker.cib import attributes, constraint_edit, ids, policies, roles
from hbcore.pacemaker.cib.roles import CloneMode

ID_SUFFIX = "-clone"  # as with pcs
PROMOTABLE_ATTRIBUTES = ("promotable", "promoted-max", "promoted-node-max", "master-max", "master-node-max")
CLONE_ATTRIBUTES = ("clone-max", "clone-node-max", "clone-min", "notify", "globally-unique", "ordered", "interleave")


def get_content(item: Element) -> Element:
    """Return the group or primitive in a clone, or `item` itself if it is not a clone."""
    if item.tag not in roles.CLONE_TAGS:
        return item
    return next(child for child in item if child.tag in ("group", "primitive"))


def list_inapplicable_attributes(mode: CloneMode) -> tuple[str, ...]:
    """Return the meta attributes that have no meaning in this mode."""
    return {"no": (*CLONE_ATTRIBUTES, *PROMOTABLE_ATTRIBUTES), "yes": PROMOTABLE_ATTRIBUTES, "promotable": ()}[mode]


def set_mode(cib: Element, item: Element, mode: CloneMode) -> Element:
    """Change the mode of a top-level element, and return the element that is then at the top level.

    Raises:
        ControlError: It is a bundle or a fence device, or a complex constraint depends on its roles.
    """
    old_mode = roles.get_clone_mode(item)
    if mode == old_mode:
        return item
    if item.tag == "bundle" or (old_mode == "no" and any(p.get("class") == "stonith" for p in item.iter("primitive"))):
        raise ControlError("pcmk-clone-unsupported", group=item.get("id"))
    if old_mode == "promotable":
        constraint_edit.remove_roles(cib, item.get("id", ""))
        for primitive in item.iter("primitive"):
            policies.remove_role_operations(primitive)
        item.tag = "clone"
    for name in list_inapplicable_attributes(mode):
        attributes.write_value(item, name, "")
    if mode == "no":
        return _unwrap(cib, item)
    clone = _wrap(cib, item) if old_mode == "no" else item
    if mode == "promotable":
        attributes.write_value(clone, "promotable", "true")
        constraint_edit.add_default_roles(cib, clone.get("id", ""))
    return clone


def _wrap(cib: Element, item: Element) -> Element:
    """Put an element into a new clone. It keeps its ID, so the running resources become the first instance."""
    clone = Element("clone", {"id": ids.choose_free_id(cib, f"{item.get('id')}{ID_SUFFIX}")})
    _replace(cib, item, clone)
    clone.append(item)
    return clone


def _unwrap(cib: Element, clone: Element) -> Element:
    """Replace a clone with its content, which takes over the attributes that it inherited."""
    content = get_content(clone)
    for tag in (attributes.META, "instance_attributes"):
        for name in attributes.read_values(content, tag):
            attributes.write_value(clone, name, "", tag)
        content.extend(item for item in clone.findall(tag) if len(item) or item.get("id-ref"))
    _replace(cib, clone, content)
    return content


def _replace(cib: Element, old: Element, new: Element) -> None:
    """Give the position, description and references of a top-level element to another one."""
    (section,) = cib.findall("configuration/resources")
    section[list(section).index(old)] = new
    if description := old.attrib.pop("description", ""):
        new.set("description", description)
    constraint_edit.rename_references(cib, old.get("id", ""), new.get("id", ""))
