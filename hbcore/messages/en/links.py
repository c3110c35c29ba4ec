"""Messages about heartbeat links."""

MESSAGES: dict[str, str] = {
    "link-closed": "it is not open",
    "link-no-device": "there is no network device {device} here yet: it is used as soon as it appears",
    "link-port-denied": "port {port} on {device} cannot be opened: {error}; ports below 1024 need root",
    "link-port-busy": "port {port} on {device} is used by another program; does heartbeat or another hbcored run?",
    "link-not-yet": "port {port} on {device} cannot be opened yet: {error}; hbcored keeps trying",
    "link-open-failed": "port {port} on {device} cannot be opened: {error}",
    "link-unreachable": "there is no route from {device} to {target}: {error}; is {device} up, and does it have an "
    "address?",
    "link-send-failed": "sending from {device} to {target} failed: {error}; does a firewall forbid it?",
    "link-no-broadcast": "{device} has no IPv4 address, so nothing can be broadcast on it",
    "link-device-off": "{device} is switched off: ip link set {device} up",
    "link-no-carrier": "{device} has no carrier: is its cable plugged in, and the switch on?",
    "link-on-port": "{device} is a port of {whole} on this node, so no heartbeat arrives on it: write {whole} in ha.cf "
    "in its place",
    "link-not-on-device": "{target} is in no subnet of {device} ({subnets}), so nothing sent there arrives: correct "
    "the device or the address in ha.cf",
    "link-none-comes": "heartbeats are sent, but none arrives. Whether the firewall here drops them is not known, "
    "since its rules could not be read (nft, iptables-legacy-save)",
    "link-none-comes-unfiltered": "heartbeats are sent, but none arrives. The firewall here does not drop them: look "
    "at the other node, its firewall, and the network between",
    "link-rule-in": "the firewall here drops heartbeats that come in on {device} to UDP port {port} (chain "
    "`{chain}`): `hbctl firewall` prints the rule that lets them in",
    "link-rule-in-perhaps": "heartbeats are sent, but none arrives. The firewall here drops what no rule lets in "
    "(chain `{chain}`), perhaps also UDP port {port} on {device}: `hbctl firewall` prints the rule",
    "link-rule-out": "the firewall here drops heartbeats that go out on {device} to UDP port {port} (chain "
    "`{chain}`): allow them",
    "link-rule-out-perhaps": "heartbeats are sent, but none arrives. The firewall here drops what no rule lets out "
    "(chain `{chain}`), perhaps also UDP port {port} on {device}: allow it",
    "link-line-silent": "nothing arrives on {device}: is the cable a null modem cable and plugged in at both ends, "
    "and does the other node have {baud} baud, too?",
    "link-wrong-key": "heartbeats from {source} are signed with a key {key} that differs from the one here: copy "
    "authkeys from one node to the other",
    "link-unknown-key": "heartbeats from {source} are signed with key {key}, which authkeys here does not have: copy "
    "authkeys from one node to the other",
    "link-foreign-cluster": "{source} belongs to another cluster that has the same key: its `cluster` or the names "
    "of its nodes differ from those in ha.cf here",
    "link-stranger": "{source} belongs to another cluster that uses the same group and port: give each cluster its own",
    "link-old-heartbeat": "{source} runs the old heartbeat, which hbcored does not understand: start hbcored there",
    "link-other-version": "{source} runs a version of hbcored that this one does not understand",
    "link-no-beats": "{source} sends something to this port that is not a heartbeat: which program uses the port, too?",
    "link-noise": "what arrives on {source} is not a heartbeat: does the other node have the same baud rate?",
    "serial-missing": "there is no {device}: is the adapter plugged in, and does the machine have that port?",
    "serial-denied": "{device} cannot be opened: {error}; run hbcored as root or in the group dialout",
    "serial-busy": "{device} is used by another program: {error}; does a getty or a modem manager have it?",
    "serial-no-tty": "{device} is not a serial line: {error}",
    "serial-failed": "{device} cannot be used: {error}",
    "serial-full": "{device} accepts no more data, since what was written to it is not sent: does its driver hang?",
    "ping-denied": "ping nodes cannot be asked: that needs root, or a group within net.ipv4.ping_group_range",
    "ping-failed": "ping nodes cannot be asked: {error}",
}
