"""Valid YAML that does not mean what it seems to."""

from __future__ import annotations

import pytest

from hbcore.config.edit import node_edit
from hbcore.config.parsers import hbcore_yaml


def list_problems(text: str) -> list[tuple[int, str, str]]:
    problems = hbcore_yaml.parse(f"schema: 1\n{text}\n")[1]
    return [(p.location.line, p.code, dict(p.args).get("number", "")) for p in problems]


def with_hook(command: str) -> str:
    return f"groups:\n  web:\n    hooks:\n      active: {command}"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (with_hook("! test -e /etc/down"), (5, "yaml-tag", "")),
        (with_hook("&x true"), (5, "yaml-anchor", "")),
        (with_hook("test ! -e “/etc/down”"), (5, "pasted-value", "U+201C")),
        (with_hook("sh -c 'test ! -e “/数据/down”'"), (5, "pasted-value", "U+201C")),
        (with_hook('"grep “中文” /etc/x"'), (5, "pasted-value", "U+201C")),
        (with_hook("sh -c 'curl –f localhost || logger 失败'"), (5, "pasted-value", "U+2013")),
        ("timing:\n  grace:20", (3, "yaml-colon-space", "")),
        (with_hook("logger\n        user:nobody"), (6, "yaml-joined-line", "")),
        ('fencing: {a: {agent: fence_apc, ip: "10。0。0。1"}}', (2, "pasted-value", "U+3002")),
        ("timing:\n\xa0\xa0grace: 20", (3, "pasted-value", "U+00A0")),
        ("guard：auto\nprofile: vm", (2, "pasted-column", "U+FF1A")),
        ("timing:\n\tgrace: 20", (3, "yaml-syntax", "")),
        ("fencing:\n  a: {agent: fence_apc}\n  A: {agent: fence_apc}", (4, "yaml-key-duplicate", "")),
    ],
)
def test_misread_is_reported_once_with_its_cause(text: str, problem: tuple[int, str, str]) -> None:
    assert list_problems(text) == [problem]


@pytest.mark.parametrize(
    "text",
    [
        "accepted_risks:\n  paused-vm: {reason: 物理机，不会“暂停”\u3000（已确认）, by: 张三}",
        with_hook("logger '切换完成，请检查。'"),
        with_hook("logger '切换——node2 – 完成'"),
        with_hook("sh -c '! test -e /srv/数据'"),
        with_hook("curl\n        http://localhost/up"),
        'groups: {web: {resources: {app: {params: {greeting: "你好，世界！", dash: "\\u2013", key: "!x&y"}}}}}',
    ],
)
def test_free_text_and_quoted_marks_are_legal(text: str) -> None:
    assert list_problems(text) == []


def test_removed_node_loses_its_fence_device_in_any_case() -> None:
    text = "schema: 1\nfencing:\n  node1: {agent: fence_apc}\n"
    assert node_edit.edit_yaml(text + "  NODE3: {agent: fence_apc}\n", node_edit.NodeEdit(remove="node3")) == text
