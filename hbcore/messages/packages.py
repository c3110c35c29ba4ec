"""The names that distributions give to the packages which messages tell the user to install.

A template refers to one as `<package:NAME>`, in every language. All distributions are listed, because the reader's
machine need not be the one that lacks the package. docs/guide/install.md has the same names.
"""

from __future__ import annotations

import re
from typing import NamedTuple

_REFERENCE = re.compile(r"<package:([\w-]+)>")


class PackageNames(NamedTuple):
    """The packages with one piece of software, separated by spaces, on Debian 12, Ubuntu 24.04 and RHEL 9."""

    debian: str
    ubuntu: str
    red_hat: str

    def __str__(self) -> str:
        """Return a text that needs no translation, such as "Debian, Ubuntu: rpm; Red Hat: rpm-build"."""
        systems: dict[str, list[str]] = {}
        for system, names in (("Debian", self.debian), ("Ubuntu", self.ubuntu), ("Red Hat", self.red_hat)):
            systems.setdefault(names, []).append(system)
        return "; ".join(f"{', '.join(systems[names])}: {names}" for names in systems)


PACKAGES = {
    "drbd": PackageNames("drbd-utils", "drbd-utils", "drbd9x-utils"),
    "fence-agents": PackageNames("fence-agents", "fence-agents-base fence-agents-extra", "fence-agents-all"),
    "iptables": PackageNames("iptables-persistent", "iptables-persistent", "iptables-nft-services"),
    "pacemaker": PackageNames("pacemaker pacemaker-cli-utils", "pacemaker pacemaker-cli-utils", "pacemaker"),
    "resource-agents": PackageNames("resource-agents", "resource-agents-base resource-agents-extra", "resource-agents"),
    "sg3-utils": PackageNames("sg3-utils", "sg3-utils", "sg3_utils"),
}


def expand_packages(template: str) -> str:
    """Replace each `<package:NAME>` in a message template with its entry in `PACKAGES`."""
    return _REFERENCE.sub(lambda reference: str(PACKAGES[reference[1]]), template)
