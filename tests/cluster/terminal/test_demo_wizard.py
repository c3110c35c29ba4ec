"""Add groups from the templates in the unmodified `make demo`, in tmux, with the values that it suggests.

Results are verified without hbtui or hbctl: from each node's files and kernel address table, and with HTTP requests.
"""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.messages import format_message
from hbtui.wizard.templates import TEMPLATES
from tests.support.cluster.queries import until
from tests.support.processes.tree import descendant_pids, running_pids
from tests.support.tui import group_form
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = [pytest.mark.needs("tmux", "timeout", "ip", "nsenter"), pytest.mark.timeout(1200)]

# Without `env -u`, the ARGS of an enclosing `make test` would reach the demo.
MAKE_DEMO = ("env", "-u", "MAKEFLAGS", "-u", "ARGS", "make", "demo")
ADDED = "192.168.100.101"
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


def virtual_ips(pid: int) -> set[str]:
    """Return the virtual IPs that are configured in the node's kernel."""
    return set(re.findall(r"(192\.168\.100\.1\d\d)\n\s+/32 host LOCAL", Path(f"/proc/{pid}/net/fib_trie").read_text()))


def fetch(pid: int, server: str) -> str:
    """Request the page at `server` (HOST:PORT) from the node's network namespace. Return "" on failure."""
    user = ["-U", "--preserve-credentials"] if os.geteuid() else []
    command = ["nsenter", "-t", str(pid), *user, "-n", sys.executable, "-ISc", FETCH, server]
    return subprocess.run(command, check=False, capture_output=True, text=True, timeout=WAIT_S).stdout


def wait_served(nodes: dict[str, int], address: str, port: int, server: str) -> None:
    """Wait until exactly one node holds the address, and another gets the page of `server` from it."""

    def is_served() -> bool:
        owners = [name for name, pid in nodes.items() if address in virtual_ips(pid)]
        client = next((pid for name, pid in nodes.items() if name not in owners), 0)
        return len(owners) == 1 and f"<h1>{server} on {owners[0]}</h1>" in fetch(client, f"{address}:{port}")

    until(is_served, WAIT_S, interval=0.5)


@contextlib.contextmanager
def running_demo() -> Iterator[tuple[Tmux, dict[str, int]]]:
    with Tmux(["ARGS=--nodes 2"], NARROW, program=MAKE_DEMO, max_runtime_s=1200) as tmux:
        tmux.shows("HEALTHY", "groups 4/4", seconds=WAIT_S)
        nodes = find_nodes(tmux)
        assert len(nodes) == 2
        yield tmux, nodes
        processes = descendant_pids(tmux.pid)
    until(lambda: not running_pids(processes), WAIT_S)


def add_group(tmux: Tmux, template: str, address: str, label: str = "", value: str = "") -> None:
    """Enter the address and, on the next page, the field with this label. Accept the defaults for the rest."""
    group_form.open_wizard(tmux)
    index = [item.name for item in TEMPLATES].index(template)
    tmux.press(*["Down"] * index, "Enter", "Enter", *address)
    if label:
        tmux.press("Enter")
        tmux.shows(f"> {label}", seconds=WAIT_S)
        tmux.press(*value)
    tmux.shows(value or address)
    tmux.press("C-r")
    group_form.apply_review(tmux)


@pytest.mark.slow
def test_templates_work_or_say_why_not() -> None:
    with running_demo() as (tmux, nodes):
        add_group(tmux, "site", ADDED, "Device", "/dev/sdb1")
        wait_served(nodes, ADDED, 3306, "mysql")
        add_group(tmux, "proxy", "192.168.100.102")
        wait_served(nodes, "192.168.100.102", 8404, "haproxy")
        group_form.open_wizard(tmux)
        tmux.press(*group_form.list_keys("lb", "192.168.100.104", "10.0.0.11"))
        tmux.shows("Real servers *", format_message("tui-demo-no-balancer")[:15])


@pytest.mark.slow
def test_template_whose_check_cannot_pass_says_why() -> None:
    with running_demo() as (tmux, _):
        group_form.open_wizard(tmux)
        tmux.press(*group_form.list_keys("dns", ADDED))
        tmux.shows("dig +short", format_message("tui-demo-no-dns")[:15], seconds=WAIT_S)
