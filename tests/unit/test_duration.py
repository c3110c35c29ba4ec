"""The syntax of a duration in hbcore.yaml, hbctl and the TUI."""

from __future__ import annotations

import pytest

from hbcore.config.parsers import hbcore_yaml
from hbcore.duration import parse_duration_ns
from hbcore.model.config import MS


def test_units_and_fractions_are_exact() -> None:
    expected_ms = {"2": 2000, ".1": 100, "0.5s": 500, "500 ms": 500, "3000us": 3, "1.1m": 66_000, "1d": 86_400_000}
    assert {text: parse_duration_ns(text) for text in expected_ms} == {t: ms * MS for t, ms in expected_ms.items()}


def test_other_text_is_invalid() -> None:
    assert {parse_duration_ns(text) for text in ("", ".", "s", "-1 s", "1e9", "nan", "5x", "1m30s", "9" * 99)} == {None}


@pytest.mark.parametrize(
    "template",
    [
        "timing: {grace: %s}",
        "fencing: {node1: {agent: fence_ipmilan, timeout: %s}}",
        "checks: {c: {run: /bin/true, timeout: %s}}\ngroups: {g: {checks: [c]}}",
        "groups: {g: {hooks: {active: {run: /bin/true, timeout: %s}}}}",
        "groups: {g: {resources: {r: {stop_timeout: %s}}}}",
        "groups: {g: {failback: after %s}}",
    ],
)
def test_every_key_of_hbcore_yaml_has_the_same_syntax(template: str) -> None:
    parsed = {text: hbcore_yaml.parse(f"schema: 1\n{template % text}\n") for text in ("120", "2m", "2x", "0s", "2d")}
    assert parsed["120"] == parsed["2m"]
    codes = [[problem.code for problem in problems] for _, problems in parsed.values()]
    assert codes == [[], [], ["duration-bad"], ["time-zero"], ["time-too-long"]]
