"""Test the output of `hbctl lb status`."""

from __future__ import annotations

import io

from hbcore.api.errors import make_message
from hbcore.api.schema.lvs import LvsDirector
from hbcore.cli.operate.lvs import format_director
from hbcore.cli.render import Colorizer


def test_unresponsive_director_is_not_shown_as_standby() -> None:
    error = make_message("director-timeout", path="ldirectord.cf", seconds="2")
    director = LvsDirector(node="node1", file="ldirectord.cf", errors=[error])
    assert next(format_director(director, Colorizer(io.StringIO()), 0)) == "node1: state unknown (ldirectord.cf)"
