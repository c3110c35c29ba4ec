"""Generate the manual pages hbcored(8), hbctl(8) and hbcore-ha.cf(5) as roff with man macros.

Commands, options and directives are read from the command tree, hbcored's parser and the directive tables, so the lists
are always complete. The surrounding text comes from `hbcore.messages`. The packages have further pages, which
scripts/package_docs.py builds from the same elements.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator

from hbcore import __version__
from hbcore.cli import command_group, tree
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
    root = command_group.CommandGroup().describe()
    pages = {path: command_group.load_command(path).describe() for path in tree.COMMANDS if path not in tree.HIDDEN}
    shared = dict(row for page in (root, *pages.values()) for row in page.shared_options)
    yield render_title("hbctl", 8, root.description)
    yield render_section("SYNOPSIS", [f".B {escape_roff(root.usage)}\n"])
    yield render_section("DESCRIPTION", render_paragraphs(format_message("man-hbctl")))
    yield render_section("OPTIONS", (render_item(*row) for row in (*shared.items(), *root.options)))
    yield render_section("COMMANDS", (part for path, page in pages.items() for part in _render_command(path, page)))
    yield render_section("EXIT STATUS", render_paragraphs(format_message("man-exits")))
    yield render_section("ENVIRONMENT", render_paragraphs(format_message("man-environment")))
    yield render_section("EXAMPLES", [render_verbatim(root.examples)])
    yield render_see_also("hbtui(1)", "hbcored(8)", "hbcore-ha.cf(5)", "haresources(5)", "hbcore.yaml(5)")


def _render_command(path: str, page: HelpPage) -> Iterator[str]:
    yield f".SS {escape_roff(path)}\n.B {escape_roff(page.usage)}\n"
    yield from render_paragraphs(page.description)
    yield from (render_item(*row) for row in (*page.arguments, *page.options))
    if page.pacemaker_options:
        yield f".PP\n{format_message('heading-pacemaker-options')}:\n"
        yield from (render_item(*row) for row in page.pacemaker_options)
    shared = ", ".join(term for term, __ in page.shared_options)
    yield f".PP\n{format_message('heading-shared-options')}: {escape_roff(shared)}\n"
    yield f".PP\n.RS\n{render_verbatim(page.examples)}.RE\n"


def _render_hbcored(parser: argparse.ArgumentParser) -> Iterator[str]:
    yield render_title("hbcored", 8, format_message("hbcored-about"))
    yield render_section("SYNOPSIS", [f".B hbcored\n{render_usage(parser)}\n"])
    yield render_section("DESCRIPTION", render_paragraphs(format_message("man-hbcored")))
    yield render_section("OPTIONS", render_options(parser))
    yield render_section("SIGNALS", render_paragraphs(format_message("man-signals")))
    yield render_section("SERVICE", render_paragraphs(format_message("man-service")))
    yield render_section("FILES", render_paragraphs(format_message("man-files")))
    yield render_section("EXIT STATUS", render_paragraphs(format_message("man-hbcored-exits")))
    yield render_see_also("hbctl(8)", "hbcore-ha.cf(5)", "haresources(5)", "hbcore.yaml(5)", "systemctl(1)")


def _render_ha_cf() -> Iterator[str]:
    yield render_title("hbcore-ha.cf", 5, format_message("man-ha-cf-about"))
    yield render_section("DESCRIPTION", render_paragraphs(format_message("man-ha-cf")))
    supported = sorted(ha_cf_directives.SUPPORTED)
    yield render_section("DIRECTIVES", (render_item(name, format_message(f"man-cf-{name}")) for name in supported))
    examples = [ha_cf.EXAMPLES[name] for name in supported if name in ha_cf.EXAMPLES]
    yield render_section("EXAMPLES", [render_verbatim(examples)])
    ignored = (
        render_item(name, format_message(ignored.code, option=name))
        for name, ignored in sorted(ha_cf_directives.IGNORED.items())
    )
    yield render_section("IGNORED DIRECTIVES", ignored)
    yield render_section(
        "REJECTED DIRECTIVES",
        (
            render_item(name, format_message(code, option=name))
            for name, code in sorted(ha_cf_directives.REJECTED.items())
        ),
    )
    yield render_see_also("haresources(5)", "hbcore.yaml(5)", "hbcored(8)", "hbctl(8)")


# -- Page elements -----------------------------------------------------------------------------------------------------


def render_title(name: str, section: int, summary: str) -> str:
    header = f'.TH "{name.upper()}" {section} "" "hbtui {__version__}" "hbtui manual"\n'
    header += ".nr HY 0\n.nh\n.ad l\n"  # a hyphen or extra spaces would change the commands and paths in the text
    return (
        f'.\\" made by hbctl install\n{header}.SH NAME\n{escape_roff(name)} \\- {escape_roff(summary.rstrip(".。"))}\n'
    )


def render_section(name: str, body: Iterable[str]) -> str:
    return f".SH {_(name)}\n{''.join(body)}"


def render_paragraphs(text: str) -> Iterator[str]:
    for paragraph in text.split("\n\n"):
        yield f".PP\n{escape_roff(paragraph)}\n"


def render_item(tag: str, text: str) -> str:
    return f".TP\n.B {escape_roff(tag)}\n{escape_roff(text)}\n"


def render_verbatim(lines: Iterable[str]) -> str:
    return "".join([".nf\n", *(f"{escape_roff(line)}\n" for line in lines), ".fi\n"])


def render_usage(parser: argparse.ArgumentParser) -> str:
    options = (_format_invocation(action) for action in parser._actions if action.option_strings)
    return " ".join(f"[{escape_roff(text)}]" for text in options)


def render_options(parser: argparse.ArgumentParser) -> Iterator[str]:
    for action in parser._actions:
        if action.option_strings and action.help != argparse.SUPPRESS:
            yield render_item(_format_invocation(action), (action.help or "").replace("%%", "%"))


def _format_invocation(action: argparse.Action) -> str:
    choices = "|".join(map(str, action.choices or ()))
    value = "" if action.nargs == 0 else f" {action.metavar or choices or action.dest.upper()}"
    if action.nargs == argparse.OPTIONAL:
        value = f" [{value.strip()}]"
    return ", ".join(option + value for option in action.option_strings)


def render_see_also(*references: str) -> str:
    parts = (reference.partition("(") for reference in references)
    pages = " ,\n".join(f".BR {name} ({section}" for name, __, section in parts)
    return render_section("SEE ALSO", [f"{pages}\n", *render_paragraphs(format_message("man-guides"))])


def escape_roff(text: str) -> str:
    """Escape text so that roff interprets no line as a request and no character as an escape."""
    escaped = text.replace("\\", "\\e").replace("-", "\\-")
    return "\n".join("\\&" + line if line[:1] in (".", "'") else line for line in escaped.split("\n"))
