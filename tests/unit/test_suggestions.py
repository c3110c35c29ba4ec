"""Suggestions for unknown names."""

from __future__ import annotations

import pytest

from hbcore.cli.usage import suggest_commands
from hbcore.config.parsers import hbcore_yaml
from hbcore.suggestions import find_closest


@pytest.mark.parametrize(
    ("word", "closest"),
    [("alow", "allow"), ("ALLOW", "allow"), ("nod", "node"), ("dedtime", "deadtime"), ("disable", "disabled"),
     ("untrustd", "untrusted"), ("stop_timout", "stop_timeout"), ("intervall", "interval"), ("ipaddr", "IPaddr")],
)  # fmt: skip
def test_misspelling_gets_a_suggestion(word: str, closest: str) -> None:
    names = ("allow", "node", "deadtime", "disabled", "trusted", "untrusted", "stop_timeout", "interval", "IPaddr")
    assert find_closest(word, names) == closest


@pytest.mark.parametrize(
    ("word", "opposite"),
    [("disallow", "allow"), ("not-required", "required"), ("distrusted", "trusted"), ("enabled", "disabled"),
     ("offline", "online"), ("unfence", "fence"), ("nofailback", "failback"), ("inactive", "active"),
     ("stop_delay", "start_delay"), ("clone-min", "clone-max"), ("lan", "wan"), ("demote", "promote")],
)  # fmt: skip
def test_opposite_is_never_suggested(word: str, opposite: str) -> None:
    assert find_closest(word, [opposite]) is None and find_closest(opposite, [word]) is None


@pytest.mark.parametrize(
    ("setting", "closest"),
    [("stale_data: no", ""), ("stale_data: disallow", ""), ("failover: off", ""), ("failover: manul", "manual"),
     ("guard: no", "off"), ("unfenced_disk: unaccepted", ""), ("color: red", "")],
)  # fmt: skip
def test_group_option_suggests_only_a_close_match(setting: str, closest: str) -> None:
    (problem,) = hbcore_yaml.parse(f"schema: 1\ngroups:\n  web: {{{setting}}}\n")[1]
    assert dict(problem.args)["closest"] == closest and problem.code.endswith("-near") == bool(closest)


@pytest.mark.parametrize(("word", "commands"), [("offline", ["standby"]), ("unstandby", ["online"])])
def test_command_is_suggested_by_its_meaning(word: str, commands: list[str]) -> None:
    assert suggest_commands("", [word]) == commands
