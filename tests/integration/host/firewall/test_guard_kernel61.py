"""Test the guard on Debian 12's Linux 6.1, with ten leases in an emulated machine. `make kernel61` runs more tests."""

from __future__ import annotations

import subprocess

import pytest

from tests.tools.kernel61 import boot


@pytest.mark.slow
@pytest.mark.needs("qemu-system-x86_64", "apt-get", "dpkg-deb", "ldd")
@pytest.mark.timeout(boot.TIMEOUT_S + 60)
def test_leases_are_renewed_and_expire_on_linux_6_1() -> None:
    try:
        boot.fetch_kernel()
    except (LookupError, subprocess.CalledProcessError) as error:
        pytest.skip(f"Debian's Linux 6.1 is unavailable: {error}")
    output = boot.boot(["-m", "tests.tools.kernel61.leases"])
    lines = output.split("\n")
    assert "status 0" in lines, output
    assert any(line.startswith("kernel 6.1.") and line.endswith("PASSED") for line in lines), output
    assert len([line for line in lines if line.startswith("OK lease ")]) == 60, output
