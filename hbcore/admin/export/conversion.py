"""The state that the steps of an export share: the growing CIB, its secrets and the problems found."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import count
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct

from hbcore.admin.export.source import ExportSource
from hbcore.host.storage.secret_files import read_secret
from hbcore.model.config import MS, SECOND, Problem, Severity, SourceLocation
from hbcore.pacemaker.cib import primitives
from hbcore.pacemaker.cib.attributes import SECRET_PLACEHOLDER
from hbcore.pacemaker.cib.primitives import PrimitiveSpec
from hbcore.redact import find_secrets

SCHEMA = "pacemaker-3.7"  # that of Pacemaker 2.1.0
# The first DC sets the real value, but loses it if it adopts the CIB of a joining node. For a CIB without any, crm_diff
# writes patches in a legacy format, which the cluster rejects.
FEATURE_SET = "3.10.0"  # not newer than that of Pacemaker 2.1.0
MAX_SECRET_BYTES = 254  # Pacemaker truncates a longer one (lib/common/cib_secrets.c)
_RESERVED_VALUES = (SECRET_PLACEHOLDER, "#default")
_NOT_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")  # XML 1.0, section 2.2
_NOT_IN_ID = re.compile(r"[^A-Za-z0-9_.-]+")
_TAGS_WITH_FINAL_ID = ("node", "primitive", "group", "clone")


class Handover(Struct, frozen=True):
    """The operator's overrides in a running cluster, which Pacemaker is to adopt without moving anything.

    Attributes:
        standby: The nodes in standby.
        stopped: The names of the stopped groups.
        pins: The node of each pinned group, by group name.
    """

    standby: frozenset[str] = frozenset()
    stopped: frozenset[str] = frozenset()
    pins: Mapping[str, str] = {}


class Conversion:
    """An export in progress.

    Attributes:
        secrets: The values that are kept out of the CIB, by resource ID and parameter.
        group_ids: The ID of each group, by name.
        members: The `primitive` element of each resource, by the names of its group and itself.
    """

    def __init__(self, source: ExportSource, handover: Handover | None) -> None:
        self.source = source
        self.config = source.config
        self.handover = handover
        versions = {"crm_feature_set": FEATURE_SET, "validate-with": SCHEMA}
        self.cib = Element("cib", versions, admin_epoch="0", epoch="1", num_updates="0")
        self.configuration = SubElement(self.cib, "configuration")
        self.crm_config, self.nodes, self.resources, self.constraints = (
            SubElement(self.configuration, tag) for tag in ("crm_config", "nodes", "resources", "constraints")
        )
        SubElement(self.cib, "status")
        self.problems: list[Problem] = []
        self.secrets: dict[tuple[str, str], str] = {}
        self.members: dict[tuple[str, str], Element] = {}
        self._used_ids: set[str] = set()
        self.group_ids = {g.name: self.claim_id(g.title or f"group-{g.name}") for g in self.config.groups}

    def error(self, location: SourceLocation, code: str, /, **args: object) -> None:
        self._report(location, Severity.ERROR, code, args)

    def warning(self, location: SourceLocation, code: str, /, **args: object) -> None:
        self._report(location, Severity.WARNING, code, args)

    def note(self, location: SourceLocation, code: str, /, **args: object) -> None:
        self._report(location, Severity.NOTE, code, args)

    def block_handover(self, location: SourceLocation, code: str, /, **args: object) -> None:
        """Report what an administrator can fix before a cold start, but what makes a live handover unsafe."""
        self._report(location, Severity.WARNING if self.handover is None else Severity.ERROR, code, args)

    def _report(self, location: SourceLocation, severity: Severity, code: str, args: Mapping[str, object]) -> None:
        self.problems.append(Problem(location, severity, code, tuple((name, str(v)) for name, v in args.items())))

    def claim_id(self, *choices: str) -> str:
        """Reserve the first choice that is a valid and unused ID, or else one that is derived from the last."""
        base = _to_id(choices[-1])
        numbered = (f"{base}-{number}" for number in count(2))
        free = (name for name in (*choices, base) if name == _to_id(name) and name not in self._used_ids)
        chosen = next(free, "") or next(name for name in numbered if name not in self._used_ids)
        self._used_ids.add(chosen)
        return chosen

    def finish_ids(self) -> None:
        """Make the IDs of parameters, operations and constraints valid and unique. Nothing refers to them."""
        for element in self.cib.iter():
            if element.tag not in _TAGS_WITH_FINAL_ID and (base := element.get("id")):
                element.set("id", self.claim_id(base))

    def read_secrets(self, secrets: Sequence[tuple[str, str]], location: SourceLocation) -> dict[str, str]:
        """Return the value of each (parameter, path) pair. An unusable file is reported, and its value is ""."""
        values = {}
        for name, path in secrets:
            try:
                values[name] = read_secret(self.source.directory / path)
            except OSError as error:
                self.error(location, "export-secret-unusable", path=path, reason=error.strerror)
                values[name] = ""
        return values

    def build_primitive(
        self, resource_id: str, spec: PrimitiveSpec, location: SourceLocation, secret_names: Sequence[str] = ()
    ) -> Element:
        """Build a primitive. `secret_names` and the parameters that contain a password are moved to `secrets`."""
        parameters = {name: value for name, value in spec.parameters.items() if value}
        for name, value in parameters.items():
            if name in secret_names or find_secrets([f"{name}={value}"]):
                if len(value.encode()) > MAX_SECRET_BYTES or value != value.rstrip() or "\n" in value:
                    self.error(location, "export-secret-value", name=name, limit=MAX_SECRET_BYTES)
                self.secrets[resource_id, name] = value
                parameters[name] = SECRET_PLACEHOLDER
            elif _NOT_XML.search(value) or value in _RESERVED_VALUES:
                self.error(location, "export-value", name=name)
        return primitives.build_element(resource_id, PrimitiveSpec(spec.agent, parameters), {})


def add_attributes(parent: Element, tag: str, values: Mapping[str, str]) -> None:
    """Add `nvpair` elements to the parent's attribute set with this tag, which is created if necessary."""
    owner = parent.get("uname") or parent.get("id", "cluster")
    for name, value in values.items():
        if (attributes := parent.find(tag)) is None:
            attributes = Element(tag, {"id": f"{owner}-{tag.partition('_')[0]}"})
            parent.insert(0, attributes)
        SubElement(attributes, "nvpair", {"id": f"{owner}-{name}", "name": name, "value": value})


def format_duration(ns: int) -> str:
    """Return a duration in Pacemaker's notation, rounded up to milliseconds."""
    return f"{ns // SECOND}s" if ns % SECOND == 0 else f"{-(-ns // MS)}ms"


def _to_id(text: str) -> str:
    name = _NOT_IN_ID.sub("-", text).strip("-")
    return name if re.match(r"[A-Za-z_]", name) else f"r-{name}"
