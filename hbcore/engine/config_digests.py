"""Which configuration files this node runs by, beside those of the other nodes.

Owns their digests. Must not know what stands in them.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import SECOND

OTHER_LIST_NS = 5 * SECOND


class OwnFiles(Struct):
    """`digest`: of those in use; `next_digest`: of those by which this node is ready to go on, 0 = there are none.
    `differ`: another node uses others. `other_list_ns`: when a machine with our key, and another list of nodes, was
    last heard of.
    """

    digest: int
    next_digest: int = 0
    differ: bool = False
    other_list_ns: int = 0

    def other_list(self, now_ns: int) -> bool:
        return self.other_list_ns > 0 and now_ns - self.other_list_ns <= OTHER_LIST_NS
