"""What pulse knows of its daemon: the newest report, and whether it still vouches for a daemon that says nothing.

Owns these (safety.md 7). Must not know how the report reaches the other nodes, nor what the leases are.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.heartbeat import NodeReport
from hbcore.model.timing import SILENT_NS


class OwnDaemon(Struct):
    """`controls`: the ping node of each group of the report, "" for none. `at_risk`: the heavy groups that run here,
    None until a daemon has said it. `alive_ns`: when it last showed life. `vouched`: what was judged last.
    `last_words`: how often the release of a dead daemon's groups is still to be sent.
    """

    report: NodeReport | None = None
    controls: tuple[str, ...] = ()
    at_risk: tuple[str, ...] | None = None
    alive_ns: int = 0
    vouched: bool = False
    last_words: int = 0

    def vouches(self, now_ns: int) -> bool:
        """It was alive within 5 s. One that died is replaced in that time, and the next adopts what runs."""
        return self.report is not None and now_ns - self.alive_ns < SILENT_NS
