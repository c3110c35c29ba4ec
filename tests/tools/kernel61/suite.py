"""Run the lease checks and the guard's integration tests on the running kernel, without pytest.

    python -m tests.tools.kernel61.suite [WORD]

WORD selects tests by name. Each test runs in its own process and network namespace, as under `in_namespace`, and prints
"OK ..." or "NOT ...".
"""

from __future__ import annotations

import os
import sys
import time
import traceback
from collections.abc import Callable
from types import ModuleType

from tests.integration.host.firewall import test_guard, test_guard_packets, test_guard_update
from tests.support.net.netns import NetNamespace
from tests.tools.kernel61 import leases


def collect_test_bodies(module: ModuleType) -> dict[str, Callable[[], None]]:
    """Return the undecorated `in_namespace` tests of a module by name. Exit with an error if it has none."""
    tests = {name: getattr(test, "__wrapped__", None) for name, test in vars(module).items() if name[:5] == "test_"}
    bodies = {name: body for name, body in tests.items() if body is not None}
    if not bodies:
        sys.exit(f"no tests collected from {module.__name__}")
    return bodies


def run_isolated(body: Callable[[], None]) -> bool:
    pid = os.fork()
    if pid == 0:
        try:
            NetNamespace().__enter__()  # never exited: a test may drop the privileges needed for that
            body()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    return os.waitpid(pid, 0)[1] == 0


def main() -> int:
    keyword = sys.argv[1] if len(sys.argv) > 1 else ""
    modules = test_guard, test_guard_update, test_guard_packets
    bodies = {name: body for module in modules for name, body in collect_test_bodies(module).items()}
    failures = leases.main()
    for name, body in bodies.items():
        if keyword in name:
            started = time.monotonic()
            passed = run_isolated(body)
            failures += not passed
            print("OK" if passed else "NOT", f"{name} ({time.monotonic() - started:.1f} s)", flush=True)
    print("kernel", os.uname().release, "FAILED" if failures else "PASSED", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
