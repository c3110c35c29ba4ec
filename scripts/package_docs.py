"""The documentation in the packages: the guides, three manual pages, and the licenses of the bundled libraries.

Everything is copied or generated from its source. `hbcore.cli.manpages` has the other manual pages; these cannot be
there, because hbcore has neither docs/ nor the TUI.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterable, Iterator
from importlib import metadata
from pathlib import Path
from typing import NamedTuple

from markdown_it import MarkdownIt
from markdown_it.tree import SyntaxTreeNode

from hbcore.cli import manpages
from hbcore.messages import format_message, i18n
from hbtui.__main__ import build_parser

SOURCE_ROOT = Path(__file__).resolve().parents[1]
DOC_DIR = "usr/share/doc/hbtui"
LICENSES_DIR = f"{DOC_DIR}/licenses"
FILE_PAGES = {  # the summary of each page in docs/reference that becomes a manual page
    "haresources": "resource groups of hbcored",
    "hbcore.yaml": "optional settings of hbcored",
}
SPDX_NAMES = {"Apache 2.0": "Apache-2.0", "MIT License": "MIT"}  # for metadata from before PEP 639
# Debian Policy 12.5 requires a reference to these copies.
COMMON_LICENSES = {
    "Apache-2.0": "Apache-2.0",
    "GPL-2.0-or-later": "GPL-2",
    "LGPL-2.1": "LGPL-2.1",
    "MPL-2.0": "MPL-2.0",
}
NON_ASCII = re.compile(r"[^\x00-\x7f]")


def copy_guides(root: Path) -> None:
    """Copy docs/ and the pages next to it into a package's tree, so that paths in messages and links both work."""
    shutil.copytree(SOURCE_ROOT / "docs", root / DOC_DIR / "docs")
    for page in SOURCE_ROOT.glob("*.md"):
        shutil.copy(page, root / DOC_DIR)


# -- Manual pages ------------------------------------------------------------------------------------------------------


def render_manual_pages() -> dict[str, str]:
    """Return the roff source of hbtui(1), haresources(5) and hbcore.yaml(5) by their paths below /usr/share."""
    pages = {f"man/man5/{name}.5": "".join(_render_file_page(name)) for name in FILE_PAGES}
    pages["man/man1/hbtui.1"] = "".join(_render_hbtui())
    return {path: NON_ASCII.sub(lambda match: f"\\[u{ord(match[0]):04X}]", text) for path, text in pages.items()}


def _render_hbtui() -> Iterator[str]:
    parser = build_parser()
    about = format_message("hbtui-about")
    keys = _parse_reference("keys")
    yield manpages.render_title("hbtui", 1, i18n.first_sentence(about))
    yield manpages.render_section("SYNOPSIS", [f".B hbtui\n{manpages.render_usage(parser)} [TARGET ...]\n"])
    yield manpages.render_section("DESCRIPTION", manpages.render_paragraphs(f"{about}\n\n{parser.epilog}"))
    yield manpages.render_section("OPTIONS", manpages.render_options(parser))
    yield manpages.render_section("KEYS", _render_blocks(keys, section_tag=""))
    yield manpages.render_see_also("hbctl(8)", "hbcored(8)")


def _render_file_page(name: str) -> Iterator[str]:
    yield manpages.render_title(name, 5, FILE_PAGES[name])
    yield manpages.render_section("DESCRIPTION", _render_blocks(_parse_reference(name), section_tag="h2"))
    others = (f"{other}(5)" for other in FILE_PAGES if other != name)
    yield manpages.render_see_also("hbcore-ha.cf(5)", *others, "hbcored(8)", "hbctl(8)")


def _parse_reference(name: str) -> list[SyntaxTreeNode]:
    """Return the blocks of a page in docs/reference, without its title."""
    text = (SOURCE_ROOT / f"docs/reference/{name}.md").read_text()
    return SyntaxTreeNode(MarkdownIt().enable("table").parse(text)).children[1:]


def _render_blocks(blocks: Iterable[SyntaxTreeNode], section_tag: str = "") -> Iterator[str]:
    """Convert Markdown to roff. Headings with `section_tag` become sections, and the others subsections.

    Raises:
        ValueError: A kind of block is not supported, and would be missing from the page.
    """
    for block in blocks:
        match block.type:
            case "heading" if block.tag == section_tag:
                yield f".SH {manpages.escape_roff(block.children[0].content.replace('`', '').upper())}\n"
            case "heading":
                yield f".SS {_render_inline(block)}\n"
            case "paragraph":
                yield f".PP\n{_render_inline(block)}\n"
            case "fence" | "code_block":
                yield f".PP\n.RS 4\n{manpages.render_verbatim(block.content.splitlines())}.RE\n"
            case "bullet_list" | "ordered_list":
                yield from _render_list(block)
            case "table":
                yield from _render_table(block)
            case "html_block" if block.content.startswith("<!--"):
                pass
            case _:
                raise ValueError(f"a manual page cannot show the {block.type} in lines {block.map}")


def _render_list(block: SyntaxTreeNode) -> Iterator[str]:
    for number, item in enumerate(block.children, 1):
        marker = f"{number}." if block.type == "ordered_list" else "\\(bu"
        first, *others = item.children
        yield f".IP {marker} 3\n{_render_inline(first)}\n"
        if others:
            yield f".RS\n{''.join(_render_blocks(others))}.RE\n"


def _render_table(table: SyntaxTreeNode) -> Iterator[str]:
    """Yield an indented paragraph for each row, because the tables are too wide for a terminal."""
    header, *rows = (
        [_render_inline(cell) for cell in row.children] for part in table.children for row in part.children
    )
    for row in rows:
        lines = [f"\\fI{label}:\\fR {cell}" for label, cell in zip(header[1:], row[1:], strict=True) if cell]
        yield f".TP\n\\&{row[0]}\n" + "\n.br\n".join(lines) + "\n"


def _render_inline(node: SyntaxTreeNode) -> str:
    """Return the text of a node as one line of roff. A link to another page is followed by its path."""
    text = "".join(map(_render_inline, node.children))
    match node.type:
        case "text" | "html_inline":
            return manpages.escape_roff(node.content)
        case "softbreak" | "hardbreak":
            return " "
        case "code_inline":
            return f"\\fB{manpages.escape_roff(node.content)}\\fR"
        case "strong":
            return f"\\fB{text}\\fR"
        case "em":
            return f"\\fI{text}\\fR"
        case "link" if target := _resolve_link(str(node.attrs["href"])):
            return f"{text} ({manpages.escape_roff(target)})"
        case _:
            return text


def _resolve_link(href: str) -> str:
    """Return a URL as it is, a link to another page as a path such as messages cite, and "" for one within a page."""
    page = href.partition("#")[0]
    if not page or "://" in page:
        return page
    return str((SOURCE_ROOT / "docs/reference" / page).resolve().relative_to(SOURCE_ROOT))


# -- Licenses ----------------------------------------------------------------------------------------------------------


class Library(NamedTuple):
    """A bundled library.

    Attributes:
        name: Its name on PyPI.
        version: Its version.
        license: An SPDX expression.
        paths: Its files and directories in site-packages.
        license_files: Its license files, by their paths in its directory below `LICENSES_DIR`.
    """

    name: str
    version: str
    license: str
    paths: list[Path]
    license_files: dict[str, Path]


def list_libraries(site_packages: Path) -> list[Library]:
    """Return the libraries in a directory. Raises ValueError if one has no license file, or does not name a license."""
    return [_read_library(path) for path in sorted(site_packages.glob("*.dist-info"))]


def _read_library(dist_info: Path) -> Library:
    distribution = metadata.Distribution.at(dist_info)
    name = distribution.name
    license_dir = dist_info / "licenses"  # PEP 639; older wheels have the files next to their metadata
    if license_dir.exists():
        files = {str(path.relative_to(license_dir)): path for path in sorted(license_dir.rglob("*")) if path.is_file()}
    else:
        files = {path.name: path for path in sorted(dist_info.glob("LICEN[CS]E*"))}
    if not files:
        raise ValueError(f"{name} has no license file")
    top_level = {file.parts[0] for file in distribution.files or ()} - {"..", "bin"}
    return Library(
        name=name,
        version=distribution.version,
        license=_read_license_name(distribution),
        paths=[dist_info.with_name(entry) for entry in sorted(top_level)],
        license_files=files,
    )


def _read_license_name(distribution: metadata.Distribution) -> str:
    fields = distribution.metadata
    names = [*fields.get_all("License-Expression", []), *fields.get_all("License", [])]
    names += [text.rpartition(" :: ")[2] for text in fields.get_all("Classifier", []) if text.startswith("License ::")]
    for name in names:
        expression: str = SPDX_NAMES.get(name, name)
        if re.fullmatch(r"[\w.-]+( (AND|OR) [\w.-]+)*", expression):
            return expression
    raise ValueError(f"{distribution.name} names no SPDX license; add one of these to SPDX_NAMES: {names}")


def copy_licenses(libraries: Iterable[Library], root: Path) -> None:
    """Copy the license of hbtui and those of its libraries into a package's tree."""
    files = {Path("hbtui", "LICENSE"): SOURCE_ROOT / "LICENSE"}
    for library in libraries:
        files |= {Path(library.name, name): path for name, path in library.license_files.items()}
    for name, source in files.items():
        target = root / LICENSES_DIR / name
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target)


def render_copyright(library: Library, root: Path) -> str:
    """Return the stanza of Debian's copyright file for a library in the tree `root`."""
    patterns = [f"{path.relative_to(root)}{'/*' if path.is_dir() else ''}" for path in library.paths]
    common = [COMMON_LICENSES[word] for word in library.license.split() if word in COMMON_LICENSES]
    lines = [
        "Files: " + "\n ".join(patterns),
        f"Comment: {library.name} {library.version}, from its wheel on PyPI",
        f"Copyright: the authors of {library.name}",
        f"License: {library.license.replace(' AND ', ' and ').replace(' OR ', ' or ')}",
        f" The text and the copyright notices are in /{LICENSES_DIR}/{library.name}.",
        *(f" See also /usr/share/common-licenses/{name}." for name in common),
    ]
    return "\n".join(lines) + "\n"


def join_licenses(expressions: Iterable[str]) -> str:
    """Return the SPDX expression for a work that consists of parts with these licenses."""
    terms = set()
    for expression in expressions:
        if " OR " in expression:
            terms.add(f"({expression})")
        else:
            terms.update(expression.split(" AND "))
    return " AND ".join(sorted(terms))
