"""The help of one command as data, from which --help, the manual page and the reference are rendered."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hbcore.messages import format_message
from hbcore.messages.text_width import display_width, pad, wrap_text

MIN_WIDTH, MAX_WIDTH = 50, 100
MAX_TERM_WIDTH = 26  # a longer term is on a line of its own

Row = tuple[str, str]  # a command, argument or option, and its description


class HelpPage(NamedTuple):
    """The help of a command or of a group of commands, in the current language.

    Attributes:
        commands: The commands of a group, by section title.
        pacemaker_options: The options that work only on a Pacemaker cluster.
        shared_options: The options that mean the same in every command that has them.
        notes: Paragraphs that end the help.
    """

    usage: str
    description: str
    arguments: Sequence[Row]
    options: Sequence[Row]
    pacemaker_options: Sequence[Row]
    shared_options: Sequence[Row]
    examples: Sequence[str]
    commands: Sequence[tuple[str, Sequence[Row]]] = ()
    notes: Sequence[str] = ()


def format_page(page: HelpPage) -> str:
    """Return the help for the terminal. Text is wrapped by display width; examples are not, so they can be copied."""
    width = max(MIN_WIDTH, min(shutil.get_terminal_size().columns, MAX_WIDTH) - 1)
    sections = [
        *page.commands,
        (format_message("heading-arguments"), page.arguments),
        (format_message("heading-options"), page.options),
        (format_message("heading-pacemaker-options"), page.pacemaker_options),
        (format_message("heading-shared-options"), page.shared_options),
    ]
    term_widths = [display_width(term) for _, rows in sections for term, _ in rows]
    column = max((cells for cells in term_widths if cells <= MAX_TERM_WIDTH), default=0) + 4
    blocks = [wrap_text(format_message("usage-line", usage=page.usage), width, " " * 4)]
    blocks += [wrap_text(paragraph, width) for paragraph in page.description.split("\n\n")]
    blocks += [[f"{title}:", *_format_rows(rows, column, width)] for title, rows in sections if rows]
    if page.examples:
        blocks.append([f"{format_message('heading-examples')}:", *(f"  {line}" for line in page.examples)])
    blocks += [wrap_text(note, width) for note in page.notes]
    return "\n\n".join("\n".join(lines) for lines in blocks)


def _format_rows(rows: Sequence[Row], column: int, width: int) -> Iterator[str]:
    for term, text in rows:
        start = f"  {term}"
        if display_width(term) > MAX_TERM_WIDTH:
            yield start
            start = ""
        for line in wrap_text(text, width - column):
            yield pad(start, column) + line
            start = ""
