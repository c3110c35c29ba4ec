"""Add, edit and delete a group in the unmodified `make demo`, in tmux, by following the on-screen instructions.

Results are verified without hbtui or hbctl: from each node's files and kernel address table, and with HTTP requests.
"""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cluster.queries import until
from tests.support.processes.tree import descendant_pids, running_pids
from tests.support.tui.tmux import DIALOG_CORNER, NARROW, Tmux

pytestmark = [pytest.mark.needs("tmux", "timeout", "ip", "nsenter", "lighttpd"), pytest.mark.timeout(1200)]

# Without `env -u`, the ARGS of an enclosing `make test` would reach the demo.
MAKE_DEMO = ("env", "-u", "MAKEFLAGS", "-u", "ARGS", "make", "demo")
SHIPPED, ADDED, EXTRA, CHANGED = (f"192.168.100.{host}" for host in (100, 101, 102, 103))
WAIT_S = 180.0  # nodes reload one by one, which can take a minute on an overloaded machine
FETCH = "import http.client as h, sys; c = h.HTTPConnection(sys.argv[1], timeout=5); c.request('GET', '/'); "
FETCH += "print(c.getresponse().read())"


def find_nodes(tmux: Tmux) -> dict[str, int]:
    """Map each node's host name to the PID of its echo server, which lives as long as the node."""
    nodes = {}
    for pid in descendant_pids(tmux.pid):
        with contextlib.suppress(OSError):
            if re.search(rb"\0node\d+\x007007\0$", Path(f"/proc/{pid}/cmdline").read_bytes()):
                nodes[Path(f"/proc/{pid}/root/etc/hostname").read_text().strip()] = pid
    return nodes


def configured_groups(pid: int) -> list[list[str]]:
    """Return the resources of each group in the node's haresources."""
    lines = Path(f"/proc/{pid}/root/etc/ha.d/haresources").read_text().splitlines()
    return [line.split()[1:] for line in lines if line.strip() and not line.startswith("#")]


def virtual_ips(pid: int) -> set[str]:
    """Return the virtual IPs that are configured in the node's kernel."""
    return set(re.findall(r"(192\.168\.100\.1\d\d)\n\s+/32 host LOCAL", Path(f"/proc/{pid}/net/fib_trie").read_text()))


def fetch(pid: int, server: str) -> str:
    """Request the page at `server` (HOST:PORT) from the node's network namespace. Return "" on failure."""
    user = ["-U", "--preserve-credentials"] if os.geteuid() else []
    command = ["nsenter", "-t", str(pid), *user, "-n", sys.executable, "-ISc", FETCH, server]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=WAIT_S).stdout


def verify(nodes: dict[str, int], shipped: list[str], addresses: list[str]) -> None:
    """Wait until the new group has exactly `addresses` (none: it is deleted) and the shipped group still works."""
    groups = [shipped, [*addresses, "lighttpd"]] if addresses else [shipped]
    expected = sorted([SHIPPED, *addresses])
    until(lambda: all(configured_groups(pid) == groups for pid in nodes.values()), WAIT_S)
    until(lambda: sorted(ip for pid in nodes.values() for ip in virtual_ips(pid)) == expected, WAIT_S)

    def served(address: str, port: int) -> bool:
        owners = [name for name, pid in nodes.items() if address in virtual_ips(pid)]
        client = next((pid for name, pid in nodes.items() if name not in owners), 0)
        return len(owners) == 1 and f"<h1>{owners[0]}</h1>" in fetch(client, f"{address}:{port}")

    until(lambda: served(SHIPPED, 80) and all(served(address, 8080) for address in addresses), WAIT_S, interval=0.5)


def wait_healthy(tmux: Tmux, groups: int) -> None:
    tmux.shows("│ OK │", f"2 Groups {groups}/{groups}", seconds=WAIT_S)


def press_until(tmux: Tmux, keys: tuple[str, ...], text: str) -> None:
    """Press the keys until `text` is shown. The TUI drops keys that are typed while a dialog is closing."""
    tmux.press_until(keys, lambda screen: text in screen, WAIT_S)


def fill_in(tmux: Tmux, text: str) -> None:
    """Replace the content of the focused field."""
    press_until(tmux, ("End", "C-u", text), f" {text} ")


def wait_for_review(tmux: Tmux, text: str) -> None:
    """Wait until the review shows `text`.

    Nodes give up validating after 25 s, which an overloaded machine can exceed. The dialog then offers `r`.
    """

    def reviewed(screen: str) -> bool:
        if " r retry " in screen and ("timed out" in screen or "did not respond" in screen):
            tmux.press("r")
            tmux.hides(" r retry ")
        return text in screen

    tmux.until(reviewed, WAIT_S)


def apply(tmux: Tmux) -> None:
    """Confirm the review, wait for its outcome, and return to the dashboard."""
    wait_for_review(tmux, " y apply ")
    tmux.press("y")
    tmux.shows("applied on all nodes", " Esc close ", seconds=WAIT_S)
    tmux.press_until("Escape", lambda screen: "2 Groups" in screen and DIALOG_CORNER not in screen, WAIT_S)


def open_last_group(tmux: Tmux, key: str, hint: str, title: str) -> None:
    """Select the last group and press the key that the footer shows as `hint`."""
    wait_healthy(tmux, 2)
    tmux.shows(hint)
    press_until(tmux, ("2", "End", key), title)


@pytest.mark.system
@pytest.mark.parametrize("count", [2, 3])
def test_group_is_added_edited_and_deleted(count: int) -> None:
    arguments = [] if count == 2 else [f"ARGS=--nodes {count}"]  # as in README.md
    with Tmux(arguments, NARROW, program=MAKE_DEMO, max_runtime_s=1200) as tmux:
        frames: list[str] = []

        def booted(screen: str) -> bool:
            frames.append(screen)
            return "httpd" in screen

        tmux.until(booted, WAIT_S)
        assert any("Starting demo" in frame for frame in frames)
        assert not [frame for frame in frames if "No status yet" in frame]
        wait_healthy(tmux, 1)
        nodes = find_nodes(tmux)
        assert len(nodes) == count
        (shipped,) = configured_groups(next(iter(nodes.values())))

        # Add: the first template, the example address, and the web server that the form suggests.
        tmux.shows(" a Add ")
        press_until(tmux, ("a",), "Add a group")
        press_until(tmux, ("Enter",), "New group")
        tmux.shows(ADDED, "lighttpd", " Enter next ", seconds=WAIT_S)
        tmux.press(ADDED)
        tmux.shows(f"NODE {ADDED} lighttpd", seconds=WAIT_S)
        tmux.press("Enter")
        apply(tmux)
        verify(nodes, shipped, [ADDED])

        # Edit, keeping the group's identity: add a second address.
        open_last_group(tmux, "e", " e Edit ", f"Edit {ADDED}")
        tmux.press("End", "C-u", ADDED)  # a repeated "e" may have reached the field
        tmux.shows(" F7 add ", " F2 review ")
        press_until(tmux, ("F7",), "Add a resource")
        tmux.press("Enter")
        tmux.shows("2 address", seconds=WAIT_S)
        fill_in(tmux, EXTRA)
        tmux.press("F2")
        apply(tmux)
        verify(nodes, shipped, [ADDED, EXTRA])

        # Edit the first address, which also names the group.
        open_last_group(tmux, "e", " e Edit ", f"Edit {ADDED}")
        fill_in(tmux, CHANGED)
        tmux.press("Enter")
        apply(tmux)
        verify(nodes, shipped, [CHANGED, EXTRA])

        # Delete: "type the name here, then Enter, then y".
        open_last_group(tmux, "DC", " Del Delete ", f"Delete {CHANGED}")
        wait_for_review(tmux, f"Type {CHANGED}")
        tmux.type_name(CHANGED)
        apply(tmux)
        verify(nodes, shipped, [])

        wait_healthy(tmux, 1)
        processes = descendant_pids(tmux.pid)
    until(lambda: not running_pids(processes), WAIT_S)
