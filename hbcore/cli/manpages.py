"""Generate the manual pages hbcored(8), hbctl(8) and hbcore-ha.cf(5) as roff with man macros.

Commands, options and directives are read from the command tree, hbcored's parser and the directive tables, so the lists
are always complete. The surrounding text comes from `hbcore.messages`.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator

from hbcore import __version__
from hbcore.cli import tree
from hbcore.cli.help_page import HelpPage
from hbcore.config.parsers import ha_cf, ha_cf_directives
from hbcore.messages import format_message, i18n
from hbcore.messages.i18n import _


def render_pages(locale: str = "C") -> dict[str, str]:
    """Return the roff source of each page by file name, in `locale` regardless of the current language."""
    from hbcore.cli import hbcored

    with i18n.use_language({"LANG": locale}):
        return {
            "hbctl.8": "".join(_render_hbctl()),
            "hbcored.8": "".join(_render_hbcored(hbcored.build_parser())),
            "hbcore-ha.cf.5": "".join(_render_ha_cf()),
        }


def _render_hbctl() -> Iterator[str]:
    root = tree.CommandGroup().describe()
    pages = {path: tree.load_command(path).describe() for path in tree.COMMANDS if path not in tree.HIDDEN}
    shared = dict(row for page in (root, *pages.values()) for row in page.shared_options)
    yield _render_title("hbctl", 8, root.description)
    yield _render_section("SYNOPSIS", [f".B {_escape_roff(root.usage)}\n"])
    yield _render_section("DESCRIPTION", _render_paragraphs(format_message("man-hbctl")))
    yield _render_section("OPTIONS", (_render_item(*row) for row in (*shared.items(), *root.options)))
    yield _render_section("COMMANDS", (part for path, page in pages.items() for part in _render_command(path, page)))
    yield _render_section("EXIT STATUS", _render_paragraphs(format_message("man-exits")))
    yield _render_section("ENVIRONMENT", _render_paragraphs(format_message("man-environment")))
    yield _render_section("EXAMPLES", [_render_verbatim(root.examples)])
    yield _render_see_also("hbcored(8)", "hbcore-ha.cf(5)")


def _render_command(path: str, page: HelpPage) -> Iterator[str]:
    yield f".SS {_escape_roff(path)}\n.B {_escape_roff(page.usage)}\n"
    yield from _render_paragraphs(page.description)
    yield from (_render_item(*row) for row in (*page.arguments, *page.options))
    if page.pacemaker_options:
        yield f".PP\n{format_message('heading-pacemaker-options')}:\n"
        yield from (_render_item(*row) for row in page.pacemaker_options)
    shared = ", ".join(term for term, __ in page.shared_options)
    yield f".PP\n{format_message('heading-shared-options')}: {_escape_roff(shared)}\n"
    yield f".PP\n.RS\n{_render_verbatim(page.examples)}.RE\n"


def _render_hbcored(parser: argparse.ArgumentParser) -> Iterator[str]:
    yield _render_title("hbcored", 8, format_message("hbcored-about"))
    yield _render_section("SYNOPSIS", [f".B hbcored\n{_render_usage(parser)}\n"])
    yield _render_section("DESCRIPTION", _render_paragraphs(format_message("man-hbcored")))
    yield _render_section("OPTIONS", _render_options(parser))
    yield _render_section("SIGNALS", _render_paragraphs(format_message("man-signals")))
    yield _render_section("SERVICE", _render_paragraphs(format_message("man-service")))
    yield _render_section("FILES", _render_paragraphs(format_message("man-files")))
    yield _render_section("EXIT STATUS", _render_paragraphs(format_message("man-hbcored-exits")))
    yield _render_see_also("hbctl(8)", "hbcore-ha.cf(5)", "systemctl(1)")


def _render_ha_cf() -> Iterator[str]:
    yield _render_title("hbcore-ha.cf", 5, format_message("man-ha-cf-about"))
    yield _render_section("DESCRIPTION", _render_paragraphs(format_message("man-ha-cf")))
    supported = sorted(ha_cf_directives.SUPPORTED)
    yield _render_section("DIRECTIVES", (_render_item(name, format_message(f"man-cf-{name}")) for name in supported))
    examples = [ha_cf.EXAMPLES[name] for name in supported if name in ha_cf.EXAMPLES]
    yield _render_section("EXAMPLES", [_render_verbatim(examples)])
    ignored = (
        _render_item(name, format_message(ignored.code, option=name))
        for name, ignored in sorted(ha_cf_directives.IGNORED.items())
    )
    yield _render_section("IGNORED DIRECTIVES", ignored)
    yield _render_section(
        "REJECTED DIRECTIVES",
        (
            _render_item(name, format_message(code, option=name))
            for name, code in sorted(ha_cf_directives.REJECTED.items())
        ),
    )
    yield _render_see_also("hbcored(8)", "hbctl(8)")


# -- Page elements -----------------------------------------------------------------------------------------------------


def _render_title(name: str, section: int, summary: str) -> str:
    header = f'.TH "{name.upper()}" {section} "" "hbtui {__version__}" "hbtui manual"\n'
    return (
        f'.\\" made by hbctl install\n{header}.SH NAME\n'
        f"{_escape_roff(name)} \\- {_escape_roff(summary.rstrip('.。'))}\n"
    )


def _render_section(name: str, body: Iterable[str]) -> str:
    return f".SH {_(name)}\n{''.join(body)}"


def _render_paragraphs(text: str) -> Iterator[str]:
    for paragraph in text.split("\n\n"):
        yield f".PP\n{_escape_roff(paragraph)}\n"


def _render_item(tag: str, text: str) -> str:
    return f".TP\n.B {_escape_roff(tag)}\n{_escape_roff(text)}\n"


def _render_verbatim(lines: Iterable[str]) -> str:
    return "".join([".nf\n", *(f"{_escape_roff(line)}\n" for line in lines), ".fi\n"])


def _render_usage(parser: argparse.ArgumentParser) -> str:
    options = (_format_invocation(action) for action in parser._actions if action.option_strings)
    return " ".join(f"[{_escape_roff(text)}]" for text in options)


def _render_options(parser: argparse.ArgumentParser) -> Iterator[str]:
    for action in parser._actions:
        if action.help != argparse.SUPPRESS:
            yield _render_item(_format_invocation(action), (action.help or "").replace("%%", "%"))


def _format_invocation(action: argparse.Action) -> str:
    value = "" if action.nargs == 0 else f" {action.metavar or action.dest.upper()}"
    return ", ".join(option + value for option in action.option_strings)


def _render_see_also(*references: str) -> str:
    parts = (reference.partition("(") for reference in references)
    return _render_section("SEE ALSO", [" ,\n".join(f".BR {name} ({section}" for name, __, section in parts), "\n"])


def _escape_roff(text: str) -> str:
    """Escape text so that roff interprets no line as a request and no character as an escape."""
    escaped = text.replace("\\", "\\e").replace("-", "\\-")
    return "\n".join("\\&" + line if line[:1] in (".", "'") else line for line in escaped.split("\n"))
