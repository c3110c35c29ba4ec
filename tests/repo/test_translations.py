"""The Chinese texts fit the English ones, and only those who read Chinese get them."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from unicodedata import east_asian_width

import pytest

from hbcore.alerts import delivery
from hbcore.alerts.compose import Message
from hbcore.api import schema
from hbcore.api.client.translate import retold
from hbcore.messages import CATALOGUE, i18n, say, text_width
from tests.tools import chinese

PAIRS = i18n.read()
ZH = {"LANG": "zh_CN.UTF-8"}


@pytest.fixture
def reader() -> Iterator[None]:
    """One who reads Chinese."""
    with i18n.reading(ZH):
        yield


def test_no_english_text_was_changed_after_its_translation() -> None:
    """Whoever changes a sentence may leave the Chinese to others: then it is shown in English."""
    now = {code: text for part in chinese.parts().values() for code, text in part.items()}
    changed = {code: (en, now.get(code, "is gone")) for code, (en, _) in PAIRS.items() if now.get(code) != en}
    assert not changed, "`python -m tests.tools.chinese` lists them, and with /dev/null it drops them"


def test_both_take_the_same_arguments() -> None:
    assert [code for code, (en, zh) in PAIRS.items() if chinese.fields(en) != chinese.fields(zh)] == []


def test_every_terminal_agrees_how_wide_a_text_is() -> None:
    """Letters of ambiguous width, such as a curled quote, would bend the tables of some."""
    vague = {code: letter for code, (_, zh) in PAIRS.items() for letter in zh if east_asian_width(letter) == "A"}
    assert not vague


@pytest.mark.parametrize(
    "env",
    [{"LANG": "zh_CN.UTF-8"}, {"LC_MESSAGES": "zh_CN", "LANG": "C"}, {"LC_ALL": "zh", "LC_MESSAGES": "en_GB"},
     {"LC_ALL": "", "LANG": "zh_SG.GB18030"}, {"HBCORE_LANG": "zh", "LC_ALL": "C", "TERM": "linux"}],
)  # fmt: skip
def test_chinese_where_the_locale_asks_for_it(env: dict[str, str]) -> None:
    assert i18n.chinese(env)


@pytest.mark.parametrize(
    "env",
    [{}, {"LC_ALL": "C", "LANG": "zh_CN.UTF-8"}, {"LC_MESSAGES": "en_US", "LANG": "zh_CN"},
     {"LANG": "zh_CN", "TERM": "linux"}, {"HBCORE_LANG": "en", "LC_ALL": "zh_CN"}],
)  # fmt: skip
def test_english_elsewhere(env: dict[str, str]) -> None:
    """Also on the kernel's own console, which has no Chinese letters."""
    assert not i18n.chinese(env)


def test_what_has_no_chinese_text_is_english(reader: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(CATALOGUE, "mode-online", "{node} was changed since")
    assert say("mode-online", node="node1") == "node1 was changed since"
    assert say("mode-standby", node="node1").startswith("在运行")
    assert i18n.here("no word of ours") == "no word of ours"


def examples() -> dict[str, tuple[str, str]]:
    """Each sentence as a node says it, and as it should be shown: code -> English, Chinese."""
    found = {}
    for code, (en, zh) in PAIRS.items():
        args = {name: i18n.Value(f"<{name}>") for name in chinese.fields(en)}
        if not code.startswith(("=", "argparse-")) and "!r" not in en:
            found[code] = en.format_map(args), zh.format_map(args)
    return found


def test_a_nodes_sentences_are_told_anew(reader: None) -> None:
    wrong = {code: i18n.retold(en, code) for code, (en, zh) in examples().items() if i18n.retold(en, code) != zh}
    assert not wrong


def test_a_sentence_within_a_sentence_is_told_anew(reader: None) -> None:
    reason = say("link-is-down")
    with i18n.reading({}):
        english = say("alarm-unheard", node="node2", link="eth0", reason=say("link-is-down"))
    assert i18n.retold(english, "alarm-unheard") == say("alarm-unheard", node="node2", link="eth0", reason=reason)


def test_a_cause_is_the_same_wherever_it_stands(reader: None) -> None:
    """It closes an event in half-width brackets, by which programs know it."""
    causes = {code: pair for code, pair in PAIRS.items() if code.startswith("cause-")}
    assert len(causes) > 20
    for code, (en, zh) in causes.items():
        told = i18n.retold(f"web: handing over to node2 ({en})", "moving")
        assert told.endswith(f" ({zh})"), code


def test_a_nodes_answer_keeps_all_but_its_sentences(reader: None) -> None:
    with i18n.reading({}):
        text = say("mode-online", node="online")
        reason = say("link-is-late")
    said = schema.Said(code="mode-online", text=text)
    plan = schema.Plan(
        action="online", command="hbctl online", generation=3, warnings=[said], refused=None, level=1,
        effects=[schema.Effect(kind="mode", subject="online", said=said)],
    )  # fmt: skip
    shown = retold([plan])[0]
    assert shown.effects[0].said == schema.Said(code="mode-online", text="online 又可以运行资源组")
    assert (shown.warnings[0].text, shown.effects[0].subject, shown.command) == (
        "online 又可以运行资源组", "online", "hbctl online",
    )  # fmt: skip
    link = schema.Link(name="eth0", peer="late", state="late", rtt_ms=None, reason=reason)
    assert retold(link) == schema.Link(
        name="eth0", peer="late", state="late", rtt_ms=None, reason="最近一次心跳已晚于 warntime"
    )
    with i18n.reading({}):
        assert retold(plan) is plan


def test_a_message_is_read_in_chinese(reader: None) -> None:
    """It comes from hbcored, in English: the cause of an alarm alone, then the rest of it."""
    with i18n.reading({}):
        cause, _, advice = say("alarm-lost", node="node2").partition(". ")
        title = say("alert-over", span="2 min", cause=cause)
        lines = say("alert-runs", group="web", node="node1"), f"{advice}.", say("alert-look", node="node1")
    shown, body = delivery.joined([Message("node2", title, lines, 0.0)], 0, 0.0)
    assert shown == "已恢复，历时 2 min：node2 已失联：收不到它的心跳"
    words = re.findall(r"[a-zA-Z]\w+", body)
    assert set(words) == {"web", "node1", "node2", "systemctl", "status", "hbcored", "hbctl"}, body


@pytest.mark.parametrize("room", [20, 40, 80])
def test_lines_break_where_chinese_lines_may(room: int) -> None:
    for code, (_, zh) in PAIRS.items():
        text = " ".join(zh.split())
        lines = text_width.fold(text, room, "  ")
        longest = max(map(text_width.width, text_width.PIECES.findall(text)), default=0)
        assert all(text_width.width(line) <= max(room, longest + 2) for line in lines), code
        assert "".join("".join(lines).split()) == "".join(text.split()), code
        assert not any(line.strip()[:1] in "，。；：、）" for line in lines[1:]), (code, lines)


def hbctl(*words: str, **env: str) -> subprocess.CompletedProcess[str]:
    clean = {key: value for key, value in os.environ.items() if key not in i18n.LOCALE}
    command = [sys.executable, "-m", "hbcore.cli.hbctl", *words]
    return subprocess.run(command, capture_output=True, text=True, env={**clean, **env}, timeout=60, check=False)


def test_people_read_chinese_and_scripts_english(tmp_path: Path) -> None:
    (tmp_path / "ha.cf").write_text("keepalive often\n")
    shown = hbctl("check", str(tmp_path), **ZH)
    assert "ha.cf:1: 错误: often 不是时间" in shown.stdout
    script, english = (hbctl("check", str(tmp_path), "--json", **env) for env in (ZH, {"LC_ALL": "C.UTF-8"}))
    assert (script.stdout, script.returncode) == (english.stdout, shown.returncode)
    assert json.loads(script.stdout.splitlines()[0])["text"].isascii()
    assert "用法：" in hbctl("--help", **ZH).stdout


def test_hbcored_speaks_english_in_every_locale(tmp_path: Path) -> None:
    """What it says goes into a log that people search, and on to nodes with another locale."""
    (tmp_path / "ha.cf").write_text("keepalive often\n")
    command = [sys.executable, "-m", "hbcore.cli.hbcored", "--config", str(tmp_path)]
    clean = {key: value for key, value in os.environ.items() if key not in i18n.LOCALE}
    done = subprocess.run(command, capture_output=True, text=True, env={**clean, **ZH}, timeout=60, check=False)
    assert "often is not a time" in done.stderr and done.stderr.isascii()
