"""What a link brought that is no beat of ours, and who sent it: real datagrams between two network namespaces."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.host import clock
from hbcore.links.codec.envelope import encode
from hbcore.links.link_set import LinkSet
from hbcore.model.config import ClusterConfig, LinkConfig, Media
from hbcore.model.heartbeat import Heartbeat, HeartbeatHeader, NodeReport
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from tests.support.links.udp import send_datagram
from tests.support.net.netns import NetNamespace, in_namespace, namespace_pair
from tests.support.wait import until

LINK = LinkConfig("eth0", Media.BCAST, "eth0", "", 694)
OURS = ClusterConfig("web", ("node1", "node2"), (LINK,), (), ())
THEIRS = replace(OURS, cluster="mail")
KEY, OTHER = (AuthKey(1, AuthMethod.SHA256, secret * 32) for secret in (b"k", b"o"))


def opened(net: NetNamespace) -> LinkSet:
    with net:
        carriers = LinkSet(OURS, clock)
        carriers.open()
    return carriers


def told(net: NetNamespace, data: bytes, carriers: LinkSet) -> tuple[str, str, str]:
    """Code, source and number of the key of the datagram that came last."""
    carriers._rejections.clear()
    send_datagram(net, data, "10.0.0.255")
    until(lambda: [carriers.drain(100, Keyring(1, (KEY,))), carriers.recent_rejections][1])
    code, details = carriers.recent_rejections["eth0"]
    return code, details["source"], details["key"]


@in_namespace
def test_each_reason_is_told_apart_and_names_its_source() -> None:
    a, b = namespace_pair()
    node2 = opened(b)

    def beat(config: ClusterConfig) -> Heartbeat:
        return Heartbeat(HeartbeatHeader(config.cluster_id, 0, 1, 1, 1, 5), NodeReport())

    assert told(a, encode(beat(OURS), OTHER), node2) == ("link-wrong-key", "10.0.0.1", "1")
    assert told(a, encode(beat(OURS), replace(KEY, id=2)), node2) == ("link-unknown-key", "10.0.0.1", "2")
    assert told(a, encode(beat(THEIRS), KEY), node2)[0] == "link-foreign-cluster"
    assert told(a, encode(beat(THEIRS), OTHER), node2)[0] == "link-stranger"
    assert told(a, encode(beat(THEIRS), replace(OTHER, id=9)), node2)[0] == "link-stranger"
    assert told(a, b"###\nt=status\n", node2)[0] == "link-old-heartbeat"
    assert told(a, b"M-SEARCH * HTTP/1.1\r\n", node2)[0] == "link-no-beats"
    assert told(a, b"\x89hbc\x07" + bytes(60), node2)[0] == "link-other-version"
    send_datagram(a, encode(beat(OURS), KEY), "10.0.0.255")
    heard = []
    until(lambda: heard.extend(node2.drain(100, Keyring(1, (KEY,)))) or heard)  # type: ignore[func-returns-value]
    assert heard[0].link == "eth0" and heard[0].message == beat(OURS)
