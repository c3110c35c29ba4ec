"""Requests that accept a risk and revoke an acceptance. `hbcore.api.analysis.risks` lists the risks of a status."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest

RiskNames = Annotated[list[str], Meta(min_length=1, max_length=32)]


class AcceptRisks(ChangeRequest, frozen=True, kw_only=True):
    """Accept risks for the nodes and groups that they affect now. This changes only how they are displayed.

    Attributes:
        risks: Their names in `hbctl risk list`, such as "paused-vm".
        reason: Why they are acceptable. It must not be empty.
    """

    COMMAND = "risk accept"
    ARGUMENTS = ("risks",)

    risks: RiskNames
    reason: str


class RevokeRiskAcceptance(ChangeRequest, frozen=True, kw_only=True):
    """Revoke the acceptance of the risks with these names, so that they are open again."""

    COMMAND = "risk revoke"
    ARGUMENTS = ("risks",)

    risks: RiskNames
