"""A group's `hooks` in hbcore.yaml."""

from __future__ import annotations

import pytest

from hbcore.config import cluster
from hbcore.config.edit import group_edit
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.model.config import SECOND, Hook, HookEvent
from tests.support.config.profiles import assemble

HARESOURCES = "node1 192.0.2.1\n"


def yaml_with(hooks: str) -> str:
    return f"schema: 1\ngroups:\n  192.0.2.1:\n    hooks: {hooks}\n"


def load_hooks(yaml: str, resources: str = HARESOURCES) -> tuple[Hook, ...]:
    options, problems = hbcore_yaml.parse(yaml)
    assert problems == ()
    files = cluster.ParsedFiles(
        ha_cf.parse("node node1 node2\nbcast eth0\n")[0], haresources.parse(resources)[0], options
    )
    config, _ = assemble(files)
    assert config is not None
    return config.groups[0].hooks


def test_hook_is_a_command_a_mapping_or_a_list() -> None:
    yaml = yaml_with("{stop: [a, {run: b 'c d', timeout: 2m, user: nobody}], active: e f, fault: {run: g}}")
    assert load_hooks(yaml) == (
        Hook(HookEvent.ACTIVE, "e f"),
        Hook(HookEvent.FAULT, "g"),
        Hook(HookEvent.STOP, "a"),
        Hook(HookEvent.STOP, "b 'c d'", 120 * SECOND, "nobody"),
    )


@pytest.mark.parametrize(
    ("hooks", "code"),
    [
        ("promote", "yaml-not-mapping"),
        ("{master: a}", "yaml-key-unknown"),
        ("{active: }", "run-no-command"),
        ("{active: [[a]]}", "run-no-command"),
        ("{active: {timeout: 3}}", "run-no-command"),
        ('{active: "a\\0"}', "run-no-command"),
        ("{active: a 'b}", "run-quotes"),
        ("{active: a | b}", "run-no-shell"),
        ("{active: {run: a, timeout: 0}}", "time-zero"),
        ("{active: {run: a, timeout: soon}}", "duration-bad"),
        ("{active: {run: a, user: a b}}", "run-user-bad"),
        ("{active: [a, a, a, a, a, a, a, a, a]}", "too-many-hooks"),
    ],
)
def test_invalid_hook_is_reported_with_its_line(hooks: str, code: str) -> None:
    assert [(problem.code, problem.location.line) for problem in hbcore_yaml.parse(yaml_with(hooks))[1]] == [(code, 4)]


@pytest.mark.parametrize(
    ("options", "codes"),
    [
        ("run: ./a", ["run-relative"]),
        ('run: "a\\nb"', ["run-no-command"]),
        ("run: null", ["run-no-command"]),
        ("run: a, user: null", ["run-user-bad"]),
        ("run: a, user: host$", []),
        (f"run: a, user: {'u' * 64}", []),
    ],
)
def test_hooks_and_checks_accept_the_same_commands_and_users(options: str, codes: list[str]) -> None:
    check = f"schema: 1\nchecks: {{a: {{{options}}}}}\ngroups: {{192.0.2.1: {{checks: a}}}}\n"
    for text in (check, yaml_with(f"{{active: {{{options}}}}}")):
        assert [problem.code for problem in hbcore_yaml.parse(text)[1]] == codes


def test_editing_a_group_preserves_its_hooks() -> None:
    change = group_edit.GroupEdit(title="web", replaced={0: "192.0.2.2"})
    files = group_edit.edit(group_edit.GroupFiles(HARESOURCES, yaml_with("{active: a}")), 0, change)
    assert load_hooks(files.yaml, files.haresources) == (Hook(HookEvent.ACTIVE, "a"),)
