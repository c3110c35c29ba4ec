"""Select the language of this process, and look up translations with gettext.

The catalog is `locale/zh/LC_MESSAGES/hbtui.po`, compiled by `make translations`. A message is stored with its code as
`msgctxt` and its English template as `msgid`; a label has no context. Anything without a translation stays English.

A process uses English until it calls `set_language`. hbcored never does, because its log is searched and its events
go to nodes with other locales. Clients translate what it sends; see `hbcore.messages.coded_text`.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from hbcore.messages.en import cli_help
from hbcore.messages.packages import expand_packages
from hbcore.messages.plural import Plural

if TYPE_CHECKING:
    from gettext import NullTranslations

DOMAIN = "hbtui"
LOCALE_VARIABLES = ("HBCORE_LANG", "LC_ALL", "LC_MESSAGES", "LANG")  # by precedence; POSIX defines the last three
LABEL_PREFIX = "="  # the code of a label is this prefix followed by the label

_translations: NullTranslations | None = None


def wants_chinese(env: Mapping[str, str]) -> bool:
    """True if the locale variables in `env` select Chinese.

    The Linux console (TERM=linux) has no Chinese font, so there only HBCORE_LANG can select it.
    """
    locale = next((env[name] for name in LOCALE_VARIABLES if env.get(name)), "")
    return locale.lower().startswith("zh") and (env.get("TERM") != "linux" or bool(env.get("HBCORE_LANG")))


def set_language(env: Mapping[str, str]) -> None:
    """Set the language of this process from the environment variables in `env`."""
    global _translations  # noqa: PLW0603 - the language belongs to the process
    _translations = None
    if wants_chinese(env):
        import gettext  # imported here to keep hbcored small
        from pathlib import Path

        _translations = gettext.translation(DOMAIN, Path(__file__).with_name("locale"), ["zh"], fallback=True)
        _patch_argparse()


@contextlib.contextmanager
def use_language(env: Mapping[str, str]) -> Iterator[None]:
    """Use the language that `env` selects inside a `with` block, for example to write a manual page."""
    global _translations  # noqa: PLW0603 - the language belongs to the process
    previous = _translations
    set_language(env)
    try:
        yield
    finally:
        _translations = previous


def is_translating() -> bool:
    """True if the current language is not English."""
    return _translations is not None


def _(label: str) -> str:
    """Translate a label, such as a column title or a state from the control API."""
    # gettext stores the catalog's header under the empty string.
    return _translations.gettext(label) if _translations and label else label


def translate_template(code: str, template: str, args: Mapping[str, object]) -> str:
    """Return the English `template` of `code` in the current language, with the names of packages filled in.

    A `Plural` takes its count from `args`.
    """
    return expand_packages(_find_translation(code, template, args))


def _find_translation(code: str, template: str, args: Mapping[str, object]) -> str:
    if isinstance(template, Plural):
        count = template.get_count(args)
        if _translations:
            return _translations.npgettext(code, template.singular, str(template), count)
        return template.singular if count == 1 else template
    if code.startswith(LABEL_PREFIX):
        return _(template)
    return _translations.pgettext(code, template) if _translations else template


def first_sentence(text: str) -> str:
    """Return the first sentence of an English or Chinese text, without its period if more sentences follow."""
    return text.partition("。")[0].partition(". ")[0]


def patch_click() -> None:
    """Make Click use the message catalog for its own texts."""
    from click import core, decorators, exceptions, parser, types

    codes = {text: code for code, text in cli_help.MESSAGES.items() if code.startswith("click-")}

    def translate(text: str) -> str:
        return translate_template(codes[text], text, {}) if text in codes else text

    def translate_plural(singular: str, plural: str, count: int) -> str:
        return translate(singular if count == 1 else plural)

    for module in (core, decorators, exceptions, parser, types):
        vars(module).update(_=translate, ngettext=translate_plural)


def _patch_argparse() -> None:
    """Make argparse use the message catalog, and wrap its help by terminal cells instead of characters."""
    import argparse

    from hbcore.messages.text_width import wrap_text

    codes = {text: code for code, text in cli_help.MESSAGES.items() if code.startswith("argparse-")}

    def translate(text: str) -> str:
        return translate_template(codes[text], text, {}) if text in codes else text

    def split(self: argparse.HelpFormatter, text: str, width: int) -> list[str]:
        return wrap_text(" ".join(text.split()), width)

    def fill(self: argparse.HelpFormatter, text: str, width: int, indent: str) -> str:
        return "\n".join(wrap_text(indent + " ".join(text.split()), width, indent))

    argparse._ = translate  # type: ignore[attr-defined]
    argparse.HelpFormatter._split_lines = split  # type: ignore[method-assign]
    argparse.HelpFormatter._fill_text = fill  # type: ignore[method-assign]
