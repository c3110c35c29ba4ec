"""Load the configuration to export, and find the file and line of its settings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

import yaml
from msgspec import Struct

from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.load_config import load_valid_config, read_committed_files
from hbcore.config.cluster import FILE_NAMES
from hbcore.config.load import read_config_file
from hbcore.config.parsers import haresources
from hbcore.config.refusals import select_refusals
from hbcore.config.syntax.lines import ProblemReport, iter_lines
from hbcore.config.syntax.yaml_tree import compose_yaml, get_line
from hbcore.file_text import decode_text
from hbcore.model.config import ClusterConfig, GroupDef, Problem, Resource, SourceLocation

HA_CF, HARESOURCES, HBCORE_YAML = FILE_NAMES


class ExportSource(Struct, frozen=True):
    """A valid configuration and the positions of its settings. Line 0 stands for a setting that is not written.

    Attributes:
        directive_lines: The line of each directive in ha.cf; the last one if it is repeated.
        resource_lines: The line of each resource in haresources, by the names of its group and itself.
        key_lines: The line of each key in hbcore.yaml, by its path.
        refusals: The settings that only an earlier release accepted; see `hbcore.config.refusals`.
    """

    config: ClusterConfig
    directory: Path
    directive_lines: Mapping[str, int]
    resource_lines: Mapping[tuple[str, str], int]
    key_lines: Mapping[tuple[str, ...], int]
    refusals: tuple[Problem, ...]

    def locate_directive(self, name: str) -> SourceLocation:
        return SourceLocation(HA_CF, self.directive_lines.get(name, 0))

    def locate_resource(self, group: GroupDef, resource: Resource) -> SourceLocation:
        return SourceLocation(HARESOURCES, self.resource_lines.get((group.name, resource.name), 0))

    def locate_key(self, *path: str) -> SourceLocation:
        return SourceLocation(HBCORE_YAML, self.key_lines.get(path, 0))

    def locate_timer(self, name: str) -> SourceLocation:
        """Return the position of a timer, or else of the profile from which it is taken."""
        candidates = (self.locate_directive(name), self.locate_key("timing", name), self.locate_key("profile"))
        return next((location for location in candidates if location.line), candidates[0])

    def locate_option(self, group: GroupDef, key: str) -> SourceLocation:
        """Return the position of a group's option, or else of the top-level key from which it is inherited."""
        own = self.locate_key("groups", group.name, key)
        return own if own.line else self.locate_key(key)


def load_source(path: Path) -> ExportSource:
    """Load the configuration directory at `path`, or the one that contains that file.

    Raises:
        ControlError: The configuration is missing or has an error.
    """
    config, _, _ = load_valid_config(path, "export")
    directory = (path.parent if path.is_file() else path).absolute()
    texts = {name: read_config_file(directory, name, []) or "" for name in FILE_NAMES}
    committed = read_committed_files(directory)
    for name, data in committed.items():
        texts[name] = decode_text(data)
    ha_text, resources_text, yaml_text = (texts[name] for name in FILE_NAMES)
    return ExportSource(
        config,
        directory,
        {line.words[0]: line.number for line in iter_lines(ha_text, ProblemReport(HA_CF)) if line.body},
        {
            (group.name, resource.name): line
            for group in haresources.parse(resources_text)[0]
            for resource, line in zip(group.resources, group.resource_lines, strict=True)
        },
        dict(_iter_key_lines(compose_yaml(yaml_text, ProblemReport(HBCORE_YAML)), ())),
        select_refusals(run_preflight(directory, committed=committed).problems),
    )


def _iter_key_lines(node: yaml.Node | None, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], int]]:
    for key, value in node.value if isinstance(node, yaml.MappingNode) else ():
        key_path = (*path, str(key.value))
        yield key_path, get_line(key)
        yield from _iter_key_lines(value, key_path)
