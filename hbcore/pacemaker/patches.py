"""Make and apply patches of the CIB that hold only for the configuration from which they were made.

A CIB's version has three fields. `admin_epoch` and `epoch` count changes of the configuration, and `num_updates` counts
those of the status since. Pacemaker applies a patch only to the exact version that the patch names. It compares the
first two fields as it does so, which leaves no interval in which a concurrent change could be overwritten.

`num_updates` is omitted: an operation that ends after the preview must not invalidate a change, and the nodes can
disagree about the count (see `align_versions`). From 3.0.2 on, Pacemaker rejects such a patch (lib/common/patchset.c),
and gets the count that is current at the last moment.
"""

from __future__ import annotations

import time
from pathlib import Path
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.base import Message
from hbcore.pacemaker import tools
from hbcore.pacemaker.history import parse_int

# An attempt is lost only to a status update within the 30 ms or so between two tools, so even in a large transition,
# a few suffice.
MAX_STATUS_RACES = 30
_CONFIG_VERSION = ("admin_epoch", "epoch")
_VERSION_QUERY = ("cibadmin", "--query", "--xpath", "/cib", "--no-children")
_PATCH_COMMAND = ("cibadmin", "--patch", "--xml-pipe")
_REFRESH_COMMAND = ("crm_attribute", "--type", "crm_config", "--name", "last-lrm-refresh", "--update")


async def make_patch(before: Path, after: Path) -> str:
    """Return the XML patch that turns the configuration in the CIB file `before` into that in `after`.

    It is "" if the files are equal. Changes of the status section and of the version itself are left out.

    Raises:
        ControlError: crm_diff has failed, or has answered in the format of Pacemaker 1.1. Neither means "no change".
    """
    result = await tools.run("crm_diff", "--original", str(before), "--new", str(after))
    if not result.exit_code and not result.stdout.strip():
        return ""
    if (diff := tools.parse_xml(result.stdout)) is None:
        raise ControlError.from_message(tools.describe_refusal(result))
    if diff.get("format") != "2":
        raise ControlError("pcmk-old-feature-set")
    for change in diff.findall("change"):
        if (path := change.get("path", "")) == "/cib" or path.startswith("/cib/status"):
            diff.remove(change)
    return ElementTree.tostring(diff, encoding="unicode")


def changes_configuration(patch: str) -> bool:
    """True if a patch does more than increase the configuration's version."""
    diff = tools.parse_xml(patch)
    return diff is not None and diff.find("change") is not None


async def apply_patch(patch: str, cib: Path | None = None) -> Message | None:
    """Apply a patch to the live CIB, or to the file `cib`.

    Returns:
        None on success, "state-changed" if the configuration has changed since the patch was made, or another refusal.

    Raises:
        ControlError: A tool timed out.
    """
    if (diff := tools.parse_xml(patch)) is None:
        return None
    for version in diff.iterfind("version/*"):
        version.attrib.pop("num_updates", None)
    text = ElementTree.tostring(diff, encoding="unicode")
    if not (await tools.run(*_PATCH_COMMAND, cib=cib, stdin_text=text)).exit_code:
        return None
    for _ in range(MAX_STATUS_RACES):
        result = await tools.run(*_VERSION_QUERY, cib=cib)
        if result.exit_code or (current := tools.parse_xml(result.stdout)) is None:
            return tools.describe_refusal(result)
        if not _is_made_for(diff, current):
            break
        text = _format_for(diff, parse_int(current.get("num_updates")))
        result = await tools.run(*_PATCH_COMMAND, cib=cib, stdin_text=text)
        if result.exit_code != tools.EXIT_CIB_CHANGED:
            return tools.describe_refusal(result) if result.exit_code else None
    return make_message("state-changed")


async def align_versions() -> None:
    """Give the CIB the same `num_updates` on all nodes. Raises ControlError on failure.

    A node that joins gets a copy of the CIB that can lack the latest status update, and then counts one less than the
    others. Each node checks a patch by itself, so one with the count would take effect on only some of them. A change
    of the configuration that names no version resets it everywhere, and this property exists only to be changed.
    """
    result = await tools.run(*_REFRESH_COMMAND, str(int(time.time())))
    if result.exit_code:
        raise ControlError.from_message(tools.describe_refusal(result))


def _is_made_for(diff: Element, cib: Element) -> bool:
    sources = diff.iterfind("version/source")
    return all(source.get(field) == cib.get(field) for source in sources for field in _CONFIG_VERSION)


def _format_for(diff: Element, num_updates: int) -> str:
    """Return the text of a patch for a CIB with this count of status updates.

    Pacemaker demands a target that is later than the source, although it computes the new version by itself.
    """
    for tag, value in (("source", num_updates), ("target", num_updates + 1)):
        for version in diff.iterfind(f"version/{tag}"):
            version.set("num_updates", str(value))
    return ElementTree.tostring(diff, encoding="unicode")
