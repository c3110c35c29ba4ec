"""List the names that docs/reference/stability.md promises to keep.

`make golden` records them in tests/data/golden/interfaces.txt, as lines of "subject: name name ...". A name may be
added at any time, but tests/repo/test_golden.py fails if a recorded one has disappeared, and the changelog does not
list it under "Removed".
"""

from __future__ import annotations

import contextlib
import io
import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, get_args

import click

from hbcore.admin.metrics import prometheus
from hbcore.alerts.compose import AlertFields, AlertKind
from hbcore.api.analysis.alarms import ALARMS
from hbcore.cli import command_group, hbctl, output, tree
from hbcore.cli.operate import health
from hbcore.config import yaml_schema
from hbcore.config.parsers import authkeys, ha_cf_directives
from tests.support.api.hbctl import NODE2, ServerThread
from tests.support.api.metrics_status import full_status, sample_director

Names = tuple[str, Iterable[str]]  # a subject and some of its names

ENUMERATED_LABELS = ("state", "level", "severity")
JSON_COMMANDS = (
    "status", "events", "health", "version", "node list", "node show", "group list", "group show vip", "resource list",
    "resource show httpd", "standby --yes", "standby --dry-run", "group show missing",
)  # fmt: skip
JSON_FILE_COMMANDS = ("config check {}", "config set deadtime 2 --local --dry-run --config {}")
CONFIG_FILES = {
    "ha.cf": f"bcast lo\nnode node1 {NODE2}\nuse_logd no\n",
    "haresources": "",
    "authkeys": f"auth 1\n1 sha256 {'ab' * 32}\n",
}


def list_configuration() -> Iterator[Names]:
    yield "ha.cf", {*ha_cf_directives.SUPPORTED, *ha_cf_directives.IGNORED}
    yield "authkeys", authkeys.METHODS
    schema = yaml_schema.build_schema()
    yield from _walk_schema(schema, "hbcore.yaml")
    for name, definition in schema["definitions"].items():
        yield from _walk_schema(definition, f"hbcore.yaml {name}")


def _walk_schema(schema: Any, path: str) -> Iterator[Names]:
    """Yield the keys of each mapping, with "?" if they are optional, and the values of each enumeration."""
    if not isinstance(schema, dict):
        return
    yield path, (f"={value}" for value in schema.get("enum", ()))
    for key, child in schema.get("properties", {}).items():
        yield path, [key if key in schema.get("required", ()) else f"{key}?"]
        yield from _walk_schema(child, f"{path}.{key}")
    for child in (*schema.get("anyOf", ()), schema.get("items"), schema.get("additionalProperties")):
        yield from _walk_schema(child, path)


def list_commands() -> Iterator[Names]:
    for path in tree.COMMANDS:
        params = [param for param in command_group.load_command(path).params if not getattr(param, "hidden", False)]
        arguments = [param for param in params if isinstance(param, click.Argument)]
        yield f"hbctl {path}", [f"required={sum(param.required for param in params)}"]
        for param in params:
            names = [f"arg{arguments.index(param) + 1}"] if param in arguments else [*param.opts, *param.secondary_opts]
            choices = param.type.choices if isinstance(param.type, click.Choice) else ()
            yield f"hbctl {path}", [*names, *(f"{names[0]}={choice}" for choice in choices)]
    numbers = {name: value for name, value in vars(output).items() if isinstance(value, int)}
    yield "exit codes", (f"{name}={value}" for name, value in numbers.items() if name.startswith("EXIT_"))
    yield "exit codes of health", (f"{name}={getattr(health, name)}" for name in health.STATE_NAMES)
    for code, exit_code in output.EXIT_CODES.items():
        yield f"errors with exit code {exit_code}", [code]


def list_json_keys() -> Iterator[Names]:
    """Run hbctl, and yield the keys of its output. Those of the API's types are in docs/reference/api.json too."""
    with TemporaryDirectory() as directory:
        for name, text in CONFIG_FILES.items():
            Path(directory, name).touch(0o600)
            Path(directory, name).write_text(text)
        with contextlib.closing(ServerThread(Path(directory))) as server:
            for command in JSON_COMMANDS:
                target = [] if command == "version" else ["--socket", str(server.server.path)]
                yield f"--json {command}", _run_hbctl([*target, *command.split()])
        for command in JSON_FILE_COMMANDS:
            yield f"--json {command.format('DIR')}", _run_hbctl(command.format(directory).split())


def _run_hbctl(arguments: list[str]) -> set[str]:
    with contextlib.redirect_stdout(io.StringIO()) as stdout:
        hbctl.main([*arguments, "--json"])
    return {key for line in stdout.getvalue().splitlines() for key in _list_keys(json.loads(line), "", 2)}


def _list_keys(value: Any, path: str, depth: int) -> Iterator[str]:
    if isinstance(value, list):
        yield f"{path}[]"
        for item in value:
            yield from _list_keys(item, f"{path}[]", depth)
    elif isinstance(value, dict) and depth:
        for key, item in value.items():
            yield from _list_keys(item, f"{path}.{key}", depth - 1)
    else:
        yield path if value is None else f"{path}:{type(value).__name__}"


def list_alarms() -> Iterator[Names]:
    for code in ALARMS:
        yield f"alarms {code.partition('-')[0]}", [code]


def list_monitoring() -> Iterator[Names]:
    for metric in prometheus.build_metrics(full_status(), [sample_director()]):
        for sample in metric.samples:
            values = [f"{label}={sample.labels[label]}" for label in ENUMERATED_LABELS if label in sample.labels]
            yield f"metric {metric.name}", [metric.kind, f"{{{','.join(sorted(sample.labels))}}}", *values]
    yield "webhook type", get_args(AlertKind)
    yield "webhook fields", AlertFields.__struct_fields__


def collect_names() -> dict[str, set[str]]:
    """Return the stable names of this tree, by subject."""
    names: dict[str, set[str]] = defaultdict(set)
    for source in (list_configuration, list_commands, list_json_keys, list_alarms, list_monitoring):
        for subject, items in source():
            names[subject].update(items)
    return {subject: items for subject, items in names.items() if items}


def format_names() -> Iterator[str]:
    """Yield the lines of the golden file."""
    return (f"{subject}: {' '.join(sorted(items))}" for subject, items in sorted(collect_names().items()))


def find_removed(recorded: Iterable[str], names: dict[str, set[str]], changelog: str) -> list[str]:
    """Return "subject: name" for each name in the lines of a golden file that has disappeared without notice.

    The notice is the name, or its whole subject, as a code span under "Removed" in the changelog's first release.
    """
    removals = changelog.split("\n## ")[1].partition("\n### Removed\n")[2].partition("\n### ")[0]
    announced = set(re.findall(r"`([^`]+)`", removals))
    rows = (line.split(": ", 1) for line in recorded)
    return [
        f"{subject}: {item}"
        for subject, items in rows
        for item in items.split()
        if item not in names.get(subject, ()) and announced.isdisjoint((subject, item.strip(".=?").partition(":")[0]))
    ]
