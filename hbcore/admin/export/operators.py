"""Refuse to hand over to Pacemaker while hbcored has operators: it lets their group run any program as root."""

from __future__ import annotations

import grp
import pwd

from hbcore.api.client.pacemaker_launcher import PACEMAKER_USER
from hbcore.api.server.auth import OPERATOR_GROUP, lookup_gid
from hbcore.model.config import Problem, Severity, SourceLocation


def check_operators() -> list[Problem]:
    """Return an error if this host has operators."""
    if (gid := lookup_gid(OPERATOR_GROUP)) is None:
        return []
    users = {*grp.getgrgid(gid).gr_mem, *(user.pw_name for user in pwd.getpwall() if user.pw_gid == gid)}
    names = ", ".join(sorted(users - {PACEMAKER_USER, "root"}))
    error = Problem(SourceLocation("/etc/group"), Severity.ERROR, "migration-operators", (("users", names),))
    return [error] if names else []
