"""Test the summary of a script's output."""

from __future__ import annotations

from hbcore.agents.output import summarize_output


def test_summary_of_a_traceback_is_its_error() -> None:
    frames = 'Traceback (most recent call last):\n  File "server", line 2, in main\n    bind()\n    ^^^^^^\n'
    assert summarize_output(f"{frames}OSError: in use\n") == "OSError: in use"


def test_password_is_masked_before_its_name_is_cut_off() -> None:
    for length in range(270, 300):
        assert "x9" not in summarize_output(f"connect failed: password=Tr0ub4dor-x9 {'z' * length}")
