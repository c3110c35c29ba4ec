"""MkDocs hooks that build the site from Markdown files written for reading in the repository.

The Markdown files in the repository's root become pages under `project/`, so links to and from them work on the site
and are validated. A link to any other file outside `docs`, such as source code, becomes plain text. The navigation is
derived from the folders, in the order of the links in docs/index.md.
"""

from __future__ import annotations

import os
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
PROJECT = DOCS / "project"  # exists only on the site
SECTION_PATTERNS = {  # relative to ROOT
    "Guide": ["README.md", "docs/quick-start.md", "docs/guide/**/*.md"],
    "Recipes": ["docs/recipes/*.md"],
    "Reference": ["docs/reference/**/*.md", "docs/glossary.md", "SECURITY.md", "CHANGELOG.md"],
    "Internals": ["docs/internals/**/*.md", "CONTRIBUTING.md"],
    "Design": ["docs/design/*.md"],
    "中文": ["README.zh.md", "docs/zh/**/*.md"],
}
RELATIVE_LINK = re.compile(r"(?P<image>!?)\[(?P<text>[^\[\]]*)\]\((?!\w+:)(?P<path>[^)#\s]+)(?P<anchor>#[^)\s]*)?\)")


def on_config(config: MkDocsConfig) -> None:
    """Set the navigation, and generate the same heading anchors as GitHub and GitLab."""
    config.mdx_configs.setdefault("toc", {})["slugify"] = _slugify
    linked = [(DOCS / link["path"]).resolve() for link in RELATIVE_LINK.finditer((DOCS / "index.md").read_text())]
    sections = {}
    for title, patterns in SECTION_PATTERNS.items():
        pages = [path for pattern in patterns for path in sorted(ROOT.glob(pattern))]
        pages.sort(key=lambda path: linked.index(path) if path in linked else len(linked))
        sections[title] = [_to_site_uri(path) for path in pages]
    config.nav = [{"Home": "index.md"}, *({title: uris} for title, uris in sections.items())]


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the pages from the repository's root."""
    for path in sorted(ROOT.glob("*.md")):
        files.append(File.generated(config, _to_site_uri(path), abs_src_path=str(path)))


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Translate a page's relative links from the repository's layout to the site's."""
    source_dir = Path(page.file.abs_src_path or "").parent
    site_dir = (DOCS / page.file.src_uri).parent

    def translate(link: re.Match[str]) -> str:
        target = (source_dir / link["path"]).resolve()
        if not target.exists():
            return link[0]  # MkDocs reports it
        if (target / "index.md").exists():
            target /= "index.md"
        if target.is_dir() or not _to_site_path(target).is_relative_to(DOCS):
            return link["text"]
        path = os.path.relpath(_to_site_path(target), site_dir)
        return f"{link['image']}[{link['text']}]({path}{link['anchor'] or ''})"

    return RELATIVE_LINK.sub(translate, markdown)


def _to_site_path(path: Path) -> Path:
    return PROJECT / path.name if path.parent == ROOT and path.suffix == ".md" else path


def _to_site_uri(path: Path) -> str:
    return _to_site_path(path).relative_to(DOCS).as_posix()


def _slugify(heading: str, separator: str) -> str:
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", separator)
