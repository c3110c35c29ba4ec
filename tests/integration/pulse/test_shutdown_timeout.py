"""How long pulse waits for a shutdown."""

from __future__ import annotations

import os
import signal
import threading
from unittest import mock

import pytest

from hbcore.config.load import load_config
from hbcore.host import clock, stop_deadline
from hbcore.model.config import SECOND
from hbcore.pulse.loop import PulseLoop, PulseSettings, compute_shutdown_timeout_ns
from tests.support.config.profiles import parse_valid
from tests.support.daemon.real_node import START_TIMEOUT_S, prepared_node
from tests.support.net.netns import in_namespace
from tests.support.wait import until

SLOW_STOP = """#!/bin/sh
case $1 in
start) touch {marker} ;;
stop) sleep 2; rm -f {marker} ;;
status) if [ -e {marker} ]; then echo running; else echo stopped; fi ;;
esac
"""


@pytest.mark.parametrize(
    ("options", "seconds"),
    [
        ("hooks: {stop: a}", 300),
        ("hooks: {stop: [a, {run: b, timeout: 10m}]}", 60 + 30 + 600 + 30),
        ("resources: {httpd: {stop_timeout: 600}}", 600 + 30),
    ],
)
def test_shutdown_outlasts_the_timeouts_of_stops_and_hooks(options: str, seconds: int) -> None:
    assert compute_shutdown_timeout_ns(parse_valid("", f"groups: {{10.0.0.1: {{{options}}}}}\n")) == seconds * SECOND


@pytest.mark.system
@in_namespace
def test_shutdown_outlasts_the_deadline_of_a_units_stop() -> None:
    with prepared_node() as node, mock.patch("hbcore.pulse.loop.compute_shutdown_timeout_ns", return_value=1):
        config, state, runtime = (node.directory / name for name in ("ha.d", "state", "run"))
        (config / "haresources").write_text("node1 192.168.100.100/24/eth0 httpd\n")
        (config / "resource.d").mkdir()
        (config / "resource.d/httpd").write_text(SLOW_STOP.format(marker=runtime / "httpd"))
        (config / "resource.d/httpd").chmod(0o755)
        loaded = load_config(config, "node1")
        assert loaded.config is not None and loaded.keys is not None, loaded.problems

        def shut_down() -> None:
            until(lambda: node.has_event("group-started"), START_TIMEOUT_S)
            stop_deadline.extend(runtime, clock.now_ns() + 60 * SECOND)
            stop_deadline.extend(runtime, clock.now_ns())
            os.kill(os.getpid(), signal.SIGTERM)

        threading.Thread(target=shut_down, daemon=True).start()
        settings = PulseSettings("node1", loaded.config, loaded.keys, config, state, runtime, 1, 0)
        assert PulseLoop(settings, lambda _: (None, [])).run() == 0
        assert not (runtime / "httpd").exists()
