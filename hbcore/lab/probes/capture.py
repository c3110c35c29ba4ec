"""Run a packet capture on the switch and analyze it for the owners of the service address."""

from __future__ import annotations

import json
import signal
import time
from collections.abc import Callable
from typing import Any

from hbcore import python_argv
from hbcore.lab.errors import LabError
from hbcore.lab.machines.namespace import PATH, SOURCE_ROOT, start_process
from hbcore.lab.machines.sandbox import SANDBOX_DIR
from hbcore.lab.machines.switch import BRIDGE
from hbcore.lab.probes import address_owners

START_TIMEOUT_S = 10.0


class PacketCapture:
    """A packet capture that starts on construction. The constructor raises `LabError` if it cannot start."""

    def __init__(self, address: str, heartbeat_port: int) -> None:
        self.file = SANDBOX_DIR / f"capture-{time.monotonic_ns()}.pcap"
        self._log_file = self.file.with_suffix(".log")
        self._address = address
        argv = python_argv("hbcore.lab.probes.pcap", BRIDGE, str(self.file), address, str(heartbeat_port))
        self._process = start_process(argv, {"PATH": PATH, "PYTHONPATH": str(SOURCE_ROOT)}, str(self._log_file))
        deadline = time.monotonic() + START_TIMEOUT_S
        while "ready" not in self._read_log():
            if self._process.wait_exit(0.01) or time.monotonic() > deadline:
                raise LabError("lab-command-failed", command="capture", output=self._read_log())

    def _read_log(self) -> str:
        return self._log_file.read_text().strip() if self._log_file.exists() else ""

    def stop(self, resolve_name: Callable[[str], str]) -> dict[str, Any]:
        """Stop the capture and return its "frames" and "dropped" counts with the result of `summarize_owners`.

        `resolve_name` maps a MAC address to the name of its machine.
        """
        self._process.send_signal(signal.SIGTERM)
        self._process.wait_exit()
        sightings = address_owners.read_sightings(self.file, self._address, time.monotonic() - time.time())
        return {
            **json.loads(self._read_log().splitlines()[-1]),
            **address_owners.summarize_owners(sightings, resolve_name),
        }
