"""Messages about problems in the configuration. Each names the problem and the likely correction in one sentence.

The codes come from `hbcore.config` and `hbcore.admin.check`. The file name and line number are printed before the text.
"""

from hbcore.messages.plural import Plural

SYNTAX = {
    "utf16": "the file is encoded as UTF-16: save it as UTF-8",
    "line-ends-cr": "a line ends in a carriage return alone, so the next one is ignored: save the file with LF or "
    "CRLF line ends",
    "not-utf8": "invalid UTF-8: save the file as UTF-8, or retype the line in ASCII",
    "not-utf8-column": "invalid UTF-8 in column {column}: save the file as UTF-8, or retype the line in ASCII",
    "comment-truncates-value": "{value} is truncated because # always starts a comment and cannot be part of a value: "
    "put a space before #",
    "config-line-too-long": "the line is longer than {limit} bytes: shorten it",
    "more-problems": Plural(
        "{count} more problem in this file is not shown: fix the ones above first",
        "{count} more problems in this file are not shown: fix the ones above first",
    ),
    "escaped-comment": "Markdown escape before # in column {column}: change the line to {suggestion}",
    "escaped-character": "Markdown escape before {char} in column {column}: change the line to {suggestion}",
    "doubled-backslash": "double backslash in column {column}, but a continuation takes only one: change the line to "
    "{suggestion}",
    "html-entity": "HTML entity {char} in column {column}: change the line to {suggestion}",
    "comment-mark": "{mark} in column {column} does not start a comment, only # does: change the line to {suggestion}",
    "non-ascii-space": (
        "non-ASCII space in column {column} ({name}, {number}), probably pasted: change the line to {suggestion}"
    ),
    "non-ascii-character": "non-ASCII {char} in column {column} ({name}, {number}), probably pasted: change the line "
    "to {suggestion}",
    "lookalike": "{char} in column {column} looks like {latin} but is a different letter ({name}, {number}): change "
    "the line to {suggestion}",
    "invisible-character": "invisible {name} ({number}) in column {column}: change the line to {suggestion}",
    "non-ascii-in-secret": "the character in column {column} is not printable ASCII (not shown, as it may be part of "
    "a key): retype the line",
    "pasted-value": "{option} contains {number} ({name}), which was probably pasted: retype it in ASCII. If it is "
    "intended, see Pasted text in docs/reference/ha.cf.md",
    "pasted-column": "{number} ({name}) in column {column} was probably pasted: retype it in ASCII",
    "quotes": "quotes are not supported and would become part of the value {value}: use {suggestion}",
}

FILES = {
    "directory-missing": "no such directory: specify the one that contains ha.cf, authkeys and haresources",
    "file-missing": "required file not found in {dir}: copy it from another node, or create it",
    "file-missing-near": "file not found in {dir}, but {closest} exists: rename it",
    "file-broken-link": "broken symbolic link to {target}: fix the link",
    "file-unreadable": "cannot read the file ({reason}): try again as root",
    "file-not-regular": "not a regular file: replace it with a plain text file",
    "file-too-large": "the file exceeds the limit of {limit} bytes: check its contents",
    "file-writable": "the file is world-writable, so any user can run programs as root: chmod o-w {path}",
    "authkeys-mode": "mode {mode} gives other users access to the keys: chmod 600 {path}",
    "authkeys-owner": "the file is owned by UID {uid}, who could change the keys: chown root {path}",
    "tunnel-credential-absent": "failover works without this file, but configuration changes are refused: once "
    "hbcored runs on all nodes, run `hbctl cluster rotate-key`",
    "pair-watchdog-invalid": "pair_watchdog must be /dev/watchdog, /dev/watchdogN or off",
    "watchdog-missing": "the watchdog {device} does not exist. hbcored will try to load softdog; for another device, "
    "load its module or correct the path. Once hbcored has loaded a path, changing it requires a stop",
    "watchdog-may-pause": "the watchdog of {node} is no proof, because a paused virtual machine pauses it too. Add a "
    "fence device or, if no node is ever paused, run `hbctl config set vm_pauses never`",
    "tunnel-key-missing": "the server {node} has only a witness's credential, so it cannot take part in changes: run "
    "`hbctl cluster rotate-key`",
    "tunnel-key-on-witness": "the witness {node} holds the servers' key, which grants root on them: run `hbctl "
    "cluster rotate-key` on a server",
    "tunnel-credential-invalid": "the file is damaged, so this node cannot exchange changes with the others: run "
    "`hbctl cluster rotate-key`",
    "nodeinfo": "this file is ignored; hbcored takes the node name from `uname -n`: change the hostname, or start "
    "hbcored with --node",
    "cluster-yaml-conflict": "this file cannot be used together with {others}: keep only one of the two configuration "
    "formats",
    "cluster-yaml-unsupported": "not supported in this version: use ha.cf, authkeys and haresources",
}

VALUES = {
    "no-value": "{option} requires a value, such as `{example}`",
    "equals-sign": "{option} and its value must be separated by a space: use `{suggestion}`",
    "too-many-values": "{option} takes one value, so only the last one, {value}, is used: keep only one",
    "repeated": "{option} overrides the value on line {other}: remove one of the two lines",
    "not-one-of": "{option} cannot be {value} (valid values: {allowed})",
    "boolean-bad": "{option} cannot be {value}: use on or off",
    "number-bad": "{option} must be an integer from {low} to {high}, not {value}",
    "number-range": "{option} must be in the range {low} to {high}, not {value}",
    "value-trailing": "{option} {value} is read as {suggestion}: remove the characters after that",
    "number-trailing": "{option} must be an integer, but has {char} in column {column}: use `{line}`",
    "path-bad": "{option} must be an absolute file path, not {value}",
    "duration-bad": "{option} must be a duration, such as 30, 500ms or 5m, not '{value}'",
    "time-bad": "{value} is not a valid duration: use seconds, such as 2 or 0.5, or milliseconds, such as 500ms",
    "time-unit": "{option} does not accept the unit {unit}: use {suggestion} instead of {value}",
    "time-unit-integer": "{option} does not accept the unit {unit}: use {suggestion} (seconds) or {ms}",
    "time-unit-unknown": "unknown unit {unit} in {option} {value}: use {number} for seconds, or {number}ms",
    "time-unit-space": "{value} has a space between the number and the unit: use {option} {suggestion}",
    "time-comma": "{value} would be read as two values, because a comma is a separator: use {option} {suggestion}",
    "time-too-long": "{option} {value} exceeds the maximum of one day",
    "time-zero": "{option} cannot be 0: use a value such as `{example}`",
    "ipv4-bad": "{value} is not a valid IPv4 address: use the form 192.168.1.2",
    "ipv4-parts": Plural(
        "{value} has {count} octet, but an IPv4 address needs four",
        "{value} has {count} octets, but an IPv4 address needs four",
    ),
    "ipv4-octet": "{value} is not a valid address: octet {part} is outside the range 0 to 255",
    "ipv4-leading-zero": "{part} in {value} must not have a leading zero, which some tools read as octal: use "
    "{suggestion}",
    "ipv4-multicast": "{value} is a multicast address: use a unicast address",
    "address-not-host": "{value} is not a valid host address: use one that other hosts can reach",
    "ipv6-unsupported": "{value} is an IPv6 address, which is not supported here: use an IPv4 address",
    "ipv6-bad": "{value} is not a valid IPv6 address: use eight groups of hexadecimal digits, such as "
    "2001:db8:0:0:0:0:0:5, or 2001:db8::5 for short",
    "ipv6-double-colon": "{value} contains `::` more than once. Separate the prefix length and interface with /, as in "
    "2001:db8::5/64/eth0",
    "ipv6-brackets": "{value} must not be in brackets: use {suggestion}",
    "ipv6-zone": "the interface goes after the prefix length, not after %: use {suggestion} instead of {value}",
    "ipv6-mapped": "{value} is an IPv4-mapped address and cannot be assigned to an interface: use {suggestion}",
    "ipv6-reserved": "{value} is in a reserved range: use an address in 2000::/3, or in fd00::/8 for a private network",
    "ipv6-link-local": "{value} is link-local and needs an interface: use {suggestion}",
    "ipv6-prefix": "{value} is not a valid prefix length: use 1 to 128, such as 64",
    "ipv6-empty-field": "{spec} has an empty field: use ADDRESS/LENGTH/DEVICE; only trailing fields can be omitted",
    "ipv6-fields": "{spec} has too many fields (IPv6 has no broadcast address): use {suggestion}",
    "device-alias": "{value} is an address label, but an interface is required here: use {device}",
    "device-bad": "{value} is not a valid interface name: use the name shown by `ip link` (at most {limit} characters)",
    "node-bad": "{value} is not a valid node name: use the output of `uname -n` on that node (at most {limit} "
    "characters)",
    "node-is-address": "{value} is an address, not a node name: use the output of `uname -n` on that node",
    "facility-bad": "unknown log facility {value}: use {closest} (lowercase)",
    "cluster-name-bad": "the name of a cluster must start with a letter, and have up to 32 letters, digits, dots, "
    "hyphens and underscores",
    "cluster-bad": "{value} is not a valid cluster name: use up to 64 letters, digits, dots and hyphens",
}

HA_CF = {
    "unknown-directive": "unknown directive {value}: see docs/reference/ha.cf.md for the list, or comment out the line "
    "with #",
    "unknown-directive-near": "unknown directive {value}; did you mean {closest}?",
    "link-type-missing": "the line starts with interface {value}: put mcast, ucast or bcast before it",
    "no-node": "no nodes are configured: add `node NAME1 NAME2`, using the output of `uname -n` on each",
    "no-link": "no heartbeat link is configured: add one, such as `mcast eth0 225.0.0.1 694 1 0`",
    "node-duplicate": "{node} is already listed on line {other}, so this entry is ignored: remove it, or use the "
    "other node's name",
    "too-few-nodes": "{node} is the only node, but a cluster needs at least two: add a `node` line for the other one",
    "too-many-nodes": "{count} nodes exceed the maximum of {max}: remove {node} and any nodes after it",
    "nodes-unsupported": "a cluster of {count} nodes is not supported, because it is only lightly tested: use at most "
    "{max} nodes",
    "serial-too-many-nodes": "serial link {device} connects only two of the {count} nodes: use mcast or bcast instead",
    "votes-even": "a cluster of {count} nodes needs {majority} votes for quorum, so it tolerates no more failures "
    "than a cluster of {smaller_count}: add a witness",
    "votes-even-witness": "a cluster of {count} nodes needs {majority} votes for quorum, so it tolerates no more "
    "failures than a cluster of {smaller_count}: remove witness {node}, or add a node",
    "hostname-not-set": "the hostname is not set ({node}): run hostnamectl set-hostname NAME with this node's name "
    "from ha.cf ({nodes})",
    "device-at-suffix": "the @ suffix shown by `ip link` is not part of the interface name: use {device}",
    "hostname-not-listed": "hostname {node} is not among the nodes in ha.cf ({nodes}): set one of those with "
    "`hostnamectl set-hostname NAME`. A new node joins with `hbctl node add` on a member",
    "ping-is-node": "{value} is a cluster node, but a ping node must be outside the cluster: use the router's address",
    "ping-is-peer": "{value} is a node's address (line {other}), but a ping node must be outside the cluster: use the "
    "router's address",
    "ping-is-local": "ping node {value} is a local address and always replies: use the router's address",
    "ping-no-reply": "ping node {value} does not answer. A node that cannot reach its ping node gives up its groups",
    "ping-hostname": "ping node {value} must be an IP address or a name in /etc/hosts: DNS is not used, because name "
    "resolution may fail in an outage",
    "ping-duplicate": "{value} is already listed on line {other}, so this entry is ignored: remove it",
    "ping-ipv6-address": "{value} is an IPv6 address: use ping6 instead of ping",
    "ping6-ipv4-address": "{value} is an IPv4 address: use ping instead of ping6",
    "ping6-scope": "{value} specifies an interface, which only link-local addresses (fe80::/10) take: use {suggestion}",
    "ping6-no-scope": "{value} is link-local and needs an interface: use {suggestion}",
    "ping-group-incomplete": "ping_group {value} is missing its name or its addresses: use the form `{suggestion}`",
    "ping-group-name": "{value} is not a valid ping group name: use up to {limit} letters, digits, dots and hyphens",
    "ping-group-duplicate": "{value} is already defined on line {other}: give this group another name",
    "too-many-ping-nodes": "more than {limit} ping nodes: keep only the important ones, such as the router",
    "link-comma": "{option} fields are separated by spaces, not commas: use `{suggestion}`",
    "link-interface-expected": "{option} expects an interface first, not the address {value}: use `{suggestion}`",
    "link-field-missing": "{option} is missing {missing}: use the form `{suggestion}`",
    "link-extra-field": "too many fields for {option} (expected {names}), so {value} is ignored: remove it",
    "link-duplicate": "this heartbeat link duplicates line {other} and is ignored: use another interface, or remove it",
    "too-many-links": "more than {limit} heartbeat links: two or three independent ones are enough, and one mcast or "
    "bcast link reaches all nodes",
    "mcast-group": "{value} is not a multicast group: use one from 224.0.1.0 to 239.255.255.255, such as 225.0.0.1",
    "mcast-reserved": "{group} is in 224.0.0.0/24, which is reserved for routing and other protocols: use a group "
    "such as 225.0.0.1",
    "ucast-hostname": "peer {value} must be an IP address or a name in /etc/hosts: DNS is not used, because name "
    "resolution may fail in an outage",
    "ucast-loopback": "{value} is the loopback address {address} in /etc/hosts, so this line is ignored: unless it is "
    "this node, use the peer's address",
    "host-resolved": "{value} is {address} according to /etc/hosts, which is read only when the configuration is "
    "loaded",
    "ucast-multicast": "{value} is a multicast group: use `mcast`, or the peer's unicast address",
    "mcast-ipv6-group": "{value} is an IPv6 group: use mcast6 instead of mcast",
    "mcast6-group": "{value} is not a valid IPv6 multicast group: use one in ff02::/16, ff04::/16, ff05::/16 or "
    "ff08::/16, such as ff05::694",
    "mcast6-scope": "the multicast scope of {value} must be 2, 4, 5 or 8: use a group such as {suggestion}",
    "ucast-ipv6-address": "{value} is an IPv6 address: use ucast6 instead of ucast",
    "ucast6-scope": "the zone of {value} does not match interface {device}: use {suggestion}",
    "ucast6-ipv4-address": "{value} is an IPv4 address: use ucast instead of ucast6",
    "ucast6-multicast": "{value} is a multicast group: use `mcast6`, or the peer's unicast address",
    "udp-deprecated": "udp is a deprecated alias for bcast: use `{suggestion}`",
    "ucast-port": "{option} ignores a port here: use `{suggestion}`, and add `udpport {value}` above it",
    "setting-after-link": "{option} comes after {medium} on line {other}, so all {medium} links keep {value}, as in "
    "heartbeat: move it above that line on all nodes, or remove it",
    "serial-slow": "{device} at {baud} baud is too slow for keepalive {keepalive} and deadtime {deadtime} (groups: "
    "{groups}): set keepalive {min_keepalive} and deadtime {min_deadtime}, or baud {min_baud} above this line",
    "serial-slow-max-baud": "{device} at {baud} baud is too slow for keepalive {keepalive} and deadtime {deadtime} "
    "(groups: {groups}): set keepalive {min_keepalive} and deadtime {min_deadtime}",
    "udpport-mcast": "udpport {port} does not apply to mcast, which uses port {mcast}: set the port on the mcast line",
    "failback-legacy": "auto_failback legacy is obsolete and is treated as on: use on or off",
    "nice-failback": "nice_failback is obsolete, and applies only if auto_failback is not set: use `auto_failback "
    "{value}`",
    "ha-continuation": "ha.cf does not support line continuation: join the lines and remove the backslash",
    "respawn-incomplete": "respawn requires a user and an absolute path: use `respawn USER /path/program`, or remove "
    "the line",
    "too-many-respawn": "more than {limit} respawn programs: remove some",
    "respawn-no-user": "user {user} does not exist on this node: {program} will start once it does",
    "respawn-no-user-near": "user {user} does not exist on this node; did you mean {closest}? Otherwise {program} will "
    "start once the user exists",
    "respawn-no-program": "{program} is missing or not executable on this node: install it, or fix the path",
    "respawn-built-in": "{program} is built in and only needs `ping`, so this line has no effect: remove it",
    "respawn-dopd": "dopd is replaced by `hbctl drbd fence-peer`: make that DRBD's fence-peer handler, as described in "
    "docs/guide/drbd.md, and remove this line",
    "respawn-obsolete": "{program} is an obsolete heartbeat helper and is not started: remove this line (see "
    "docs/reference/ha.cf.md for its replacement)",
    "unsupported-link-type": "{option} is not supported: use mcast or ucast",
    "unsupported-hbaping": "hbaping (Fibre Channel) is not supported: use `ping` with the router's address",
    "unsupported-stonith": "{option} is not supported: remove it on every node, and add the device with `hbctl fence "
    "add`",
    "unsupported-stonith-agent": "fence agent {agent} replaces {type}: remove {option} on every node, then run `hbctl "
    "fence add NODE {agent} NAME=VALUE...` for each node",
    "unsupported-stonith-manual": "{type} is replaced by manual confirmation with `hbctl fence confirm NODE`: remove "
    "{option}",
    "unsupported-stonith-unsafe": "{type} cannot fence an unresponsive node, which risks data loss: configure a real "
    "fence device under `fencing` in hbcore.yaml, and remove {option}",
    "unsupported-failfast": "failfast is not supported, because one failed program would reboot the node and disrupt "
    "all its groups: run the program as a system service, and remove this line",
    "unsupported-site": "{option} is not an ha.cf directive: remove the line",
    "unsupported-autojoin": (
        "autojoin {value} is not supported, because it would let unlisted hosts join: use autojoin none"
    ),
    "unsupported-crm": "{option} {value} hands all resources to Pacemaker: run that with Corosync, and manage it with "
    "hbtui as in docs/guide/pacemaker.md; or use {option} no, and define each group in haresources as NODE ADDRESS "
    "SERVICE",
}

IGNORED_OPTIONS = {
    "ignored-apiauth": "apiauth has no effect: root and members of haclient can use the control socket",
    "ignored-apphbd": "use_apphbd has no effect: hbcored monitors its own processes",
    "ignored-badpack": "log_badpack has no effect: invalid packets are counted (see `hbctl status --json`)",
    "ignored-baud": "baud has no effect: no serial link is configured",
    "ignored-compression": "{option} has no effect: a heartbeat fits in one packet without compression",
    "ignored-coredumps": "{option} has no effect: core dumps follow the system settings",
    "ignored-crm": "{option} has no effect: it is a Pacemaker option, and groups are defined in haresources",
    "ignored-debug": "debug has no effect: events are always recorded (see `hbctl events`)",
    "ignored-env": "env has no effect: scripts receive only heartbeat's standard variables. Set others in the script",
    "ignored-generation": "hbgenmethod has no effect: the generation number is stored in a file",
    "ignored-hopfudge": "hopfudge has no effect: heartbeats are not forwarded over serial links",
    "ignored-logd": "{option} has no effect: hbcored writes its log directly",
    "ignored-memreserve": "memreserve has no effect: hbcored locks its memory if permitted",
    "ignored-msgfmt": "msgfmt has no effect: there is only one message format",
    "ignored-poll": "normalpoll has no effect: it is obsolete",
    "ignored-quorum-server": "quorum_server has no effect: for a third vote, add a witness (docs/guide/quorum.md)",
    "ignored-realtime": "{option} has no effect: hbcored uses real-time scheduling if permitted, and reports when it "
    "is not",
    "ignored-rexmit": "max_rexmit_delay has no effect: heartbeats carry the full state and are never retransmitted",
    "ignored-syslogmsgfmt": "syslogmsgfmt has no effect: the log format is fixed",
    "ignored-uuid": "uuidfrom has no effect: nodes are identified by name",
}

TIMING = {
    "keepalive-short": "keepalive {keepalive} is too short: use {min} or more",
    "keepalive-long": "keepalive {keepalive} is too long: use {max} or less",
    "deadtime-long": "deadtime {deadtime} is too long: use {max} or less",
    "deadtime-twice-keepalive": "deadtime {deadtime} must be more than twice keepalive {keepalive}: use deadtime "
    "{min_deadtime} or more, or keepalive {max_keepalive} or less",
    "deadtime-twice-keepalive-only": "deadtime {deadtime} must be more than twice keepalive {keepalive}: use deadtime "
    "{min_deadtime} or more",
    "deadtime-lease": "deadtime {deadtime} is too short for keepalive {keepalive}, so two nodes could hold a virtual "
    "IP at once: use deadtime {min_deadtime} or more, or keepalive {max_keepalive} or less",
    "deadtime-lease-only": "deadtime {deadtime} is too short for keepalive {keepalive}, so two nodes could hold a "
    "virtual IP at once: use deadtime {min_deadtime} or more",
    "deadtime-lease-fast": "deadtime {deadtime} with keepalive {keepalive} is unsafe without real-time scheduling: "
    "use deadtime {min_deadtime} or more, or remove the timers and set `profile: fast` in hbcore.yaml",
    "deadtime-slow": "the deadtime of {deadtime} slows down failover. Remove keepalive, warntime and deadtime to use "
    "the default of {default}",
    "timing-duplicate": "{option} is already set in {location}: remove one of the two",
    "profile-conflict": "profile {profile} (keepalive {keepalive}, deadtime {deadtime}) conflicts with {timers}: "
    "remove either the timers or the profile",
    "initdead-short": "initdead {initdead} must not be shorter than deadtime {deadtime}: use at least initdead "
    "{deadtime}, preferably twice that",
    "node-not-fenced": "{node} has no fence device, so the cluster cannot make sure that it is off before taking over "
    "its exclusive groups. Add one with `hbctl fence add {node}`",
    "power-loss-timed": "if {node} loses power, {to} starts {group} after about {delay}",
    "power-loss-unfenced": "if {node} loses power, {to} starts {group} after about {delay} without proof "
    "(`unfenced_disk: accept`). If {node} is only paused, or takes over {allowance} to stop it (`stop_allowance`), "
    "both nodes run it",
    "power-loss-fenced": "if {node} loses power, {to} starts {group} once the fence device confirms that {node} is off",
    "power-loss-leader": "if the leader loses power, {group} is down until its service elects a new one",
    "power-loss-no-node": "if {node} loses power, {group} stays down: no other node can run it",
    "power-loss-delayed": "if {node} loses power, {group} stays down for at least {delay} (`failover` in hbcore.yaml)",
    "power-loss-manual": "if {node} loses power, {group} stays down until you run `hbctl group move {group} NODE`",
    "power-loss-manual-confirm": "if {node} loses power, {group} stays down until {node} returns, or you run `hbctl "
    "fence confirm {node}` and then `hbctl group move {group} NODE`",
    "power-loss-dependent": "if {node} loses power, {group} stays down until the groups that it depends on run again",
    "power-loss-confirm": "if {node} loses power, {group} stays down until you run `hbctl fence confirm {node}`. For "
    "automatic failover, add a fence device or a watchdog",
    "power-loss-confirm-pair": "if {node} loses power, {group} stays down until {node} returns or you run `hbctl fence "
    "confirm {node}`; to make the failover automatic, add a fence device for each node with `hbctl fence add`",
    "power-loss-confirm-storage": "if {node} loses power, {group} stays down until {node} returns or you run `hbctl "
    "fence confirm {node}`, because storage fencing does not cover the group",
    "power-loss-drbd-unfenced": "if {node} loses power, {group} stays down until you run `hbctl fence confirm {node}`. "
    "Automatic failover needs power fencing, or `stale_data: allow`, which can lose writes, with another proof or "
    "`unfenced_disk: accept`",
    "power-loss-drbd-unprotected": "if {node} loses power, {group} waits for `hbctl drbd promote {group}` on {to} and, "
    "without fencing, `hbctl fence confirm {node}`. To make that automatic, configure power fencing and DRBD's fencing "
    "settings",
    "grace-range": "grace {grace} is out of range: use a value from {min} (deadtime) to {max}",
    "fence-delay-range": "fence_delay {delay} is out of range: use a value from {min} to {max} that is longer than "
    "the fence devices need",
    "deadping-short": "deadping {deadping} must be more than twice keepalive: use {min} or more",
    "warntime-long": (
        "warntime {warntime} is not shorter than deadtime, so it would never warn: use warntime {suggestion}"
    ),
    "warntime-short": (
        "warntime {warntime} is not longer than keepalive, so it would always warn: use warntime {suggestion}"
    ),
    "profile-defaults": "using defaults from profile {profile} (heartbeat's defaults in parentheses): {settings}",
}

AUTHKEYS = {
    "auth-missing": "no signing key is selected: add `auth {id}` as the first line",
    "auth-no-number": "auth requires a key number, such as `auth 1`",
    "auth-number": "auth requires a key number from 0 to {limit}, such as `auth 1`",
    "auth-extra-field": "auth ignores everything after the key number: put a key on a line of its own, such as `1 "
    "sha256 KEY`",
    "auth-after-key": "auth {id} must come before its key (line {key}): move it to the top",
    "auth-no-key": "key {id} is not defined (defined keys: {ids}): add `{id} sha256 KEY`, or select an existing key",
    "auth-malformed": "malformed auth line: use `auth {id}`",
    "authkeys-line": "invalid line (not shown, as it may contain a key): expected `auth NUMBER` or `NUMBER METHOD KEY`",
    "key-id": "the key number must be in the range 0 to {limit}",
    "key-duplicate": "key {id} replaces the one on line {other}: remove one, or use another number",
    "key-no-id": "the key number is missing: use the form `1 {method} KEY`",
    "key-no-method": "key {id} has no method: use `{id} sha256 KEY`",
    "key-method": "key {id} has an unknown method (not shown, as it may be the key): use one of {methods}",
    "key-method-near": "key {id} has an unknown method; did you mean {closest}? Valid methods: {methods}",
    "key-missing": "key {id} is empty, but {method} requires a key: generate one with `openssl rand -hex 16`",
    "key-comment": "the word starting with # is used as key {id}, not as a comment: insert the key after {method}",
    "key-contains-space": "key {id} contains a space, so only its first word is used, as in heartbeat: run `hbctl "
    "cluster rotate-key`",
    "key-quotes": "the quotes are part of key {id}, as in heartbeat, so all nodes need them",
    "key-long": "key {id} is longer than {limit} characters: use 32 hexadecimal digits from `openssl rand -hex 16`",
    "crc-with-key": "crc does not accept a key, and would leave heartbeats unprotected: replace crc with sha256 in "
    "key {id}",
    "key-crc-network": "key {id} uses crc, so any host on the network can forge heartbeats and command the cluster: "
    "run `hbctl cluster rotate-key`",
    "key-guessable": "key {id} is so short that a host on the network could guess it, and command the cluster: run "
    "`hbctl cluster rotate-key`",
    "key-weak": "key {id} ({method}) has only {bits} bits; with fewer than {min_bits}, heartbeats could be forged: "
    "run `hbctl cluster rotate-key` to install a strong key on all nodes",
}

HARESOURCES = {
    "no-group": "no groups are defined, so the cluster runs nothing: run `hbctl group add`, or add a line "
    "`NODE ADDRESS SERVICE`",
    "group-no-node": "the line starts with resource {value}: put the preferred node before it",
    "group-missing-backslash": (
        "{value} is not a node: to continue the previous group, end line {previous_line} with a backslash"
    ),
    "group-witness": "{node} is a witness and cannot run groups: start the line with one of {nodes}",
    "group-unknown-node": "node {node} is not in ha.cf: use one of {nodes}",
    "group-unknown-node-near": "node {node} is not in ha.cf; did you mean {closest}?",
    "group-empty": "a group needs at least one resource: use `{node} ADDRESS SERVICE`",
    "group-empty-continued": "{node} is alone on its line: end line {previous_line} with a backslash if it belongs to "
    "that group, or use `{node} ADDRESS SERVICE`",
    "group-duplicate": "the group on line {other} also starts with {key}, and a group is named after its first "
    "resource: merge the two, or start with another resource",
    "group-hash-collision": "the names of groups {other} and {group} have the same hash, so heartbeats cannot "
    "distinguish them: change the first resource of one group",
    "too-many-groups-for-nodes": "{groups} groups exceed the maximum of {limit} for {count} nodes: merge related "
    "groups in haresources",
    "node-name-no-room": "with a node name as long as {node}, heartbeats have room for only {limit} groups: merge "
    "related groups in haresources, or use names of up to {length} characters",
    "too-many-groups": "more than {limit} groups: merge related groups into one line",
    "group-exclusivity": "group {group} is {exclusivity}: {reason}",
    "group-exclusivity-assumed": "group {group} is {exclusivity}: {reason}. If a brief overlap is harmless, run "
    "`hbctl group edit {group} --exclusive false`",
    "weight-known-light": "safe to run on two nodes briefly",
    "weight-unknown-agent": "{source} may be unsafe to run on two nodes, even briefly",
    "weight-drbd": "DRBD resource {source} must be primary on one node only",
    "weight-filesystem": "{source} is a local file system, which only one node may mount",
    "weight-storage": "{source} is storage, which two nodes could corrupt by using it at once",
    "weight-tagged": "set in {source}",
    "too-many-resources": "more than {limit} resources across all groups",
    "resource-duplicate": "{value} appears twice in this group: remove one",
    "service-two-agents": "{resource} and {other} would both serve the same data: remove one, or give the agent its "
    "own data directory",
    "resource-is-node": "{value} is a node, not a resource: start a new line with it",
    "resource-comma": "resources are separated by spaces, not commas: use `{suggestion}`",
    "resource-long": "a resource is longer than {limit} characters, including its arguments: shorten it",
    "lone-backslash": "a backslash is not allowed in the middle of a line: make it the last character, or remove it",
    "continuation-unterminated": "the line ends with a backslash, but no continuation follows: remove the backslash",
    "continuation-no-space": "the line continuation is ambiguous, because it could join two words into one: put a "
    "space before the backslash",
    "continuation-then-blank": "a space after the backslash prevents line continuation: remove the space",
    "continuation-then-comment": "a comment after the backslash prevents line continuation: move it to a line of its "
    "own above the group",
    "continuation-comment": "hbcored ignores this comment on a continued line, but heartbeat would read it as "
    "resources: move it to a line of its own",
    "continuation-comment-line": "a comment line interrupts the group that is continued from line {start}: move the "
    "comment above the group",
    "args-empty": "{value} has an empty argument: use exactly one :: between arguments, and none at the end. If it "
    "continues on the next line, join the lines",
    "args-empty-ignored": "{value} has an empty argument, which is dropped as in heartbeat: use exactly one :: "
    "between arguments, and none at the end",
    "single-colon": "arguments are separated by two colons: use {suggestion}",
    "class-unsupported": "{value} uses the unsupported resource class {cls}: use {suggestion}",
    "class-syntax": "invalid resource class syntax in {value}: use {suggestion}",
    "unit-args": "{value} passes arguments, but a systemd unit takes none: use {suggestion}",
    "unit-bad": "{value} is not a valid systemd unit name: use the name shown by `systemctl`",
    "ocf-bad": "{value} is not a valid OCF agent name (ocf:PROVIDER:TYPE): use {suggestion}",
    "ocf-address": "{value} is not allowed, because it would bypass hbcored's duplicate address protection: specify "
    "the virtual IP directly, such as 192.168.1.100/24/eth0",
    "source-address-parameter": "the built-in IPsrcaddr does not support `{name}`: use only ipaddress, cidr_netmask "
    "and destination, or add a route with ocf:heartbeat:Route and its parameter `source`",
    "source-address-invalid": "IPsrcaddr needs one IPv4 address: write IPsrcaddr::192.168.1.100 or, for one network, "
    "ocf:heartbeat:IPsrcaddr::ipaddress=192.168.1.100::destination=10.0.0.0/8",
    "source-address-conflict": "{other} is already the source address for {destination}, and a node that also has {ip} "
    "can use only one of them: remove one IPsrcaddr, or give each its own `destination`",
    "source-address-not-virtual": "{ip} is not a virtual IP of this cluster, so IPsrcaddr cannot start on a node that "
    "does not have it",
    "source-address-order": "IPsrcaddr would start before its address: move it after {ip}",
    "ocf-wrapper": "{value} uses heartbeat's OCF wrapper, which is not supported: move the parameters from "
    "conf/OCF/{agent}/{instance} to this line, as ocf:heartbeat:{agent}::NAME=VALUE",
    "ocf-param": "OCF parameter {value} has no name: use NAME=VALUE, such as directory=/srv",
    "ocf-param-near": "{resource} has no parameter {name} and would use a default instead; did you mean {closest}?",
    "ocf-param-unknown": "{resource} does not declare parameter {name} and may use a default instead (known "
    "parameters: {known})",
    "ocf-param-missing": "{resource} requires parameter {name}: add {name}=VALUE",
    "agent-promotable": "{resource} ({agent}) serves only after it is promoted, which hbcored never does: use the "
    "Pacemaker backend (docs/guide/pacemaker.md)",
    "agent-needs-attributes": "{resource} cannot start without Pacemaker's node attributes: use the Pacemaker backend, "
    "or an allowed address pair instead of the agent (docs/guide/cloud.md)",
    "agent-promotable-param": "parameter {name} sets {resource} up for replication, but hbcored never promotes a "
    "replica: use the Pacemaker backend (docs/guide/pacemaker.md), or remove it to run a single instance",
    "agent-maybe-promotable": "{resource} ({agent}) can be promoted, which hbcored never does: verify that it serves "
    "after a plain start, or use the Pacemaker backend (docs/guide/pacemaker.md)",
    "script-name-is-path": "{value} is a path, but scripts are looked up by name: use the name of a script in "
    "resource.d or /etc/init.d",
    "script-name-bad": "{value} is not a valid script name: use the name of a script in resource.d or /etc/init.d",
    "ip-no-args": "{kind} has no address: use the form {suggestion}",
    "ip-family": "{value} uses the wrong agent for its address family: use {suggestion}",
    "agent-misspelled": "{value} is misspelled: use {suggestion}",
    "ip-colons": "address fields are separated by / rather than ::, so use {suggestion} instead of {value}",
    "ip-prefix": "{value} is not a valid netmask: use a prefix length from 1 to 32, such as 24",
    "ip-no-mask": "expected a netmask after the address, not {value}: use {suggestion}",
    "ip-fields": "{spec} has extra or misplaced fields: use ADDRESS/MASK/DEVICE/BROADCAST",
    "ip-fields-ignored": "{value} follows the broadcast address and is ignored: use ADDRESS/MASK/DEVICE/BROADCAST",
    "ip-label-long": "label {value} is longer than {limit} characters: shorten it",
    "ip-is-broadcast": "{ip} is the broadcast address of subnet {net}: use a host address",
    "ip-is-network": "{ip} is the network address of subnet {net}: use a host address",
    "ip-broadcast-unusual": "{value} is not the subnet's usual broadcast address, and the group's owner cannot reach a "
    "host that has it: use {suggestion}, or omit it",
    "vip-duplicate": "{ip} is already used on line {other}, and a virtual IP can appear only once: remove one",
    "disk-duplicate": "{device} is already mounted by group {owner} (line {other}). The two groups could mount it "
    "on different nodes and corrupt it: merge them, or use another device",
    "vip-is-ping": "{ip} is a ping node (ha.cf line {other}) and cannot be a virtual IP: use another address",
    "vip-is-link": "{ip} is a node's heartbeat address (ha.cf line {other}) and cannot be a virtual IP: use another "
    "address",
    "vip-is-static": "{ip} is this node's static address on {device} and its only one in {subnet}, so a failover would "
    "disconnect the node: use another address",
    "service-shared": "exclusive groups {other} and {group} could run {resource} on two nodes: merge them. If each "
    "node may run its own instance, set `per_node: true` in both (`hbctl group add|edit --policy "
    "{resource}:per_node=true`)",
    "script-shared": "{value} is in both group {other} and group {group}: if they run on the same node, stopping one "
    "group also stops this resource in the other",
}

YAML = {
    "yaml-syntax": "invalid YAML ({reason}): see docs/reference/hbcore.yaml.md for examples",
    "yaml-character": "character {number} is not allowed in YAML: remove it",
    "yaml-unsupported-syntax": "anchors, aliases and more than {limit} levels of nesting are not supported: specify "
    "the value directly",
    "yaml-tag": "YAML drops the word that starts with ! in {option}: remove it, or quote the value. To negate a "
    "command, write `sh -c '! COMMAND'`",
    "yaml-anchor": "YAML drops the word that starts with & in {option}: remove it, or quote the value",
    "yaml-joined-line": "this line is read as part of {option}: indent it like the entry above, and put a space "
    "after its colon",
    "yaml-no-schema": "the schema version is missing: add `schema: {schema}` as the first line",
    "yaml-schema": "unsupported schema version: use `schema: {schema}`, or upgrade hbtui",
    "yaml-not-mapping": "{section} must be a mapping of `key: value` entries: see docs/reference/hbcore.yaml.md",
    "yaml-colon-space": "a colon in {section} has no space after it: write `key: value`",
    "yaml-key-not-string": "{section} has a key that is not a plain string",
    "yaml-key-duplicate": "{key} appears twice in {section}: remove one",
    "yaml-key-unsupported": "{key} in {section} is not supported in this version: remove it",
    "yaml-key-unknown-near": "unknown key {key} in {section}; did you mean {closest}?",
    "yaml-key-unknown": "unknown key {key} in {section}; valid keys: {known}",
    "yaml-not-boolean": "{key} must be true or false",
    "yaml-choice-near": "{key} cannot be {value}; did you mean {closest}? Valid values: {allowed}",
    "yaml-choice": "{key} cannot be {value}; valid values: {allowed}",
    "yaml-not-node-list": "{key} takes a list of nodes: use `{suggestion}`",
    "too-many-witnesses": "too many witnesses: at least two nodes must be able to run groups (remaining: {left})",
    "fencing-agent": "{node} needs a valid fence agent (found: {agent}), such as {{agent: fence_ipmilan, ip: "
    "10.0.0.11}}",
    "fencing-secret": "{option} is a secret: put it in a file with mode 600, and set {option}_file: /etc/ha.d/NAME",
    "run-no-command": "expected a single-line command of at most {limit} characters, as in `run: COMMAND`. Put "
    "one that starts with [ in quotes",
    "run-quotes": "the command has an unclosed quote or ends with a backslash. If it contains ` #`, which starts a "
    "comment in YAML, put the whole command in quotes",
    "run-relative": "{value} is a relative path: use an absolute path, or the name of a program in PATH",
    "run-no-shell": "the command runs without a shell, so `{operator}` is an ordinary argument: use a script, or "
    "sh -c 'COMMAND'",
    "run-user-bad": "`user` must be a user name, such as nobody",
    "too-many-hooks": "more than {limit} {event} hooks: combine them in a script",
    "constraint-bad": "`{kind}` takes the name of another group. `starts_after` and `prefers_apart` also take a list",
    "constraint-unknown-group-near": "`{kind}` refers to unknown group {value}; did you mean {closest}?",
    "constraint-unknown-group": "`{kind}` refers to unknown group {value}: use the name of a group",
    "constraint-one-primary": "`runs_with` takes one group, but {group} has {first} and {other}. Keep one, and let "
    "that group run with the other",
    "constraint-self-reference": "`{kind}` of {group} refers to the group itself",
    "constraint-cycle": "circular dependency between {group} and {other}: remove this `{kind}`",
    "constraint-conflict": "{group} cannot run both together with and apart from {other}: remove `runs_with` or "
    "`prefers_apart`",
    "fencing-disks": "{agent} requires `devices`: a comma-separated list of shared disks, named as on every node "
    "(/dev/disk/by-id/wwn-...)",
    "fencing-fabric": "{agent} would only disconnect the node, which could then write again once it is reconnected. "
    "Use a device that powers it off, or fence_scsi, fence_mpath or fence_sbd",
    "fencing-passive": "{agent} does not power a node off. Use a device that does, or fence_scsi, fence_mpath or "
    "fence_sbd",
    "fencing-undeclared": "{agent} is not known to power a node off. If its action `off` does, add `cuts_power=true` "
    "to the command, or `cuts_power: true` to the device in hbcore.yaml. Otherwise use another agent",
    "fencing-effect-known": "the effect of {agent} is known and cannot be changed: remove `cuts_power`",
    "fencing-key": "the `key` of {node} must be a lowercase hexadecimal number without 0x, not {key}. For "
    "fence_mpath, use the node's reservation_key from /etc/multipath.conf",
    "fencing-key-duplicate": "{node} and {other} have the same reservation key {key}, so fencing one would lock out "
    "both",
    "fencing-storage-duplicate": "{node} can have only one storage fence device: list all its disks there, separated "
    "by commas",
    "fencing-together": "`together` takes a list of two or more devices, and no other key beside it: put each device "
    "in that list, with all its settings",
    "fencing-value": "{option} requires a single-line value",
    "alerts-to": "`to` takes one or more alert URLs, such as "
    "mailto://relay.example.com/ops@example.com?from=cluster@example.com, or the absolute path of a file with URLs",
    "alerts-secret": "this URL contains a password or token: put it in a file with mode 600, and list that file's "
    "path instead",
    "too-many-alert-recipients": "too many alert recipients (maximum: {max})",
    "too-many-fence-devices": "too many fence devices (maximum: {max})",
    "fencing-disk-unlisted": "`devices` for {node} omits {disk}, to which {group} writes. Add the disk, or remove "
    "`devices` to reserve the disks that the groups mount. Change the node that runs {group} first",
    "fencing-disk-unusable": "{node} cannot use SCSI reservations on {disk} ({reason}), so it would start no exclusive "
    "group. Attach a disk that supports them, or replace storage fencing with a power device",
    "fencing-disk-mounted": "{disk} is mounted on {node}, whose writes would fail if {other} reserved it first. "
    "Unmount it, or add storage fencing for {node} before the other nodes",
    "fencing-no-proof": "{agent} cannot prove that {group} has stopped on {nodes}, because the group does not keep all "
    "its data on the reserved disks. Add a power device with `hbctl fence add NODE AGENT ... --fallback`",
    "fencing-needs-sg-persist": "sg_persist is not installed, so {node} cannot register its key for fence_scsi: "
    "install it (<package:sg3-utils>)",
    "fencing-missing": "{agent} is not installed, so {node} cannot be fenced: install the fence agents "
    "(<package:fence-agents>)",
    "majority-of-two": "this setting requires both {nodes} to be up for any group to run. `hbctl node` adds it "
    "temporarily while changing the node list; remove it if no change is in progress",
    "arp-untrusted-unfenced": "`arp_replies: untrusted` needs a majority or power fencing: add a witness, or a power "
    "fence device for {nodes}",
    "prefer-witness": "{node} is a witness and cannot run groups: remove it from this list",
    "prefer-excluded": "{node} is not among the group's `nodes`: add it there, or remove it from this list",
    "nodes-too-few": "group {group} needs at least two `nodes`, or it could not fail over",
    "nodes-omit-preferred": "{node} is the preferred node of group {group}: add it to `nodes`, or prefer another node",
    "constraint-excluded-node": "group {group} runs with {other}, which may run on {node}: add {node} to the `nodes` "
    "of {group}, or limit {other} to the same nodes first",
    "prefer-first-node": "the position of {node} in this list is ignored, because the preferred node in haresources "
    "always comes first: list it first, or omit it",
    "policy-unknown-resource-near": "group {group} has no resource {resource}; did you mean {closest}?",
    "policy-unknown-resource": "group {group} has no resource {resource}; its resources: {known}",
    "disabled-first": "{resource} is the first resource of {group}, so it cannot be disabled: stop the group instead",
    "policy-on-vip": "{resource} is a virtual IP, which needs no monitor or timeout settings because the kernel "
    "reports changes immediately: remove the line",
    "kill-after-not-unit": "{resource} is not a systemd service, so its processes are unknown: remove `kill_after`",
    "has-status-not-script": "{resource} always has a status: remove `has_status: false`, which is only for scripts in "
    "resource.d and init.d",
    "script-ignores-arguments": "script {resource} ignores its arguments, so every probe or monitor would run it, "
    "even on a standby: set `has_status: false` for it in hbcore.yaml (`hbctl group add|edit --policy "
    "{resource}:has_status=false`)",
    "filesystem-not-exclusive": "group {group} must be exclusive, because mounting {resource} on two nodes would "
    "corrupt it: remove `exclusive: false` (`--exclusive ''` in `hbctl group add|edit`)",
    "storage-unprotected": "`{setting}` lets two nodes use {resource} at once: remove it, unless that storage is "
    "read-only or made for several nodes",
    "per-node-after-disk": "{resource} starts after {disk}, but `per_node: true` lets it run on nodes without that "
    "disk: remove the setting if it keeps data there",
    "per-node-storage": "{resource} is a disk, and using it on two nodes could corrupt it: remove `per_node: true`",
    "policy-monitor-interval": "{resource} cannot be monitored more than once per second: use `monitor_interval: 1` or "
    "more, or `never`",
    "yaml-group-name": "{title} is not a valid group name: use a letter followed by up to 31 letters, digits, `-`, "
    "`_` or `.`",
    "yaml-group-name-duplicate": "groups {other} and {group} are both named {title}: rename one",
    "yaml-group-id": "a group's `id` must be one word of up to {max} characters",
    "yaml-group-id-duplicate": "groups {other} and {group} both have the ID {id}: give the newer one another `id`",
    "yaml-group": "group {group} is not in haresources",
    "yaml-group-near": "group {group} is not in haresources; did you mean {closest}?",
    "guard-exclusive-group": "group {group} is exclusive, and the kernel guard covers only non-exclusive groups: use "
    "`guard: auto`",
    "guard-no-address": "group {group} has no virtual IP to guard: use `guard: auto`",
    "guard-no-vips": "no non-exclusive group has a virtual IP, so there is nothing to guard: use `guard: auto`",
}

HEALTH_CHECKS = {
    "too-many-checks": "too many health checks (maximum: {max})",
    "check-name-bad": "{name} is not a valid check name: use up to 64 letters, digits, `-`, `_` or `.`",
    "check-kind": "a check needs exactly one of these keys: {kinds}",
    "check-value": "{option} requires a single-line value of at most {limit} characters",
    "check-time-short": "{option} is too short: use {min} or more",
    "check-url-bad": "{value} is not a path or an HTTP URL: use the form /health or http://127.0.0.1:8080/health",
    "check-url-credentials": "an `http` check cannot send credentials: use a page that needs none, or a script with "
    "`run` and `secrets`",
    "check-endpoint-bad": "{value} is not a port, or a host and port: use the form 80 or 127.0.0.1:80",
    "check-target-missing": "{target} does not exist on this node, so check {name} will fail",
    "subject-check": "check {name}",
    "subject-hook": "the {event} hook of {group}",
    "program-missing": "{subject} runs {path}, which does not exist on this node: install it, or correct the path",
    "program-no-user": "{subject} runs as user {user}, who does not exist on this node: create the user, or correct "
    "the name",
    "program-writable": "{program} runs as {user}, but other users can replace it because they can change {path}: "
    "move the program, or make that path writable only by {user}",
    "program-stops-keepalived": "{subject} stops keepalived (`{command}`), which causes no failover with hbcored: "
    "remove that command, and let a check exit with a nonzero status instead",
    "program-needs-keepalived": "{subject} needs keepalived (`{command}`), which does not run beside hbcored: remove "
    "that command, or test the service itself",
    "check-user-unused": "`user` applies only to `run` checks, not to `{kind}`: remove it",
    "check-secrets-unused": "`secrets` applies only to `run` checks, not to `{kind}`: remove it",
    "check-list-bad": "a group's `checks` takes a list of names: define each check in the top-level `checks` section",
    "check-undefined": "check {name} is not defined: add it to the top-level `checks` section",
    "check-undefined-near": "check {name} is not defined; did you mean {closest}?",
    "check-unused": "check {name} never runs: add it to a group's `checks` or a resource's `check`, or remove it",
    "leader-check-on-resource": "`leader` applies only to the checks of a group: remove it, or list the check in the "
    "group's `checks`",
    "leader-check-needs-stop": "group {group} has a check with `leader: true`, but would keep running on a node that "
    "is not the leader: set `all_fail: stop`",
    "leader-check-alone": "group {group} has only leader checks, so a broken follower goes unnoticed: add a check that "
    "passes on every working node, such as Patroni's /health",
    "all-fail-unused": "`all_fail` has no effect, because group {group} has no `checks`",
}

HOST_CHECKS = {
    "script-missing": "script {kind} not found in {dir} or /etc/init.d: install one that supports start, stop and "
    "status",
    "script-missing-near": "script {kind} not found in {dir} or /etc/init.d; did you mean {closest}?",
    "script-missing-unit": "script {kind} not found in {dir} or /etc/init.d, but systemd has {unit}: use "
    "systemd:{unit}",
    "script-missing-near-unit": "script {kind} not found in {dir} or /etc/init.d; did you mean {closest} or "
    "systemd:{unit}?",
    "agent-missing": "OCF agent {kind} not found ({path}): install the resource agents "
    "(<package:resource-agents>), or put the agent at that path",
    "agent-missing-near": "OCF agent {kind} not found ({path}); did you mean ocf:{closest}?",
    "unit-missing": "systemd unit {kind} not found: install its package, or use a name shown by `systemctl`",
    "unit-missing-near": "systemd unit {kind} not found; did you mean {closest}?",
    "script-crlf": "{path} has Windows line endings, so its interpreter cannot be found: sed -i 's/\\r$//' {path}",
    "script-no-interpreter": (
        "{path} starts with `#!{interpreter}`, but that interpreter does not exist: fix its first line"
    ),
    "script-not-executable": "script {path} is not executable: chmod 755 {path}",
    "script-is-directory": "{path} is a directory: replace it with the script {kind}",
    "script-broken-link": "{path} is a broken symbolic link: point it to the script {kind}",
    "script-unreadable": "{path} cannot be read: check the disk that holds it",
    "script-not-regular": "{path} is not a regular file: replace it with the script {kind}",
    "fast-needs-realtime": "profile fast requires real-time scheduling, which this system denies: start hbcored as "
    "root or with CAP_SYS_NICE (a cgroup also needs a real-time budget), or use `profile: standard`",
    "guard-unsupported": "the kernel guard is required for {groups} (guard: required), but nftables failed with "
    "{error}: modprobe nf_tables and run as root, or use `guard: auto`",
    "guard-off": "group {group} has no kernel guard (nftables): if hbcored hangs completely, its virtual IP stays "
    "active on that node (protection gap H6)",
    "no-ping-node": "no ping node is configured, so a node cannot tell whether it is isolated or its peer is down "
    "(protection gap H3): add `ping ADDRESS` with the router's address",
    "single-link": "heartbeats use only {device}, so a cable failure looks like a node failure: add a link on another "
    "interface, or a serial link",
    "single-link-multi-node": "heartbeats use only {device}, so a cable failure looks like a node failure: add a link "
    "on another interface",
    "ucast-missing": "no ucast line for {nodes}: add `{option} {device} ADDRESS` for each missing node",
    "ucast-still-needed": "{address} belongs to {node}, which remains in the cluster. Give the old node's address with "
    "--old-address",
    "ucast-too-few": Plural(
        "{lines} ucast line does not cover all {count} nodes: add one per node on each interface",
        "{lines} ucast lines do not cover all {count} nodes: add one per node on each interface",
        by="lines",
    ),
    "ucast-no-subnet": "{target} is not reachable through {device}: use the interface that is on its subnet",
    "host-not-a-node": "this host ({node}) is not a cluster node, so network checks were skipped: specify a node with "
    "--node",
    "mount-fstype-near": "unknown file system type {kind}; did you mean {closest}?",
    "mount-fstype": "this node does not support file system type {kind}: install support for it, or use ext4, xfs or "
    "nfs",
    "agent-validation-unchecked": "not checked: the parameters of {resource}, because its validate-all did not finish",
    "agent-validation-failed": "the agent for {resource} failed validation on this node: {output}",
    "disk-not-verified": "{device} is not present on this node, so an earlier resource must provide it",
    "mount-point-missing": "mount point {path} does not exist on this node: mkdir -p {path}",
    "mount-point-relative": "the mount point {directory} is not an absolute path: begin it with /",
    "mount-recursive-bind": "`rbind` of {source} would keep a group's disk in use after its stop: use a `bind` mount "
    "for each file system",
    "mount-point-link": "another user can replace a symbolic link in {directory}, so nothing is mounted through it: "
    "use the real path, {target}",
    "disk-automount": "{directory} is an automount point, so any access would mount the disk on a standby: stop and "
    "remove its automount unit, or its entry in /etc/fstab",
    "disk-link-unwatched": "{device} is a link outside /dev, so a standby could mount its disk unnoticed: use a path "
    "in /dev/disk/by-id",
    "disk-overlap": "{device} shares data with {other}, which another group mounts, so two nodes could write to it: "
    "use each disk in one group",
    "disk-at-boot": "{file} mounts {device} at boot, so two nodes could write to it: remove that line",
    "mount-point-at-boot": "{file} mounts another device on {directory}, which the agent may take for {device}: remove "
    "that line",
    "database-without-storage": "{resource} has no storage, so a move would leave its data behind: put a Filesystem "
    "before it. If it replicates its data or needs none, set `local_data: accept` (`--local-data accept`)",
    "share-not-exclusive": "{group} is not exclusive, so a node that loses the share of {resource} could write to it "
    "after a failover: mount it with `ro`, or set `exclusive: true`. If that does no harm, set `exclusive: false`",
    "database-outside-storage": "{resource} keeps its data in {path}, which would stay behind at a move: mount the "
    "group's disk there. If that is intended, set `local_data: accept` (`--local-data accept`)",
    "database-location-unknown": "it is not known where {resource} keeps its data: make sure that this is on the "
    "group's disk, or it would stay behind at a move",
    "disk-volume-unmanaged": "no resource activates the logical volume {device}, so a standby would use its old layout "
    "after lvextend or pvmove: put ocf:heartbeat:LVM-activate before it, or set `disk_claim: off` if each node has its "
    "own volume",
    "mount-point-duplicate": "{group} and {other} both mount {directory}, so stopping one would unmount it for the "
    "other: use different directories, merge the groups, or mount a network share in /etc/fstab instead",
    "mount-point-nested": "{directory} of {group} would be hidden or unmounted together with {parent} of {other}: use "
    "another directory, or mount it later in that group, or in one that runs with and starts after it",
    "mount-after-service": "{resource} starts before {directory} is mounted, so its data could be lost: put the mount "
    "first, or set the group's `late_mount: accept` if {resource} attaches that disk or does not use it",
    "disk-provider-late": "{storage} starts before {resource} provides its disk, so it would fail: put {resource} "
    "first, or set the group's `late_mount: accept` if the disk is another one",
    "mount-point-stacked": "{group} mounts {directory} twice, so the second mount would fail: use one directory for "
    "each disk",
    "serial-device-missing": "{device} is not present on this node, so this heartbeat link is down until it appears: "
    "check `dmesg`",
    "serial-not-tty": "{device} is not a serial port: use one such as /dev/ttyS0 or /dev/ttyUSB0",
    "serial-permission-denied": "this user has no read/write access to {device}: run hbcored as root or as a member "
    "of dialout",
    "device-missing": "interface {device} not found on this node (available: {devices}): hbcored starts without it "
    "and uses it once it appears",
    "device-missing-near": "interface {device} not found on this node (available: {devices}); did you mean {closest}? "
    "Otherwise hbcored starts without it and uses it once it appears",
    "vip-prefix-too-short": "{ip} has prefix /{mask}, but {device} is in {subnet}, so traffic to the rest of the "
    "/{mask} would bypass the router: use /{subnet_prefix}",
    "interfaces-unchecked": "cannot list the interfaces of this node: {reason}",
    "device-altname": "{device} is an alternative name for {primary_name}: use {primary_name}",
    "witness-sees-lvs-password": "the witness {node} would receive this password: use checktype=external, or give "
    "the file another name on each server, so that it is not copied",
    "witness-sees-alert-url": "the witness {node} would receive this URL: remove it, and add it with `hbctl alert "
    "add`, which stores it only on the servers",
    "witness-sees-command": "the witness {node} would receive the password or token in this line: move it to a "
    "script on the servers",
    "witness-sees-password": "the witness {node} would receive the password of {resource}: enter it as NAME=- with "
    "`hbctl group edit --set`, or name a private file instead",
    "secret-in-arguments": "the script {resource} receives a password as an argument, which every user can see: make "
    "it read an environment variable, and name the secret file under its `secrets` in hbcore.yaml",
    "secret-in-command": "{program} has a password in its arguments, which every user can see: pass it in an "
    "environment variable with `secrets`, or let the program read a file",
    "secret-in-program": "{program} has a password in its arguments, which every user can see: let the program read "
    "it from a file",
    "secret-in-mount-options": "the mount options of {directory} contain a password, which every user can see during "
    "the mount: put it in a file, and name that with `credentials=FILE`",
    "secret-file-pasted": "the secret in {path} starts or ends with a space, or has a character that was probably "
    "pasted: retype it, unless that is part of the secret",
    "secret-file-unusable": "cannot use secret file {path}: {reason}",
    "secret-path": "{option} must be an absolute file path, or {dir}/NAME for a file that is copied to the other nodes",
    "param-name": "{name} is not a valid parameter name: use letters, digits and underscores",
    "param-not-text": "parameter {name} needs a single value: put it in quotes",
    "param-value": "the value of {name} must be text of at most {limit} bytes, without NUL characters",
    "param-duplicate": "parameter {name} of {resource} is already set, in haresources or above: remove one of the two",
    "params-unsupported": "{resource} takes no `params`, which are for OCF agents and scripts: remove them",
    "secrets-unsupported": "{resource} takes no `secrets`, which are for scripts: for an OCF agent, set NAME_file "
    "under `params`",
    "param-not-in-wrapper": "the script {kind} takes only {known}: to set {name}, use ocf:heartbeat:{kind} in "
    "haresources",
    "param-gap": "the script {kind} takes its arguments by position: set {missing} too, because it precedes {name}",
    "script-world-writable": "{path} runs as root and is world-writable: chmod o-w {path}",
    "log-on-share": "{path} is on a network share, whose outage would hang the writers of the log: use a local disk",
    "log-directory-missing": "cannot write {path} because directory {directory} does not exist: mkdir -p {directory}",
    "vip-on-lo": "this node has {ip} on lo and answers ARP for it even while another node runs the group: run `hbctl "
    "lb setup-real-server {ip}`",
    "arp-ignore": "{device} has arp_ignore {value} and does not answer ARP for {ip}, so other nodes would consider "
    "the address free: sysctl -w net.ipv4.conf.{device}.arp_ignore=0 (also for conf.all)",
    "arp-proxy": "{device} has proxy_arp_pvlan 1, so this node answers ARP for {ip} even while another node holds it, "
    "which may misdirect clients: sysctl -w net.ipv4.conf.{device}.proxy_arp_pvlan=0 (also for conf.all)",
}

LDIRECTORD = {
    "lvs-unknown": "unknown ldirectord.cf option {value}: remove the line, or comment it out with #",
    "lvs-unknown-near": "unknown ldirectord.cf option {value}; did you mean {closest}?",
    "lvs-outside-service": "{value} is only valid inside a virtual service: add `virtual=ADDRESS:PORT` above it",
    "lvs-global-in-service": "{value} is a global option: move it above the first `virtual=`",
    "lvs-host": "{value} is not a valid address or hostname: use the form 192.168.1.2:80",
    "lvs-brackets": "IPv6 address {value} must be in brackets: use the form [2001:db8::5]:80",
    "lvs-no-port": "{value} has no port: use {value}:80, or just a firewall mark number",
    "lvs-forward-missing": "the forwarding method is missing: use `real={suggestion}` (or masq or ipip)",
    "lvs-forward": "unknown forwarding method {value}: use `{suggestion}` (or masq or ipip)",
    "lvs-request-without-response": 'a request must be paired with its expected response: use `"{value}", "RESPONSE"`',
    "lvs-extra-field": 'unexpected {value}: only a weight, "REQUEST", "RESPONSE", l:NUMBER and u:NUMBER can follow',
    "lvs-range": "{value} is not a valid IPv4 address range: use the form 192.168.1.2->192.168.1.9:80",
    "lvs-range-size": "range {value} is empty or has more than {limit} servers: put the lower address first, or narrow "
    "it",
    "lvs-real-duplicate": "real server {host} is already defined for this service on line {other}, which takes "
    "precedence: remove this one",
    "lvs-virtual-duplicate": "this virtual service is already defined on line {other}: list its real servers there",
    "lvs-no-virtual": "no virtual service is defined: add `virtual=ADDRESS:PORT`, followed by its real servers",
    "lvs-no-real": "this service has no real servers: add `real=ADDRESS:PORT gate` below it",
    "lvs-no-module": "kernel {release} has no ip_vs module, so this node cannot balance load: install the kernel "
    "modules or, in a container, load ip_vs on the host",
    "lvs-no-forwarding": "`masq` requires IP forwarding, which is disabled on this host: set `net.ipv4.ip_forward=1` "
    "in /etc/sysctl.d on each director, and run `sysctl --system`",
    "lvs-only-connect": "no protocol is known for this port, so a server is considered healthy if it accepts a "
    "connection: set one, such as `service=http`",
    "lvs-only-ping": "no port to check is configured, so a server is considered healthy if it answers a ping: set "
    "one, such as `checkport=80`",
    "lvs-too-many-servers": "the file lists more than {limit} real servers: narrow its ranges, or remove some",
    "lvs-ranges-cut": "the file lists {limit} real servers by this line, so further ranges give only their first one: "
    "narrow the ranges",
    "lvs-pattern-too-large": "with {value}, the file's regular expressions exceed {limit} elements: use fewer or "
    "smaller repetitions",
    "lvs-pattern": "{value} is not a valid regular expression: {reason}",
    "lvs-needs-login": "the {service} check requires credentials: add `login=NAME` and `passwd=PASSWORD`",
    "lvs-ca-unusable": "cannot load the certificates in {path}: {reason}",
    "lvs-needs-verifycert": "this {service} check would send its password to any server: set verifycert=yes or "
    "verifycert=/PATH/TO/CA.pem, or accept that with verifycert=no",
    "lvs-needs-request": 'the {service} check requires a request: add `request="{example}"`',
    "lvs-unsupported-oracle": "Oracle servers need an external check: use `checktype=external` and "
    "`checkcommand=PROGRAM`, a script that exits with 0 if sqlplus can log in at $3:$4",
    "lvs-unsupported-radius": "RADIUS servers need an external check: use `checktype=external` and "
    "`checkcommand=PROGRAM`, a script that exits with 0 if `radclient -S SECRETFILE $3:$4 auth` succeeds",
    "ipvsadm-empty": "no virtual service is defined: use the output of `ipvsadm-save -n`",
    "ipvsadm-no-service": "service {value} is not defined on an earlier line: add `-A -t {value}` above this one",
    "lvs-port": "unknown port name {value}: use the port number",
    "lvs-shared": "{file} is also used by the load balancer of group {other}, but the groups may run on different "
    "nodes: merge them, or give this group its own file",
    "lvs-swap": "{value} has no effect: the load balancer synchronizes connections automatically",
    "lvs-no-address": "{ip} is not in group {group}, so this service is unreachable: add the address to the group",
    "lvs-all-ports": "port 0 (all ports) requires persistence: add `persistent=600`",
    "lvs-port-mismatch": "the real server's port {port} is ignored, and traffic arrives on the service's port "
    "{service}: only `masq` rewrites the port",
    "lvs-quotes": "unterminated quote",
    "lvs-http-status": "{value} is not an HTTP status or a range of them: use the form 200 or 200-299",
    "lvs-netmask": "{value} is not a valid netmask: use the form 255.255.255.0, or a prefix length such as 64 for IPv6",
    "lvs-needs-command": "no check command is configured: add `checkcommand=PROGRAM`, which must exit with 0 if the "
    "server is healthy",
    "lvs-ignored-cleanstop": "cleanstop has no effect: virtual services are always removed when the group stops",
    "lvs-ignored-secret": "secret has no effect: it applies only to RADIUS servers, which need an external check",
    "ipvsadm-option": "{value} is not a valid option in a saved table: see OPTIONS in ipvsadm(8)",
    "ipvsadm-value": "{value} requires a value",
    "ipvsadm-command": "each line must add a service or a server: use `-A -t ADDRESS:PORT -s rr` or `-a -t "
    "ADDRESS:PORT -r SERVER:PORT -g`",
    "lvs-ignored-fork": "fork has no effect: servers are always checked in parallel",
    "lvs-ignored-supervised": "supervised has no effect: hbcored starts and supervises the health checks",
    "lvs-ignored-load": "load has no effect: ldirectord ignores it too",
    "lvs-ignored-logfile": "logfile has no effect: health checks are logged in hbcored's log",
    "lvs-ignored-callback": "callback has no effect: use `hbctl config copy` to copy the file to the other nodes",
    "lvs-ignored-readd": "readdquiescent has no effect: a failed server is never removed and added again",
    "lvs-ignored-monitorfile": "monitorfile has no effect: `hbctl lb status` shows each server's last check result",
    "lvs-ignored-mail": "ldirectord's email options have no effect: configure `alerts` in hbcore.yaml, or see `hbctl "
    "events`",
    "lvs-ignored-comment": "comment has no effect: it only describes the service",
    "lvs-ignored-execute": "execute has no effect: add ldirectord::FILE to haresources for each file",
}

MESSAGES: dict[str, str] = {
    **SYNTAX,
    **FILES,
    **VALUES,
    **HA_CF,
    **IGNORED_OPTIONS,
    **TIMING,
    **AUTHKEYS,
    **HARESOURCES,
    **YAML,
    **HEALTH_CHECKS,
    **HOST_CHECKS,
    **LDIRECTORD,
    # DRBD groups
    "drbddisk-argument": "`{value}` must name exactly one DRBD resource, as in drbddisk::r0, with at most {limit} "
    "letters, digits and _.+@- characters. Write one drbddisk for each resource",
    "drbddisk-duplicate": "DRBD resource {name} is already promoted by group {owner} (line {other}): move "
    "everything that uses it into one group",
    "drbddisk-node-count": "DRBD resource {name} requires exactly two nodes that may run its group, but there are "
    "more: {nodes}. Limit the group with `nodes` in hbcore.yaml, or with --nodes",
    "drbddisk-not-exclusive": "group {group} has a DRBD resource, so it is always exclusive: remove this setting",
    "stale-data-no-drbd": "`stale_data` applies only to DRBD, and group {group} has no drbddisk: remove this setting",
    "drbd-no-power-fencing": "group {group} uses DRBD without power fencing for {nodes}, so even the replica's loss "
    "stops writes until `hbctl fence confirm`. Add a power fence device; a storage fence is not sufficient",
    "drbd-stale-allowed": "group {group} has `stale_data: allow`, so a failover can lose acknowledged writes "
    "(protection gap H8)",
}
