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


def parsed(words: Sequence[str]) -> argparse.Namespace:
    """`words`: those behind `hbctl`. Raises ControlError where the command line would end with a complaint."""
    complaint = io.StringIO()
    try:
        with contextlib.redirect_stderr(complaint), contextlib.redirect_stdout(complaint):
            return parser.parse(words)
    except SystemExit:
        raise ControlError("draft-words", why=complaint.getvalue().strip().rpartition("\n")[2]) from None
