"""Generate the manual pages hbcored(8), hbctl(8) and hbcore-ha.cf(5) as roff with man macros.

Commands, options and directives are read from the argument parsers and the directive tables, so the lists are always
complete. The surrounding text comes from `hbcore.messages`.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator, Mapping

from hbcore import __version__
from hbcore.config.parsers import ha_cf, ha_cf_directives
from hbcore.messages import format_message, i18n
from hbcore.messages.i18n import _


def render_pages(locale: str = "C") -> dict[str, str]:
    """Return the roff source of each page by file name, in `locale` regardless of the current language."""
    from hbcore.cli import hbcored, parser

    with i18n.use_language({"LANG": locale}):
        return {
            "hbctl.8": "".join(_render_hbctl(parser.build_parser())),
            "hbcored.8": "".join(_render_hbcored(hbcored.build_parser())),
            "hbcore-ha.cf.5": "".join(_render_ha_cf()),
        }


def _render_hbctl(parser: argparse.ArgumentParser) -> Iterator[str]:
    yield _render_title("hbctl", 8, format_message("hbctl-about"))
    yield _render_section("SYNOPSIS", [f".B hbctl\n{_render_usage(parser)}\n.I COMMAND\n[\\&...]\n"])
    yield _render_section("DESCRIPTION", _render_paragraphs("man-hbctl"))
    yield _render_section("OPTIONS", _render_options(parser))
    yield _render_section("COMMANDS", [])
    yield from _render_commands(parser, "", {option for action in parser._actions for option in action.option_strings})
    yield _render_section("EXIT STATUS", _render_paragraphs("man-exits"))
    yield _render_section("ENVIRONMENT", _render_paragraphs("man-environment"))
    yield _render_section(
        "EXAMPLES",
        [".nf\n", _escape_roff(format_message("hbctl-epilog").partition("\n\n")[0].partition("\n")[2]), "\n.fi\n"],
    )
    yield _render_see_also("hbcored(8)", "hbcore-ha.cf(5)")


def _render_commands(parser: argparse.ArgumentParser, prefix: str, global_options: set[str]) -> Iterator[str]:
    """Yield a subsection for each command, or for each of its subcommands if it has any."""
    for name, command in _get_subparsers(parser).items():
        if _get_subparsers(command):
            yield from _render_commands(command, f"{prefix}{name} ", global_options)
            continue
        positionals = " ".join(_format_metavar(action) for action in command._actions if not action.option_strings)
        yield (
            f".SS {_escape_roff(f'{prefix}{name} {positionals}'.strip())}\n{_escape_roff(command.description or '')}\n"
        )
        yield from _render_options(command, global_options)


def _get_subparsers(parser: argparse.ArgumentParser) -> Mapping[str, argparse.ArgumentParser]:
    choices = (action.choices for action in parser._actions if isinstance(action, argparse._SubParsersAction))
    return next(choices, {})


def _render_hbcored(parser: argparse.ArgumentParser) -> Iterator[str]:
    yield _render_title("hbcored", 8, format_message("hbcored-about"))
    yield _render_section("SYNOPSIS", [f".B hbcored\n{_render_usage(parser)}\n"])
    yield _render_section("DESCRIPTION", _render_paragraphs("man-hbcored"))
    yield _render_section("OPTIONS", _render_options(parser))
    yield _render_section("SIGNALS", _render_paragraphs("man-signals"))
    yield _render_section("SERVICE", _render_paragraphs("man-service"))
    yield _render_section("FILES", _render_paragraphs("man-files"))
    yield _render_section("EXIT STATUS", _render_paragraphs("man-hbcored-exits"))
    yield _render_see_also("hbctl(8)", "hbcore-ha.cf(5)", "systemctl(1)")


def _render_ha_cf() -> Iterator[str]:
    yield _render_title("hbcore-ha.cf", 5, format_message("man-ha-cf-about"))
    yield _render_section("DESCRIPTION", _render_paragraphs("man-ha-cf"))
    supported = sorted(ha_cf_directives.SUPPORTED)
    yield _render_section("DIRECTIVES", (_render_item(name, format_message(f"man-cf-{name}")) for name in supported))
    examples = [ha_cf.EXAMPLES[name] for name in supported if name in ha_cf.EXAMPLES]
    yield _render_section("EXAMPLES", [".nf\n", _escape_roff("\n".join(examples)), "\n.fi\n"])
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
        f'.\\" made by hbctl install-service\n{header}.SH NAME\n'
        f"{_escape_roff(name)} \\- {_escape_roff(summary.rstrip('.。'))}\n"
    )


def _render_section(name: str, body: Iterable[str]) -> str:
    return f".SH {_(name)}\n{''.join(body)}"


def _render_paragraphs(code: str) -> Iterator[str]:
    for paragraph in format_message(code).split("\n\n"):
        yield f".PP\n{_escape_roff(paragraph)}\n"


def _render_item(tag: str, text: str) -> str:
    return f".TP\n.B {_escape_roff(tag)}\n{_escape_roff(text)}\n"


def _render_usage(parser: argparse.ArgumentParser) -> str:
    options = (_format_invocation(action) for action in parser._actions if action.option_strings)
    return " ".join(f"[{_escape_roff(text)}]" for text in options)


def _render_options(parser: argparse.ArgumentParser, exclude: Iterable[str] = ()) -> Iterator[str]:
    """Yield an item for each option not in `exclude`, and for each positional argument that has help text."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction) or action.help == argparse.SUPPRESS:
            continue
        if action.option_strings and set(action.option_strings) <= set(exclude):
            continue
        if action.option_strings or action.help:
            yield _render_item(_format_invocation(action), (action.help or "").replace("%%", "%"))


def _format_invocation(action: argparse.Action) -> str:
    value = "" if action.nargs == 0 else f" {_format_metavar(action)}"
    return ", ".join(option + value for option in action.option_strings) or _format_metavar(action)


def _format_metavar(action: argparse.Action) -> str:
    if action.metavar is not None:
        metavar = action.metavar if isinstance(action.metavar, str) else " ".join(action.metavar)
    else:
        metavar = "|".join(action.choices) if action.choices else action.dest.upper()
    return f"[{metavar}]" if action.nargs == "?" and not action.option_strings else metavar


def _render_see_also(*references: str) -> str:
    parts = (reference.partition("(") for reference in references)
    return _render_section("SEE ALSO", [" ,\n".join(f".BR {name} ({section}" for name, __, section in parts), "\n"])


def _escape_roff(text: str) -> str:
    """Escape text so that roff interprets no line as a request and no character as an escape."""
    escaped = text.replace("\\", "\\e").replace("-", "\\-")
    return "\n".join("\\&" + line if line[:1] in (".", "'") else line for line in escaped.split("\n"))
