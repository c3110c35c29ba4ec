"""The Chinese translation is complete, is consistent with the English messages, and follows the locale."""

from __future__ import annotations

import gettext
import io
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from unicodedata import east_asian_width

import pytest

from hbcore.messages import CATALOG, format_message, i18n, text_width
from hbcore.messages.coded_text import coded, localize
from hbcore.messages.plural import Plural
from tests.tools import translations

ENTRIES = translations.read_po()
ZH = {"LANG": "zh_CN.UTF-8"}


@pytest.fixture
def reader() -> Iterator[None]:
    """Switch the language to Chinese."""
    with i18n.use_language(ZH):
        yield


def test_catalog_is_complete_and_current() -> None:
    assert {code: entry.english for code, entry in ENTRIES.items()} == translations.extract(ENTRIES), (
        "make translations"
    )
    assert [code for code, entry in ENTRIES.items() if entry.fuzzy or not entry.chinese] == []


def test_compiled_catalog_matches_its_source() -> None:
    def load(data: bytes) -> dict[object, str]:
        texts = vars(gettext.GNUTranslations(io.BytesIO(data)))["_catalog"]
        return {key: text for key, text in texts.items() if key}  # the header names Babel's version

    assert load(translations.MO_FILE.read_bytes()) == load(translations.compile_mo(ENTRIES)), "make translations"


def test_translation_has_the_same_placeholders() -> None:
    for code, (english, chinese, _) in ENTRIES.items():
        assert translations.placeholders(chinese) == translations.placeholders(english[-1]), code
        assert translations.placeholders(english[0]) <= translations.placeholders(english[-1]), code


def test_plural_is_selected_by_one_of_its_arguments() -> None:
    for code, template in CATALOG.items():
        if isinstance(template, Plural):
            assert template.by in {name for name, _, _ in translations.placeholders(template)}, code


def test_reworded_text_keeps_its_translation_as_fuzzy(tmp_path: Path) -> None:
    entry = translations.Entry
    old = {"a": entry(("one",), "一"), "b": entry(("two",), "二"), "=Close window": entry(("Close window",), "关闭")}
    sources = {"a": ("one",), "b": ("a pair", "pairs"), "c": ("new",), "=Close the window": ("Close the window",)}
    translations.write_po(translations.merge(sources, old), tmp_path / "zh.po")
    merged = translations.merge(sources, translations.read_po(tmp_path / "zh.po"))
    assert [(item.chinese, item.fuzzy) for item in merged.values()] == [
        ("一", False),
        ("二", True),
        ("", False),
        ("关闭", True),
    ]
    compiled = gettext.GNUTranslations(io.BytesIO(translations.compile_mo(merged)))
    assert (compiled.pgettext("a", "one"), compiled.gettext("Close the window")) == ("一", "Close the window")


def test_translations_have_no_ambiguous_width_characters() -> None:
    """Characters of ambiguous width, such as curly quotes, would misalign tables in some terminals."""
    ambiguous = {code: char for code, (_, zh, _) in ENTRIES.items() for char in zh if east_asian_width(char) == "A"}
    assert not ambiguous


@pytest.mark.parametrize(
    "env",
    [{"LANG": "zh_CN.UTF-8"}, {"LC_MESSAGES": "zh_CN", "LANG": "C"}, {"LC_ALL": "zh", "LC_MESSAGES": "en_GB"},
     {"LC_ALL": "", "LANG": "zh_SG.GB18030"}, {"HBCORE_LANG": "zh", "LC_ALL": "C", "TERM": "linux"}],
)  # fmt: skip
def test_chinese_locale_selects_chinese(env: dict[str, str]) -> None:
    assert i18n.wants_chinese(env)


@pytest.mark.parametrize(
    "env",
    [{}, {"LC_ALL": "C", "LANG": "zh_CN.UTF-8"}, {"LC_MESSAGES": "en_US", "LANG": "zh_CN"},
     {"LANG": "zh_CN", "TERM": "linux"}, {"HBCORE_LANG": "en", "LC_ALL": "zh_CN"}],
)  # fmt: skip
def test_other_locales_and_the_linux_console_select_english(env: dict[str, str]) -> None:
    """The Linux console cannot display Chinese characters."""
    assert not i18n.wants_chinese(env)


def test_untranslated_message_falls_back_to_english(reader: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(CATALOG._templates, "mode-online", "{node} was changed since")
    assert format_message("mode-online", node="node1") == "node1 was changed since"
    assert format_message("mode-standby", node="node1").startswith("在运行")
    assert i18n._("no word of ours") == "no word of ours"
    assert i18n._("") == ""


def test_every_remote_message_is_localized_like_a_local_one() -> None:
    arguments = {
        code: {name: 2 if spec else f"<{name}>" for name, spec, _ in translations.placeholders(template)}
        for code, template in CATALOG.items()
    }
    sent = {code: coded(code, **args) for code, args in arguments.items()}
    with i18n.use_language(ZH):
        assert [code for code, args in arguments.items() if localize(sent[code]) != format_message(code, **args)] == []


def test_event_ends_with_its_cause_in_half_width_parentheses() -> None:
    event = coded("moving", group="web", to="node2", why=coded("cause-failback"))
    with i18n.use_language(ZH):
        assert localize(event).endswith(f" ({ENTRIES['cause-failback'].chinese})")


@pytest.mark.parametrize("room", [20, 40, 80])
def test_wrapping_follows_chinese_line_breaking_rules(room: int) -> None:
    for code, (_, zh, _) in ENTRIES.items():
        text = " ".join(zh.split())
        lines = text_width.wrap_text(text, room, "  ")
        longest = max(map(text_width.display_width, text_width.split_tokens(text)), default=0)
        assert all(text_width.display_width(line) <= max(room, longest + 2) for line in lines), code
        assert "".join("".join(lines).split()) == "".join(text.split()), code
        assert not any(line.strip()[:1] in "，。；：、）" for line in lines[1:]), (code, lines)


def hbctl(*args: str, **env: str) -> subprocess.CompletedProcess[str]:
    clean = {key: value for key, value in os.environ.items() if key not in i18n.LOCALE_VARIABLES}
    command = [sys.executable, "-m", "hbcore.cli.hbctl", *args]
    return subprocess.run(command, capture_output=True, text=True, env={**clean, **env}, timeout=60, check=False)


def test_hbctl_localizes_text_but_not_json(tmp_path: Path) -> None:
    (tmp_path / "ha.cf").write_text("keepalive often\n")
    chinese = hbctl("config", "check", str(tmp_path), **ZH)
    assert "ha.cf:1: 错误: often 不是时间" in chinese.stdout
    script, english = (hbctl("config", "check", str(tmp_path), "--json", **env) for env in (ZH, {"LC_ALL": "C.UTF-8"}))
    assert (script.stdout, script.returncode) == (english.stdout, chinese.returncode)
    assert json.loads(script.stdout.splitlines()[0])["text"].isascii()
    assert "用法：" in hbctl("--help", **ZH).stdout


def test_hbcored_logs_in_english_in_a_chinese_locale(tmp_path: Path) -> None:
    """Its messages go to logs that people search, and to nodes with other locales."""
    (tmp_path / "ha.cf").write_text("keepalive often\n")
    command = [sys.executable, "-m", "hbcore.cli.hbcored", "--config", str(tmp_path)]
    clean = {key: value for key, value in os.environ.items() if key not in i18n.LOCALE_VARIABLES}
    result = subprocess.run(command, capture_output=True, text=True, env={**clean, **ZH}, timeout=60, check=False)
    assert "often is not a valid duration" in result.stderr and result.stderr.isascii()
