"""Run the lease and guard tests on Debian 12's Linux 6.1: `make kernel61`.

The output goes to build/measurements/kernel61.txt.
"""

from __future__ import annotations

import sys

from tests.support import programs
from tests.support.paths import ROOT
from tests.tools.kernel61 import boot

RESULT_FILE = ROOT / "build/measurements/kernel61.txt"


def main() -> int:
    needed = [path for name in ("ip", "nft") if (path := programs.find_program(name))]
    output = boot.boot(["-m", "tests.tools.kernel61.suite"], needed)
    RESULT_FILE.parent.mkdir(parents=True, exist_ok=True)
    RESULT_FILE.write_text(output)
    print(output)
    return 0 if "\nstatus 0\n" in output else 1


if __name__ == "__main__":
    sys.exit(main())
