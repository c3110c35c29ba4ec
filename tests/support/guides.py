"""Read the commands of the guides, so that a test can run a procedure as it is documented."""

from __future__ import annotations

import re

from tests.support.paths import ROOT


def read_procedure(page: str, heading: str) -> list[str]:
    """Return the shell blocks of a second-level section of a page in docs/guide."""
    section = (ROOT / "docs/guide" / page).read_text().partition(f"## {heading}\n")[2].partition("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
