"""`make kernel61`: the leases and the guard's tests on Debian 12's own kernel, into build/measurements/kernel61.txt."""

from __future__ import annotations

import sys

from tests.support import programs
from tests.support.paths import ROOT
from tests.tools.kernel61 import boot

PAGE = ROOT / "build/measurements/kernel61.txt"


def main() -> int:
    needed = [path for name in ("ip", "nft") if (path := programs.found(name))]
    told = boot.boot(["-m", "tests.tools.kernel61.suite"], needed)
    PAGE.parent.mkdir(parents=True, exist_ok=True)
    PAGE.write_text(told)
    print(told)
    return 0 if "\nstatus 0\n" in told else 1


if __name__ == "__main__":
    sys.exit(main())
