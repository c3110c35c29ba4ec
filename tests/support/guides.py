"""Read the commands of the guides and recipes, so that a test can run a procedure as it is documented."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from tests.support.paths import ROOT


def read_procedure(page: str, heading: str) -> list[str]:
    """Return the shell blocks of a second-level section of a page in docs/guide."""
    return _read_shell_blocks(ROOT / "docs/guide" / page, heading)


class RecipeStep(NamedTuple):
    """One shell block of a recipe.

    Attributes:
        place: Where the page tells the reader to run it, from its first line: "node1" for `# on node1`.
        script: The whole block.
    """

    place: str
    script: str

    def select_machines(self, nodes: Sequence[str]) -> Sequence[str]:
        """Return the names of the machines that run this step, given those of the cluster's nodes."""
        if self.place in ("both nodes", "every node"):
            return nodes
        if self.place == "a client":
            return ["client"]
        names = self.place.split(" and ")
        assert set(names) <= set(nodes), f"unknown place: {self.place}"
        return names


def read_recipe(page: str, heading: str) -> list[RecipeStep]:
    """Return the shell blocks of a second-level section of a page in docs/recipes.

    Raises:
        AssertionError: The section has no block, or a block does not begin with its place.
    """
    steps = []
    for script in _read_shell_blocks(ROOT / "docs/recipes" / page, heading):
        place = re.match(r"# on (.+)\n", script)
        assert place, f"{page}: this block does not say where it runs:\n{script}"
        steps.append(RecipeStep(place[1], script))
    assert steps, f"{page} has no commands under {heading!r}"
    return steps


def _read_shell_blocks(page: Path, heading: str) -> list[str]:
    section = page.read_text().partition(f"## {heading}\n")[2].partition("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
