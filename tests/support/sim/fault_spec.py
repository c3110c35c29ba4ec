"""The description of one fault in a run. `faults` and `network_faults` implement the kinds."""

from __future__ import annotations

from msgspec import Struct


class FaultSpec(Struct, frozen=True):
    """A fault to inject.

    Attributes:
        at_ns: When it begins, relative to the start of the run.
        kind: A key of `faults.INJECTORS`.
        node: The index of the affected machine, in the order of the node names.
        device: The affected interface or network segment.
        duration_ns: How long it lasts; 0 means until the final repair.
        amount: A quantity whose unit depends on the kind.
        detail: A variant or arguments, depending on the kind.
    """

    at_ns: int
    kind: str
    node: int = 0
    device: str = ""
    duration_ns: int = 0
    amount: int = 0
    detail: str = ""
