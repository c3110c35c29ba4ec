"""Find the pages of the documentation to which the product sends its users."""

from __future__ import annotations

import inspect
import re

from hbcore.messages import CATALOG, command_aliases


def list_cited_guides() -> list[str]:
    """Return the paths in messages, such as "docs/guide/quorum.md", in order."""
    texts = [*CATALOG.values(), inspect.getsource(command_aliases)]
    return sorted({path for text in texts for path in re.findall(r"\bdocs/[\w./-]*\w", text)})
