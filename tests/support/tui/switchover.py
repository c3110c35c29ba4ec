"""Wait until the lab's client sees the service on another node."""

from __future__ import annotations

from tests.support.cluster.harness import Cluster
from tests.support.tui.tmux import Tmux

MOVED_S = 15.0  # from the key to the page's own answer, on a busy machine


def page_moves(c: Cluster, tmux: Tmux, to: str, plan: tuple[str, str, str], shown: str) -> None:
    """The plan `plan` (pane, key, title), read and confirmed, brings the page to `to`; the plan named it before."""
    dialog = tmux.propose(*plan)
    assert shown in dialog, f"not in the plan: {shown}\n{dialog}"
    at = tmux.confirm()
    took = c.wait_served(by=to, timeout=MOVED_S) - at
    report = c.report(at)
    print(
        f"{plan[2]}: page steadily from {to} after {took:.2f} s, "
        f"outage {report['echo']['ms']:.0f} ms, page {report['page']['ms']:.0f} ms"
    )
