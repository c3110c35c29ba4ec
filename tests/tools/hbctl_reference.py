"""Regenerate the end of docs/reference/hbctl.md from the command tree: `python -m tests.tools.hbctl_reference`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from hbcore.cli import tree
from hbcore.messages.command_aliases import COMMAND_EQUIVALENTS
from tests.support.paths import ROOT

PAGE = ROOT / "docs/reference/hbctl.md"
MARKER = "<!-- The rest of this page is generated: python -m tests.tools.hbctl_reference -->"


def render_page() -> str:
    """Return the page, with the text before MARKER unchanged."""
    written, marker, _ = PAGE.read_text().partition(MARKER)
    assert marker, f"{PAGE} lacks the line {MARKER}"
    return "\n\n".join([written + marker, *_render_commands(), *_render_other_names()]) + "\n"


def _render_commands() -> Iterator[str]:
    root = tree.CommandGroup().describe()
    pages = {path: tree.load_command(path).describe() for path in tree.COMMANDS if path not in tree.HIDDEN}
    shared = dict(row for page in (root, *pages.values()) for row in page.shared_options)
    yield "## Common options"
    yield "Each command lists those that it accepts."
    yield _render_list(shared.items())
    for title, rows in root.commands:
        yield f"## {title}"
        for name, _ in rows:
            for path, page in pages.items():
                if path.split()[0] == name:
                    yield from (f"### hbctl {path}", f"    {page.usage}", _escape(page.description))
                    if page.arguments or page.options:
                        yield _render_list([*page.arguments, *page.options])
                    yield "Common options: " + ", ".join(f"`{re.split('[ ,]', t)[0]}`" for t, _ in page.shared_options)
                    yield "\n".join(["```sh", *page.examples, "```"])
    yield "## Internal commands"
    yield _render_list((f"hbctl {path}", tree.load_command(path).describe().description) for path in tree.HIDDEN)


def _render_other_names() -> Iterator[str]:
    yield "## Equivalents for other cluster software"
    yield "Given one of these names as its command, hbctl prints the equivalent."
    yield _render_table(
        ("Name", "Software", "Equivalent", "Notes"),
        ((f"`{name}`", it.software, f"`{it.replacement}`", it.remark) for name, it in COMMAND_EQUIVALENTS.items()),
    )


def _render_list(rows: Iterable[tuple[str, str]]) -> str:
    return "\n".join(f"- `{term}`: {_escape(text)}" for term, text in rows)


def _render_table(header: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (header, ("---",) * len(header), *rows))


def _escape(text: str) -> str:
    """Escape what Markdown would interpret, except in code spans."""
    return re.sub(r"(`[^`]*`)|[*\[<]", lambda match: match[1] or f"&#{ord(match[0])};", text)


if __name__ == "__main__":
    PAGE.write_text(render_page())
