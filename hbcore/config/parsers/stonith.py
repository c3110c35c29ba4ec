"""What replaces each device of heartbeat's `stonith` and `stonith_host` lines (cluster-glue, stonith -L).

Owns that table. Must not know the options of either.
"""

from __future__ import annotations

from collections.abc import Sequence

AGENTS = {
    "apcmaster": "fence_apc", "apcmastersnmp": "fence_apc_snmp", "rackpdu": "fence_apc_snmp",
    "bladehpi": "fence_bladecenter", "drac3": "fence_drac", "drac5": "fence_drac5", "ibmrsa": "fence_rsa",
    "ibmrsa-telnet": "fence_rsa", "ipmi": "fence_ipmilan", "ipmilan": "fence_ipmilan", "libvirt": "fence_virsh",
    "riloe": "fence_ilo", "sbd": "fence_sbd", "vcenter": "fence_vmware_soap", "vmware": "fence_vmware_soap",
    "wti_mpc": "fence_wti", "wti_nps": "fence_wti", "xen0": "fence_xenapi",
}  # fmt: skip
PERSON = "meatware"
UNSAFE = frozenset({"ssh", "null", "suicide"})  # they work only while the machine lives


def answer(words: Sequence[str]) -> tuple[str, dict[str, str]]:
    """Code and arguments of the sentence for a line with these words."""
    given = words[2:3] if words[0] == "stonith_host" else words[1:2]
    kind = given[0].rpartition("/")[2].lower() if given else ""
    if agent := AGENTS.get(kind):
        return "refused-stonith-agent", {"type": kind, "agent": agent}
    if kind == PERSON:
        return "refused-stonith-person", {"type": kind}
    return "refused-stonith-unsafe" if kind in UNSAFE else "refused-stonith", {"type": kind}
