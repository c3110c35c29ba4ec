"""One fault of a run: what strikes whom, when, and for how long. What it does stands in faults.py and
network_faults.py.
"""

from __future__ import annotations

from msgspec import Struct


class FaultSpec(Struct, frozen=True):
    """`at_ns`: after the begin. `for_ns`: how long it lasts (0: until all is healed). `node`: whom it strikes (0, 1).

    `device`: which segment. `detail`: what else there is to say, by kind. `amount`: of the kind's own unit.
    """

    at_ns: int
    kind: str
    node: int = 0
    device: str = ""
    duration_ns: int = 0
    amount: int = 0
    detail: str = ""
