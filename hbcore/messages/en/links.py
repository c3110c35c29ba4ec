"""Messages about heartbeat links."""

MESSAGES: dict[str, str] = {
    "link-closed": "the link is not open",
    "link-interface-missing": "interface {device} does not exist yet; it will be used as soon as it appears",
    "link-port-denied": "cannot open port {port} on {device}: {error}; ports below 1024 require root",
    "link-port-busy": "port {port} on {device} is already in use; check for heartbeat or another hbcored",
    "link-open-retrying": "cannot open port {port} on {device} yet: {error}; retrying",
    "link-open-failed": "cannot open port {port} on {device}: {error}",
    "link-unreachable": "no route from {device} to {target}: {error}; check that {device} is up and has an address",
    "link-send-failed": "cannot send from {device} to {target}: {error}; check the firewall",
    "link-no-broadcast": "cannot broadcast on {device}: it has no IPv4 address",
    "link-interface-down": "{device} is down: run `ip link set {device} up`",
    "link-no-carrier": "{device} has no carrier: check the cable and the switch",
    "link-on-member-interface": "{device} is a member of {master} and receives no heartbeats: use {master} in ha.cf "
    "instead",
    "link-wrong-subnet": "{target} is not in a subnet of {device} ({subnets}). If it is behind a router, check the "
    "peer and the route; otherwise correct the interface or the address in ha.cf",
    "link-nothing-received": "heartbeats are sent, but none are received. The local firewall may be dropping them; "
    "its rules could not be read with nft or iptables-legacy-save",
    "link-nothing-received-unfiltered": "heartbeats are sent, but none are received. The local firewall does not drop "
    "them: check the peer, its firewall and the network",
    "link-firewall-in": "the local firewall drops incoming heartbeats on {device}, UDP port {port} (chain `{chain}`): "
    "`hbctl system firewall` prints the rule to allow them",
    "link-firewall-in-possible": "heartbeats are sent, but none are received. The local firewall drops incoming "
    "traffic by default (chain `{chain}`), possibly including UDP port {port} on {device}: `hbctl system firewall` "
    "prints the rule",
    "link-firewall-out": "the local firewall drops outgoing heartbeats on {device}, UDP port {port} (chain `{chain}`): "
    "allow them",
    "link-firewall-out-possible": "heartbeats are sent, but none are received. The local firewall drops outgoing "
    "traffic by default (chain `{chain}`), possibly including UDP port {port} on {device}: allow it",
    "link-serial-no-data": "no data received on {device}: check that a null modem cable is connected at both ends and "
    "that the peer also uses {baud} baud",
    "link-wrong-key": "heartbeats from {source} fail authentication because key {key} differs between the nodes: copy "
    "authkeys from one node to the other, and run `systemctl reload hbcored` there",
    "link-unknown-key": "heartbeats from {source} are signed with key {key}, which is not in the local authkeys: copy "
    "authkeys from one node to the other, and run `systemctl reload hbcored` there",
    "link-foreign-cluster": "{source} belongs to another cluster with the same key: its `cluster` setting or node "
    "names differ from the local ha.cf",
    "link-shared-multicast-group": "{source} belongs to another cluster on the same multicast group and port: give "
    "each cluster its own group or port",
    "link-old-heartbeat": "{source} runs Linux-HA heartbeat, which is incompatible with hbcored: start hbcored there",
    "link-other-version": "{source} runs an incompatible version of hbcored",
    "link-foreign-packets": "{source} sends packets that are not heartbeats: check whether another program uses this "
    "port",
    "link-serial-noise": "data on {source} is not a heartbeat: check that the peer uses the same baud rate",
    "serial-missing": "{device} not found: check that the port exists and the adapter is plugged in",
    "serial-denied": "cannot open {device}: {error}; run hbcored as root or in the dialout group",
    "serial-busy": "{device} is in use by another program: {error}; check for a getty or a modem manager",
    "serial-no-tty": "{device} is not a serial port: {error}",
    "serial-failed": "cannot use {device}: {error}",
    "serial-full": "the output buffer of {device} is full and not draining: its driver may be hung",
    "ping-denied": "cannot send pings: this requires root, or a group within net.ipv4.ping_group_range",
    "ping-failed": "cannot send pings: {error}",
}
