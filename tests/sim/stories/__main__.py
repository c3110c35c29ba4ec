"""Regenerate the expected transcript of each story: `make stories`.

    python -m tests.sim.stories [NAME ...]

A story file holds a scenario, a `---` line and the transcript. The scenario is never modified. Review the changed
transcripts with `git diff`.
"""

from __future__ import annotations

import sys
from pathlib import Path

from hbcore.model.config import MS
from tests.sim.scenarios import scenario_file
from tests.support.sim import transcript

STORIES_DIR = Path(__file__).parent
SEPARATOR = "---\n"


def extract_scenario(text: str) -> str:
    return text.partition(SEPARATOR)[0]


def render_story(text: str) -> str:
    """Run a story's scenario and return the file's text with a new transcript."""
    scenario_text = extract_scenario(text)
    plan, seconds = scenario_file.parse_scenario(scenario_text)
    world, checker = scenario_file.run_scenario(plan, seconds)
    lines = [line.rstrip() + "\n" for line in transcript.format_entries(scenario_file.notable_events(world))]
    overlap_lines = [
        f"two owners of {o.group} for {((o.until_ns or world.now) - o.from_ns) // MS} ms: {o.gap or 'VIOLATION'}\n"
        for o in checker.overlaps
    ]
    return scenario_text + SEPARATOR + "".join(lines + overlap_lines)


def main() -> int:
    for path in sorted(STORIES_DIR.glob("*.story")):
        if len(sys.argv) < 2 or path.stem in sys.argv[1:]:
            before = path.read_text()
            after = render_story(before)
            path.write_text(after)
            print(f"{'same   ' if before == after else 'CHANGED'} {path.stem}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
