"""The scripted failover of `--once`: power off the owner, wait for takeover, power it on, wait for failback.

The result depends only on what the client observes. The run succeeds if the service starts on the first node, moves to
the second and fails back, and its address never has two owners.
"""

from __future__ import annotations

import json
import time
from typing import Any

from msgspec import Struct, field

from hbcore.lab.lab import Lab
from hbcore.messages import format_message

STEP_TIMEOUT_S = 60.0  # generous, because initdead is 12 s and the machine may be slow


class FailoverDemo(Struct):
    """One run of the scripted failover, reported as progress messages or as one JSON object."""

    lab: Lab
    as_json: bool = False
    step_timeout_s: float = STEP_TIMEOUT_S
    results: dict[str, Any] = field(default_factory=dict)

    def print_message(self, code: str, **args: object) -> None:
        if not self.as_json:
            print(format_message(code, **args), flush=True)

    async def run(self) -> int:
        """Run the failover and return the exit code: 0 on success, 1 on failure."""
        lab = self.lab
        first, second = list(lab.nodes)[:2]
        await lab.client.start()
        started = time.monotonic()
        self.print_message(
            "lab-once-begin", nodes=", ".join(n.machine.hostname for n in lab.nodes.values()), address=lab.spec.address
        )
        for name in lab.nodes:
            lab.power_on(name)
        moved = False
        failed_back = False
        if await self._measure_step(first, "start", started):
            at = lab.power_off(first).at
            self.print_message("lab-once-off", node=first)
            moved = await self._measure_step(second, "takeover", at)
        if moved:
            at = time.monotonic()
            lab.power_on(first)
            self.print_message("lab-once-on", node=first)
            failed_back = await self._measure_step(first, "failback", at)
        report = lab.client.build_report(started, time.monotonic())
        ok = failed_back and not report["two_owners"]
        self.results |= {"ok": ok, "moved": moved, "came_back": failed_back, "two_owners": report["two_owners"]}
        if report["two_owners"]:
            self.print_message("lab-once-split-brain", conflicts=report["conflicts"])
        self.print_message("lab-once-passed" if ok else "lab-once-failed")
        if self.as_json:
            print(json.dumps(self.results), flush=True)
        return 0 if ok else 1

    async def _measure_step(self, node: str, step: str, since: float) -> bool:
        """Wait until `node` serves the address and the page, and record and print the timings.

        Returns False if the step timed out.
        """
        served = await self.lab.client.wait_served(node, self.step_timeout_s)
        took_s = time.monotonic() - since
        await self.lab.client.wait_caught_up(since + took_s)
        report = self.lab.client.build_report(since, since + took_s)
        result = {"node": node, "served": served, "settled_s": round(took_s, 3)}
        if step != "start":
            result |= {name: report[name] for name in ("echo", "page")}
        self.results[step] = result
        if not served:
            current = self.lab.client.take_snapshot()
            self.print_message(
                "lab-once-not-served",
                node=node,
                seconds=round(self.step_timeout_s),
                echo=current.node,
                page=current.page,
            )
            if not self.as_json:
                self._print_log_tails()
        else:
            self.print_message(
                f"lab-once-{step}",
                node=node,
                echo=format_gap(report["echo"]),
                page=format_gap(report["page"]),
                seconds=took_s,
            )
        return served

    def _print_log_tails(self) -> None:
        """Print the end of each node's logs to help diagnose a failure."""
        for name, node in self.lab.nodes.items():
            for log in sorted(node.disk.log.glob("*")):
                if log.is_file():
                    lines = log.read_text(errors="replace").splitlines()[-15:]
                    self.print_message("lab-once-log", node=name, file=log.name, lines="\n  ".join(lines))


def format_gap(gap: object) -> str:
    return f"{gap['ms']:.0f} ms" if isinstance(gap, dict) else "-"
