"""Pacemaker would make hbcored's operators admins."""

from __future__ import annotations

import grp

import pytest

from hbcore.admin.migration import preflight


@pytest.mark.parametrize(("members", "severities"), [(["hacluster"], []), (["hacluster", "alice"], ["error"])])
def test_operator_prevents_the_migration(
    members: list[str], severities: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(preflight, "lookup_gid", lambda name: 54321)
    monkeypatch.setattr(grp, "getgrgid", lambda gid: grp.struct_group(("haclient", "x", gid, members)))
    assert [finding.severity for finding in preflight._check_operators()] == severities
