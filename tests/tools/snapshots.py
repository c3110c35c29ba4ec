"""Regenerate the snapshots of the TUI in tests/data/snapshots, or write its screens in color for viewing."""

from __future__ import annotations

import argparse
import multiprocessing
from functools import partial
from pathlib import Path

from rich.color import ColorSystem

from tests.support.tui.snapshots.recorder import format_file, import_screens, record
from tests.support.tui.snapshots.scenes import TOURS
from tests.support.tui.snapshots.text_format import format_ansi


def write_tour(options: argparse.Namespace, index: int) -> None:
    tour = TOURS[index]
    if options.ansi is None:
        tour.path.write_text(format_file(record(tour)), encoding="utf-8")
        return
    colors = ColorSystem.EIGHT_BIT if options.colors_256 else ColorSystem.TRUECOLOR
    format_screen = partial(format_ansi, color_system=colors)
    screens = record(tour, language=options.language, theme=options.theme, format_screen=format_screen)
    (directory := options.ansi / tour.path.stem).mkdir(parents=True, exist_ok=True)
    for number, (heading, text) in enumerate(screens.items(), 1):
        name = heading.rpartition(" (")[0].replace(" ", "-")
        (directory / f"{number:02}-{name}.ans").write_text(text, encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("words", nargs="*", help="only the files whose name contains one of these, such as 80x24")
    parser.add_argument("--ansi", type=Path, metavar="DIR", help="write one file per screen, for `cat`, to DIR instead")
    parser.add_argument("--theme", default="", help="with --ansi: the theme, such as hbtui-light")
    parser.add_argument("--language", default="en", help="with --ansi: en or zh")
    parser.add_argument("--256", dest="colors_256", action="store_true", help="with --ansi: use 256 colors")
    options = parser.parse_args()
    selected = [i for i, tour in enumerate(TOURS) if any(word in tour.path.name for word in options.words or [""])]
    import_screens()
    with multiprocessing.get_context("fork").Pool(maxtasksperchild=1) as pool:
        pool.map(partial(write_tour, options), selected, chunksize=1)


if __name__ == "__main__":
    main()
