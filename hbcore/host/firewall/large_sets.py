"""Find nftables sets and rules that are numerous enough to conflict with the guard (docs/design/addresses.md#limits).

Neither nft nor `NftSocket` can count them. Both begin again whenever the ruleset changes, and the guard
can change it 20 times per second. An approximate count is enough here, so such changes are ignored.
"""

from __future__ import annotations

import itertools
import socket
from collections import Counter
from collections.abc import Iterator

from hbcore.host.firewall import guard_ruleset
from hbcore.host.netlink import codec, nftables
from hbcore.host.netlink.nftables import NftMessage, NftReply
from hbcore.host.netlink.nftables_socket import suppress_enoent

LARGE_ELEMENT_COUNT = 20_000  # the kernel stores a network as two; measured in docs/reference/network.md
LARGE_RULE_COUNT = 5000  # iptables-save then needs several seconds to get between two renewals
TIMEOUT_S = 3.0

# From linux/netlink.h and linux/netfilter/nf_tables.h
_NETLINK_NETFILTER = 12
_NFT_MSG_GETRULE = 7
_NFT_MSG_GETSET = 10
_NFTA_SET_TABLE = 1
_NFTA_SET_NAME = 2
_NFTA_SET_FLAGS = 3
_NFTA_SET_ELEM_LIST_ELEMENTS = 3
_NFT_SET_EVAL = 0x20  # packets fill the set, which needs no transaction
_MAX_PACKET_BYTES = 1 << 15


def find_large_set() -> str:
    """Return "TABLE SET" for the largest set counted once all sets together reach LARGE_ELEMENT_COUNT, or else "".

    The total matters, because a firewall loads all its sets in one transaction. Raises OSError if they cannot be read.
    """
    counts = Counter[str]()
    for entry in list(_dump(NftMessage(_NFT_MSG_GETSET, codec.NLM_F_DUMP, socket.AF_UNSPEC, b""))):
        family = entry.payload[0]
        table = _read_name(entry, _NFTA_SET_TABLE)
        name = _read_name(entry, _NFTA_SET_NAME)
        flags = int.from_bytes(nftables.find_attribute(entry.body, _NFTA_SET_FLAGS), "big")
        if table == guard_ruleset.TABLE or flags & _NFT_SET_EVAL:
            continue
        for reply in _dump(nftables.get_elements(family, table, name)):
            elements = nftables.find_attribute(reply.body, _NFTA_SET_ELEM_LIST_ELEMENTS)
            counts[f"{table} {name}"] += len(list(codec.iter_attributes(elements)))
            if counts.total() >= LARGE_ELEMENT_COUNT:
                return counts.most_common(1)[0][0]
    return ""


def is_listing_obstructed() -> bool:
    """True if the guard renews a lease by transactions, and there are too many rules to list between two of them.

    A lease that has its own timeout, in an `open` set, cannot be renewed by packets. Raises OSError on failure.
    """
    with suppress_enoent():
        replies = (reply for nft_set in guard_ruleset.SHARED_BY_OPEN for reply in _dump(nft_set.get_elements()))
        if any(nftables.parse_keys(reply.body) for reply in replies):
            rules = _dump(NftMessage(_NFT_MSG_GETRULE, codec.NLM_F_DUMP, socket.AF_UNSPEC, b""))
            return next(itertools.islice(rules, LARGE_RULE_COUNT - 1, None), None) is not None
    return False


def _read_name(reply: NftReply, attribute: int) -> str:
    return nftables.find_attribute(reply.body, attribute).rstrip(b"\0").decode(errors="replace")


def _dump(request: NftMessage) -> Iterator[NftReply]:
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER) as sock:
        sock.settimeout(TIMEOUT_S)
        sock.send(nftables.pack_message(request, 1))
        while True:
            for reply in nftables.parse_replies(sock.recv(_MAX_PACKET_BYTES)):
                if reply.kind not in (codec.NLMSG_ERROR, codec.NLMSG_DONE):
                    yield reply
                elif reply.code:
                    raise OSError(reply.code, "nftables refused the query")
                else:
                    return
