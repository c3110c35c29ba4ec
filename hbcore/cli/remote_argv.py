"""Words of a command line that a window sent, instead of somebody who typed them.

Owns the way from a wrong line to an error that can be sent back. Must not know what the commands do.
"""

from __future__ import annotations

import argparse
import contextlib
import io
from collections.abc import Sequence

from hbcore.api.errors import ControlError
from hbcore.cli import parser


def parse_args(argv: Sequence[str]) -> argparse.Namespace:
    """`words`: those behind `hbctl`. Raises ControlError where the command line would end with a complaint."""
    output = io.StringIO()
    try:
        with contextlib.redirect_stderr(output), contextlib.redirect_stdout(output):
            return parser.parse_args(argv)
    except SystemExit:
        raise ControlError("draft-words", why=output.getvalue().strip().rpartition("\n")[2]) from None
