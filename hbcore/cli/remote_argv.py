"""Parse hbctl arguments that an API client such as the TUI has sent, without printing or exiting."""

from __future__ import annotations

import argparse
import contextlib
import io
from collections.abc import Sequence

from hbcore.api.errors import ControlError
from hbcore.cli import parser


def parse_args(argv: Sequence[str]) -> argparse.Namespace:
    """Parse the arguments that follow `hbctl`.

    Raises:
        ControlError: The arguments are invalid or request help. The error includes the last line that argparse printed.
    """
    output = io.StringIO()
    try:
        with contextlib.redirect_stderr(output), contextlib.redirect_stdout(output):
            return parser.parse_args(argv)
    except SystemExit:
        raise ControlError("draft-invalid", reason=output.getvalue().strip().rpartition("\n")[2]) from None
