"""Wait until the lab's client sees the service on another node."""

from __future__ import annotations

from tests.support.cluster.harness import Cluster
from tests.support.tui.tmux import Tmux

MOVE_TIMEOUT_S = 15.0  # from the key press until the new owner serves the page, on a busy machine


def assert_switchover(c: Cluster, tmux: Tmux, to: str, plan: tuple[str, str, str], expected_text: str) -> None:
    """Confirm a plan in the TUI, and assert that the service moves to the node `to`.

    `plan` is (row, key, title) for `Tmux.open_plan`. The dialog must show `expected_text` before the confirmation.
    """
    dialog = tmux.open_plan(*plan)
    assert expected_text in dialog, f"not in the plan: {expected_text}\n{dialog}"
    confirmed_at = tmux.confirm()
    elapsed = c.wait_served(by=to, timeout=MOVE_TIMEOUT_S) - confirmed_at
    report = c.report(confirmed_at)
    print(
        f"{plan[2]}: page steadily from {to} after {elapsed:.2f} s, "
        f"outage {report['echo']['ms']:.0f} ms, page {report['page']['ms']:.0f} ms"
    )
