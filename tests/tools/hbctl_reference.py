"""Regenerate the ends of hbctl's reference and of the Pacemaker guide: `python -m tests.tools.hbctl_reference`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from hbcore.api.command_support import COMMAND_SUPPORT, HBCORED
from hbcore.cli import command_group, tree
from hbcore.cli.help_page import HelpPage, Row
from hbcore.group_options import GROUP_OPTIONS
from hbcore.messages import format_message
from hbcore.messages.command_aliases import COMMAND_EQUIVALENTS
from tests.support.paths import ROOT

PAGE = ROOT / "docs/reference/hbctl.md"
PACEMAKER_PAGE = ROOT / "docs/reference/pacemaker.md"
MARKER = "<!-- The rest of this page is generated: python -m tests.tools.hbctl_reference -->"
MIN_COMMON_USES = 4  # an argument of this many commands is described only once


def render_page() -> str:
    """Return the page, with the text before MARKER unchanged."""
    written, marker, _ = PAGE.read_text().partition(MARKER)
    assert marker, f"{PAGE} lacks the line {MARKER}"
    return "\n\n".join([written + marker, *_render_commands(), *_render_other_names()]) + "\n"


def render_pacemaker_page() -> str:
    """Return the page, which ends with the table of the commands that require hbcored."""
    written, marker, _ = PACEMAKER_PAGE.read_text().partition(MARKER)
    commands: dict[str, list[str]] = {}  # by alternative
    for path, support in COMMAND_SUPPORT.items():
        if support.only == HBCORED:
            commands.setdefault(support.alternative, []).append(f"`{path}`")
    rows = ((", ".join(paths), f"`{alternative}`") for alternative, paths in commands.items())
    return f"{written}{marker}\n\n{_render_table(('Command', 'With Pacemaker, use'), rows)}\n"


def _render_commands() -> Iterator[str]:
    root = command_group.CommandGroup().describe()
    pages = {path: command_group.load_command(path).describe() for path in tree.COMMANDS if path not in tree.HIDDEN}
    shared = dict(row for page in (root, *pages.values()) for row in page.shared_options)
    yield "## Common options"
    yield "These mean the same in every command that has them. `hbctl COMMAND --help` shows which those are."
    yield _render_list(shared.items())
    common = _find_common_arguments(pages)
    yield "## Common arguments"
    yield "\n".join(f"- `{term}` of {_join_code(paths)}: {_escape(text)}" for (term, text), paths in common.items())
    pages = {
        path: page._replace(arguments=[row for row in page.arguments if row not in common])
        for path, page in pages.items()
    }
    described: dict[Row, str] = {}
    for title, rows in root.commands:
        yield f"## {title}"
        for name, _ in rows:
            for path, page in pages.items():
                if path.split()[0] == name:
                    yield from _render_command(path, page, described)
    yield "## Internal commands"
    for path in tree.HIDDEN:
        yield from (f"### hbctl {path}", _escape(command_group.load_command(path).describe().description))


def _find_common_arguments(pages: dict[str, HelpPage]) -> dict[Row, list[str]]:
    """Return the arguments that many commands share, each with those commands."""
    uses: dict[Row, list[str]] = {}
    for path, page in pages.items():
        for row in page.arguments:
            uses.setdefault(row, []).append(path)
    return {row: paths for row, paths in uses.items() if len(paths) >= MIN_COMMON_USES}


def _render_description(path: str, page: HelpPage) -> str:
    """Return the description. The alternatives to a command of hbcored are listed on Pacemaker's page instead."""
    text = _escape(page.description)
    if path in COMMAND_SUPPORT and (support := COMMAND_SUPPORT[path]).only == HBCORED:
        note = format_message("command-needs-hbcored", command=path, alternative=support.alternative)
        return text.replace(f"\n\n{note}", " [Requires hbcored](pacemaker.md#commands-that-require-hbcored).")
    return text


def _render_command(path: str, page: HelpPage, described: dict[Row, str]) -> Iterator[str]:
    """Yield a command's section. `described` has the command under which each option was first described."""
    yield from (f"### hbctl {path}", f"    {page.usage}", _render_description(path, page))
    if lines := [*map(_format_row, page.arguments), *_format_options(path, page.options, described)]:
        yield "\n".join(lines)
    if page.pacemaker_options:
        yield "Options for Pacemaker only:"
        yield "\n".join(_format_options(path, page.pacemaker_options, described))
    if list(page.examples) != [f"hbctl {path}"]:
        yield "\n".join(["```sh", *page.examples, "```"])


def _format_options(path: str, rows: Iterable[Row], described: dict[Row, str]) -> Iterator[str]:
    """Describe the new options, and refer to an earlier command or to hbcore.yaml for the others."""
    key_options = {f"--{option.name}" for option in GROUP_OPTIONS.values()}
    keys = []
    repeated: dict[str, list[str]] = {}
    for row in rows:
        first_path = described.setdefault(row, path)
        name = row[0].split()[0].rstrip(",")
        if first_path != path:
            repeated.setdefault(first_path, []).append(name)
        elif path == "group add" and name in key_options:
            keys.append(row[0])
        else:
            yield _format_row(row)
    if keys:
        yield f"- {_join_code(keys)}: set the [group's key](hbcore.yaml.md#groups) of that name"
    for first_path, names in repeated.items():
        yield f"- {_join_code(names)}: as for [{first_path}](#hbctl-{first_path.replace(' ', '-')})"


def _render_other_names() -> Iterator[str]:
    yield "## Equivalents for other cluster software"
    yield "Given one of these names as its command, hbctl prints the equivalent."
    yield _render_table(
        ("Name", "Software", "Equivalent", "Notes"),
        ((f"`{name}`", it.software, f"`{it.replacement}`", it.remark) for name, it in COMMAND_EQUIVALENTS.items()),
    )


def _join_code(texts: Iterable[str]) -> str:
    return ", ".join(f"`{text}`" for text in texts)


def _render_list(rows: Iterable[Row]) -> str:
    return "\n".join(map(_format_row, rows))


def _format_row(row: Row) -> str:
    term, text = row
    return f"- `{term}`: {_escape(text)}"


def _render_table(header: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (header, ("---",) * len(header), *rows))


def _escape(text: str) -> str:
    """Escape what Markdown would interpret, except in code spans."""
    return re.sub(r"(`[^`]*`)|[*\[<]", lambda match: match[1] or f"&#{ord(match[0])};", text)


if __name__ == "__main__":
    PAGE.write_text(render_page())
    PACEMAKER_PAGE.write_text(render_pacemaker_page())
