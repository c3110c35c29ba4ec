"""Messages about problems in the configuration. Each names the problem and the likely correction in one sentence.

The codes come from `hbcore.config` and `hbcore.admin.check`. The file name and line number are printed before the text.
"""

from hbcore.messages.plural import Plural

SYNTAX = {
    "byte-order-mark": "the file starts with a byte order mark: save it as UTF-8 without BOM",
    "utf16": "the file is encoded as UTF-16: save it as UTF-8",
    "not-utf8": "invalid UTF-8: save the file as UTF-8, or retype the line in ASCII",
    "not-utf8-here": "invalid UTF-8 in column {column}: save the file as UTF-8, or retype the line in ASCII",
    "not-utf8-comment": "invalid UTF-8 in a comment (ignored): save the file as UTF-8",
    "comment-cuts": "{word} is truncated because # always starts a comment and cannot be part of a value: put a space "
    "before #",
    "config-line-too-long": "the line is longer than {limit} bytes: shorten it",
    "more-problems": Plural(
        "{count} more problem in this file is not shown: fix the ones above first",
        "{count} more problems in this file are not shown: fix the ones above first",
    ),
    "escaped-comment": "Markdown escape before # in column {column}: change the line to {write}",
    "escaped-character": "Markdown escape before {char} in column {column}: change the line to {write}",
    "doubled-backslash": "double backslash in column {column}, but a continuation takes only one: change the line to "
    "{write}",
    "html-entity": "HTML entity {char} in column {column}: change the line to {write}",
    "comment-mark": "{mark} in column {column} does not start a comment, only # does: change the line to {write}",
    "odd-blank": "non-ASCII space in column {column} ({name}, {number}), probably pasted: change the line to {write}",
    "odd-character": "non-ASCII {char} in column {column} ({name}, {number}), probably pasted: change the line to "
    "{write}",
    "lookalike": "{char} in column {column} looks like {latin} but is a different letter ({name}, {number}): change "
    "the line to {write}",
    "invisible-character": "invisible {name} ({number}) in column {column}: change the line to {write}",
    "odd-character-secret": "the character in column {column} is not printable ASCII (not shown, as it may be part of "
    "a key): retype the line",
    "quotes": "quotes are not supported and would become part of the value {word}: use {write}",
}

FILES = {
    "directory-missing": "no such directory: specify the one that contains ha.cf, authkeys and haresources",
    "file-missing": "required file not found in {dir}: copy it from another node, or create it",
    "file-missing-near": "file not found in {dir}, but {near} exists: rename it",
    "file-broken-link": "broken symbolic link to {target}: fix the link",
    "file-unreadable": "cannot read the file ({why}): try again as root",
    "file-not-regular": "not a regular file: replace it with a plain text file",
    "file-too-large": "the file exceeds the limit of {limit} bytes: check its contents",
    "file-writable": "the file is world-writable, so any user can run programs as root: chmod o-w {path}",
    "authkeys-mode": "mode {mode} gives other users access to the keys: chmod 600 {path}",
    "authkeys-owner": "the file is owned by UID {uid}, who could change the keys: chown root {path}",
    "nodeinfo": "this file is ignored; hbcored takes the node name from `uname -n`: change the hostname, or start "
    "hbcored with --node",
    "cluster-yaml-both": "conflicts with {others}, because only one format can be used: remove one of the two",
    "cluster-yaml-later": "not supported in this version: use ha.cf, authkeys and haresources",
}

VALUES = {
    "no-value": "{option} requires a value, such as `{example}`",
    "equals-sign": "{option} and its value must be separated by a space: use `{write}`",
    "too-many-values": "{option} takes one value, but has both {first} and {second}: keep only one",
    "repeated": "{option} overrides the value on line {other}: remove one of the two lines",
    "not-one-of": "{option} cannot be {word} (valid values: {allowed})",
    "switch-bad": "{option} cannot be {word}: use on or off",
    "number-bad": "{option} must be an integer from {low} to {high}, not {word}",
    "number-range": "{option} must be in the range {low} to {high}, not {word}",
    "number-trailing": "{option} must be an integer, but has {char} in column {column}: use `{line}`",
    "path-bad": "{option} must be an absolute file path, not {word}",
    "time-bad": "{word} is not a valid duration: use seconds, such as 2 or 0.5, or milliseconds, such as 500ms",
    "time-unit": "{option} does not accept the unit {unit}: use {write} instead of {word}",
    "time-unit-whole": "{option} does not accept the unit {unit}: use {write} (seconds) or {ms}",
    "time-unit-unknown": "unknown unit {unit} in {option} {word}: use {number} for seconds, or {number}ms",
    "time-split": "{word} has a space between the number and the unit: use {option} {write}",
    "time-comma": "{word} would be read as two values, because a comma is a separator: use {option} {write}",
    "time-too-long": "{option} {word} exceeds the maximum of one day",
    "time-zero": "{option} cannot be 0: use a value such as `{example}`",
    "ipv4-bad": "{word} is not a valid IPv4 address: use the form 192.168.1.2",
    "ipv4-parts": Plural(
        "{word} has {count} octet, but an IPv4 address needs four",
        "{word} has {count} octets, but an IPv4 address needs four",
    ),
    "ipv4-octet": "{word} is not a valid address: octet {part} is outside the range 0 to 255",
    "ipv4-zero": "{part} in {word} has a leading zero, which some tools read as octal: use {write}",
    "ipv4-multicast": "{word} is a multicast address: use a unicast address",
    "ipv4-nobody": "{word} is not a valid host address: use one that other hosts can reach",
    "ipv6-not-yet": "{word} is an IPv6 address, which is not supported here: use an IPv4 address",
    "ipv6-bad": "{word} is not a valid IPv6 address: use eight groups of hexadecimal digits, such as "
    "2001:db8:0:0:0:0:0:5, or 2001:db8::5 for short",
    "ipv6-gaps": "{word} contains `::` more than once. Separate the prefix length and interface with /, as in "
    "2001:db8::5/64/eth0",
    "ipv6-brackets": "{word} must not be in brackets: use {write}",
    "ipv6-zone": "the interface goes after the prefix length, not after %: use {write} instead of {word}",
    "ipv6-mapped": "{word} is an IPv4-mapped address and cannot be assigned to an interface: use {write}",
    "ipv6-reserved": "{word} is in a reserved range: use an address in 2000::/3, or in fd00::/8 for a private network",
    "ipv6-link-local": "{word} is link-local and needs an interface: use {write}",
    "ipv6-prefix": "{word} is not a valid prefix length: use 1 to 128, such as 64",
    "ipv6-empty-field": "{spec} has an empty field: use ADDRESS/LENGTH/DEVICE; only trailing fields can be omitted",
    "ipv6-fields": "{spec} has too many fields (IPv6 has no broadcast address): use {write}",
    "device-alias": "{word} is an alias label, not an interface: use {device}. The label is assigned automatically",
    "device-bad": "{word} is not a valid interface name: use the name shown by `ip link` (at most {limit} characters)",
    "node-bad": "{word} is not a valid node name: use the output of `uname -n` on that node (at most {limit} "
    "characters)",
    "node-is-address": "{word} is an address, not a node name: use the output of `uname -n` on that node",
    "facility-bad": "unknown log facility {word}: use {near} (lowercase)",
    "cluster-bad": "{word} is not a valid cluster name: use up to 64 letters, digits, dots and hyphens",
}

HA_CF = {
    "unknown-directive": "unknown directive {word}: see docs/reference/ha.cf.md for the list, or comment out the line "
    "with #",
    "unknown-directive-near": "unknown directive {word}; did you mean {near}?",
    "unknown-device-first": "the line starts with interface {word}: put mcast, ucast or bcast before it",
    "no-node": "no nodes are configured: add `node NAME1 NAME2`, using the output of `uname -n` on each",
    "no-medium": "no heartbeat link is configured: add one, such as `mcast eth0 225.0.0.1 694 1 0`",
    "node-twice": "{node} is already listed on line {other}: use the other node's name here",
    "node-alone": "{node} is the only node, but a cluster needs at least two: add a `node` line for the other one",
    "node-many": "{count} nodes exceed the maximum of {most}: remove {node} and any nodes after it",
    "serial-many": "serial link {device} connects only two of the {count} nodes: use mcast or bcast instead",
    "votes-even": "{count} nodes need {majority} votes for quorum, so they tolerate no more failures than {less} "
    "nodes: add a witness",
    "votes-even-witness": "{count} nodes need {majority} votes for quorum, so they tolerate no more failures than "
    "{less} nodes: remove witness {node}, or add a node",
    "node-unnamed": "the hostname is not set ({node}): run hostnamectl set-hostname NAME with this node's name from "
    "ha.cf ({nodes})",
    "device-at": "the @ suffix shown by `ip link` is not part of the interface name: use {device}",
    "node-not-here": "hostname {node} is not among the nodes in ha.cf ({nodes}): list {node} there, or change the "
    "hostname (hostnamectl set-hostname NAME)",
    "ping-is-node": "{word} is a cluster node, but a ping node must be outside the cluster: use the router's address",
    "ping-is-peer": "{word} is a node's address (line {other}), but a ping node must be outside the cluster: use the "
    "router's address",
    "ping-is-own": "ping node {word} is a local address and always replies: use the router's address",
    "ping-name": "ping node {word} is a hostname, and name resolution may fail in an outage: use its IP address",
    "ping-twice": "{word} is already listed on line {other}: remove the duplicate",
    "ping-six": "{word} is an IPv6 address: use ping6 instead of ping",
    "ping6-four": "{word} is an IPv4 address: use ping instead of ping6",
    "ping6-scope": "{word} specifies an interface, which only link-local addresses (fe80::/10) take: use {write}",
    "ping6-no-scope": "{word} is link-local and needs an interface: use {write}",
    "ping-group-short": "ping_group {word} is missing its name or its addresses: use the form `{write}`",
    "ping-group-name": "{word} is not a valid ping group name: use up to {limit} letters, digits, dots and hyphens",
    "ping-group-twice": "{word} is already defined on line {other}: give this group another name",
    "ping-many": "more than {limit} ping nodes: keep only the important ones, such as the router",
    "media-comma": "{option} fields are separated by spaces, not commas: use `{write}`",
    "media-device": "{option} expects an interface first, not the address {word}: use `{write}`",
    "media-short": "{option} is missing {missing}: use the form `{write}`",
    "media-long": "too many fields for {option} (expected {names}): remove {word}",
    "medium-twice": "this heartbeat link duplicates line {other}: use another interface, or remove this line",
    "medium-many": "more than {limit} heartbeat links: two or three independent ones are enough, and one mcast or "
    "bcast link reaches all nodes",
    "mcast-group": "{word} is not a multicast group: use one from 224.0.1.0 to 239.255.255.255, such as 225.0.0.1",
    "mcast-reserved": "{group} is in 224.0.0.0/24, which is reserved for routing and other protocols: use a group "
    "such as 225.0.0.1",
    "ucast-name": "peer {word} is a hostname, and name resolution may fail in an outage: use its IP address",
    "ucast-multicast": "{word} is a multicast group: use `mcast`, or the peer's unicast address",
    "mcast-six": "{word} is an IPv6 group: use mcast6 instead of mcast",
    "mcast6-group": "{word} is not a valid IPv6 multicast group: use one in ff02::/16, ff04::/16, ff05::/16 or "
    "ff08::/16, such as ff05::694",
    "mcast6-scope": "the multicast scope of {word} must be 2, 4, 5 or 8: use a group such as {write}",
    "ucast-six": "{word} is an IPv6 address: use ucast6 instead of ucast",
    "ucast6-scope": "the zone of {word} does not match interface {device}: use {write}",
    "ucast6-four": "{word} is an IPv4 address: use ucast instead of ucast6",
    "ucast6-multicast": "{word} is a multicast group: use `mcast6`, or the peer's unicast address",
    "udp-old": "udp is a deprecated alias for bcast: use `{write}`",
    "ucast-port": "{option} does not take a port: use `{write}`, and add `udpport {word}` above it",
    "udpport-late": "udpport applies only to later lines: move it above {medium} on line {other}",
    "baud-late": "baud applies only to later lines: move it above {medium} on line {other}",
    "serial-slow": "{device} at {baud} baud is too slow for keepalive {keepalive} and deadtime {deadtime} (groups: "
    "{groups}): set keepalive {longer} and deadtime {later}, or baud {faster} above this line",
    "serial-slow-only": "{device} at {baud} baud is too slow for keepalive {keepalive} and deadtime {deadtime} "
    "(groups: {groups}): set keepalive {longer} and deadtime {later}",
    "udpport-mcast": "udpport {port} does not apply to mcast, which uses port {mcast}: set the port on the mcast line",
    "failback-legacy": "auto_failback legacy is obsolete and is treated as on: use on or off",
    "ha-continuation": "ha.cf does not support line continuation: join the lines and remove the backslash",
    "respawn-short": "respawn requires a user and an absolute path: use `respawn USER /path/program`, or remove the "
    "line",
    "respawn-many": "more than {limit} respawn programs: remove some",
    "respawn-no-user": "user {user} does not exist on this node: {program} will start once it does",
    "respawn-no-user-near": "user {user} does not exist on this node; did you mean {near}? Otherwise {program} will "
    "start once the user exists",
    "respawn-no-program": "{program} is missing or not executable on this node: install it, or fix the path",
    "respawn-built-in": "{program} is built in and only needs `ping`, so this line has no effect: remove it",
    "respawn-dopd": "dopd is not started and has no replacement, so stale DRBD data could be promoted: follow the "
    "DRBD section of docs/guide/setups.md, then remove this line",
    "respawn-unneeded": "{program} is an obsolete heartbeat helper and is not started: remove this line (see "
    "docs/reference/ha.cf.md for its replacement)",
    "refused-media": "{option} is not supported: use mcast or ucast",
    "refused-hbaping": "hbaping (Fibre Channel) is not supported: use `ping` with the router's address",
    "refused-stonith": "{option} is not supported: remove it, and configure a fence agent under `fencing` in "
    "hbcore.yaml",
    "refused-stonith-agent": "fence agent {agent} replaces {type}: configure it under `fencing` in hbcore.yaml, and "
    "remove {option}",
    "refused-stonith-person": "{type} is replaced by manual confirmation with `hbctl fence NODE --confirm-off`: "
    "remove {option}",
    "refused-stonith-unsafe": "{type} cannot fence an unresponsive node, which risks data loss: configure a real "
    "fence device under `fencing` in hbcore.yaml, and remove {option}",
    "refused-failfast": "failfast is not supported, because one failed program would reboot the node and disrupt all "
    "its groups: run the program as a system service, and remove this line",
    "refused-nice-failback": "nice_failback is obsolete: use auto_failback on or auto_failback off",
    "refused-quorum-server": "quorum servers are not supported: remove the line",
    "refused-site": "{option} is not an ha.cf directive: remove the line",
    "refused-autojoin": "autojoin {word} is not supported, because it would let unlisted hosts join: use autojoin none",
    "refused-crm": "{option} {word} would hand all resources to Pacemaker, which this version does not run: use "
    "{option} no, and define each group in haresources as NODE ADDRESS SERVICE",
}

IGNORED_OPTIONS = {
    "idle-apiauth": "apiauth has no effect: root and members of haclient can use the control socket",
    "idle-apphbd": "use_apphbd has no effect: hbcored monitors its own processes",
    "idle-badpack": "log_badpack has no effect: invalid packets are counted (see `hbctl status --json`)",
    "idle-baud": "baud has no effect: no serial link is configured",
    "idle-compression": "{option} has no effect: a heartbeat fits in one packet without compression",
    "idle-coredumps": "{option} has no effect: core dumps follow the system settings",
    "idle-crm": "{option} has no effect: it is a Pacemaker option, and groups are defined in haresources",
    "idle-debug": "debug has no effect: events are always recorded (see `hbctl events`)",
    "idle-env": "env has no effect: scripts receive only heartbeat's standard variables. Set others in the script",
    "idle-generation": "hbgenmethod has no effect: the generation number is stored in a file",
    "idle-hopfudge": "hopfudge has no effect: heartbeats are not forwarded over serial links",
    "idle-logd": "{option} has no effect: hbcored writes its log directly",
    "idle-memreserve": "memreserve has no effect: hbcored locks its memory if permitted",
    "idle-msgfmt": "msgfmt has no effect: there is only one message format",
    "idle-poll": "normalpoll has no effect: it is obsolete",
    "idle-realtime": "{option} has no effect: hbcored uses real-time scheduling if permitted, and reports when it is "
    "not",
    "idle-rexmit": "max_rexmit_delay has no effect: heartbeats carry the full state and are never retransmitted",
    "idle-syslogmsgfmt": "syslogmsgfmt has no effect: the log format is fixed",
    "idle-uuid": "uuidfrom has no effect: nodes are identified by name",
}

TIMING = {
    "keepalive-short": "keepalive {keepalive} is too short: use {least} or more",
    "keepalive-long": "keepalive {keepalive} is too long: use {most} or less",
    "deadtime-long": "deadtime {deadtime} is too long: use {most} or less",
    "deadtime-twice-keepalive": "deadtime {deadtime} must be more than twice keepalive {keepalive}: use deadtime "
    "{longer} or more, or keepalive {shorter} or less",
    "deadtime-twice-keepalive-only": "deadtime {deadtime} must be more than twice keepalive {keepalive}: use deadtime "
    "{longer} or more",
    "deadtime-lease": "deadtime {deadtime} is too short for keepalive {keepalive}, so two nodes could hold a virtual "
    "IP at once: use deadtime {longer} or more, or keepalive {shorter} or less",
    "deadtime-lease-only": "deadtime {deadtime} is too short for keepalive {keepalive}, so two nodes could hold a "
    "virtual IP at once: use deadtime {longer} or more",
    "deadtime-lease-fast": "deadtime {deadtime} with keepalive {keepalive} is unsafe without real-time scheduling: "
    "use deadtime {longer} or more, or remove the timers and set `profile: fast` in hbcore.yaml",
    "deadtime-slow": "failover starts {deadtime} after the last heartbeat. Remove keepalive, warntime and deadtime to "
    "use the default of {ours}",
    "timing-twice": "{option} is already set in {place}: remove one of the two",
    "profile-other": "profile {profile} (keepalive {keepalive}, deadtime {deadtime}) conflicts with {theirs}: remove "
    "either the timers or the profile",
    "initdead-short": "initdead {initdead} is shorter than deadtime {deadtime}: use at least initdead {deadtime}, "
    "preferably twice that",
    "unfenced-delay": "{group} has no fencing, so failover from an unreachable node waits {delay}. This is safe only "
    "if the group stops within {allowance} (`stop_allowance` under `timing` in hbcore.yaml)",
    "grace-range": "grace {grace} is out of range: use a value from {least} (deadtime) to {most}",
    "deadping-short": "deadping {deadping} must be more than twice keepalive: use {least} or more",
    "warntime-late": "warntime {warntime} is not shorter than deadtime, so it would never warn: use warntime {write}",
    "warntime-early": "warntime {warntime} is not longer than keepalive, so it would always warn: use warntime {write}",
    "chosen": "using defaults from profile {profile} (heartbeat's defaults in parentheses): {listed}",
}

AUTHKEYS = {
    "auth-missing": "no signing key is selected: add `auth {id}` as the first line",
    "auth-no-number": "auth requires a key number, such as `auth 1`",
    "auth-number": "auth requires a key number from 0 to {limit}, such as `auth 1`",
    "auth-two-words": "auth takes only a key number: put the key on a line of its own, such as `1 sha256 KEY`",
    "auth-twice": "auth is already set on line {other}: keep only the line that selects the signing key",
    "auth-late": "auth {id} must come before its key (line {key}): move it to the top",
    "auth-no-key": "key {id} is not defined (defined keys: {listed}): add `{id} sha256 KEY`, or select an existing key",
    "auth-spelling": "malformed auth line: use `auth {id}`",
    "authkeys-line": "invalid line (not shown, as it may contain a key): expected `auth NUMBER` or `NUMBER METHOD KEY`",
    "key-id": "the key number must be in the range 0 to {limit}",
    "key-twice": "key {id} is already defined on line {other}: use another number",
    "key-no-id": "the key number is missing: use the form `1 {method} KEY`",
    "key-no-method": "key {id} has no method: use `{id} sha256 KEY`",
    "key-method": "key {id} has an unknown method (not shown, as it may be the key): use one of {methods}",
    "key-method-near": "key {id} has an unknown method; did you mean {near}? Valid methods: {methods}",
    "key-missing": "key {id} is empty, but {method} requires a key: generate one with `openssl rand -hex 16`",
    "key-comment": "the text starting with # would be read as key {id}, not as a comment: insert the key after "
    "{method}",
    "key-two-words": "key {id} contains a space, and everything after it would be ignored: the key must be one word",
    "key-quotes": "quotes are not supported and would become part of key {id}: remove them",
    "key-long": "key {id} is longer than {limit} characters: use 32 hexadecimal digits from `openssl rand -hex 16`",
    "crc-with-key": "crc uses no key, so key {id} would give no protection: replace crc with sha256",
    "key-crc": "key {id} uses crc, which anyone can forge, and every listed key is accepted: use sha256 with a key",
    "key-weak": "key {id} ({method}) has {bits} bits; below {strong}, heartbeats could be forged: run `hbctl key "
    "renew` to install a strong key on all nodes",
}

HARESOURCES = {
    "no-group": "no groups are defined, so the cluster runs nothing: add a line `NODE ADDRESS SERVICE`",
    "group-no-node": "the line starts with resource {word}: put the preferred node before it",
    "group-continued": "{word} is not a node: to continue the previous group, end line {above} with a backslash",
    "group-witness": "{node} is a witness and cannot run groups: start the line with one of {nodes}",
    "group-node": "node {node} is not in ha.cf: use one of {nodes}",
    "group-node-near": "node {node} is not in ha.cf; did you mean {near}?",
    "group-empty": "a group needs at least one resource: use `{node} ADDRESS SERVICE`",
    "group-empty-continued": "{node} is alone on its line: end line {above} with a backslash if it belongs to that "
    "group, or use `{node} ADDRESS SERVICE`",
    "group-twice": "the group on line {other} also starts with {key}, and a group is named after its first resource: "
    "merge the two, or start with another resource",
    "group-digest": "groups {other} and {group} have the same name hash in heartbeats: start one of them with another "
    "resource",
    "group-many-nodes": "{groups} groups exceed the maximum of {limit} for {count} nodes: merge related groups in "
    "haresources",
    "group-many": "more than {limit} groups: merge related groups into one line",
    "group-left-out": "group {group} is running on this node but is no longer configured, so `hbctl restart` would "
    "fail: run `hbctl group stop {group}` first",
    "group-renamed": "group {group} is running on this node, but its new first resource renames it to {now}, so "
    "`hbctl restart` would fail: put {group} first again, or run `hbctl group stop {group}` first",
    "group-weight": "group {group} is {exclusivity}: {why}",
    "group-weight-unknown": "group {group} is {exclusivity}: {why}. If it is safe, run `hbctl group edit {group} "
    "--no-exclusive`",
    "weight-known-light": "safe to run on two nodes briefly",
    "weight-unknown-agent": "{of} may be unsafe to run on two nodes, even briefly",
    "weight-tagged": "set in {of}",
    "resource-many": "more than {limit} resources across all groups",
    "resource-twice": "{word} appears twice in this group: remove one",
    "resource-is-node": "{word} is a node, not a resource: start a new line with it",
    "resource-comma": "resources are separated by spaces, not commas: use `{write}`",
    "resource-long": "a resource is longer than {limit} characters, including its arguments: shorten it",
    "lone-backslash": "a backslash in the middle of a line has no effect: make it the last character, or remove it",
    "continuation-open": "the line ends with a backslash, but no continuation follows: remove the backslash",
    "continuation-glued": "the words before and after the line break may be joined into one: put a space before the "
    "backslash",
    "continuation-then-blank": "a space after the backslash prevents line continuation: remove the space",
    "continuation-then-comment": "a comment after the backslash prevents line continuation: move it to a line of its "
    "own above the group",
    "continuation-comment": "heartbeat would read a comment on a continued line as resources: move it to a line of "
    "its own",
    "continuation-comment-line": "a comment line interrupts the group that is continued from line {start}: move the "
    "comment above the group",
    "args-empty": "{word} has an empty argument: use exactly one :: between arguments, and none at the end. If it "
    "continues on the next line, join the lines",
    "single-colon": "arguments are separated by two colons: use {write}",
    "class-foreign": "{word} uses the unsupported resource class {cls}: use {write}",
    "class-spelling": "invalid resource class syntax in {word}: use {write}",
    "unit-args": "{word} passes arguments, but a systemd unit takes none: use {write}",
    "unit-bad": "{word} is not a valid systemd unit name: use the name shown by `systemctl`",
    "ocf-bad": "{word} is not a valid OCF agent name (ocf:PROVIDER:TYPE): use {write}",
    "ocf-address": "{word} would add an unguarded virtual IP: specify the address directly, such as "
    "192.168.1.100/24/eth0",
    "ocf-wrapper": "{word} uses heartbeat's OCF wrapper: move the parameters from conf/OCF/{agent}/{instance} to this "
    "line, as ocf:heartbeat:{agent}::NAME=VALUE",
    "ocf-param": "OCF parameter {word} has no name: use NAME=VALUE, such as directory=/srv",
    "ocf-param-near": "{resource} has no parameter {name} and would use a default instead; did you mean {near}?",
    "ocf-param-unknown": "{resource} does not declare parameter {name} and may use a default instead (known "
    "parameters: {known})",
    "ocf-param-missing": "{resource} requires parameter {name}: add {name}=VALUE",
    "kind-path": "{word} is a path, but scripts are looked up by name: use the name of a script in resource.d or "
    "/etc/init.d",
    "kind-bad": "{word} is not a valid script name: use the name of a script in resource.d or /etc/init.d",
    "ip-no-args": "{kind} has no address: use the form {write}",
    "ip-family": "{word} uses the wrong agent for its address family: use {write}",
    "kind-spelling": "{word} is misspelled: use {write}",
    "ip-colons": "address fields are separated by / rather than ::, so use {write} instead of {word}",
    "ip-prefix": "{word} is not a valid netmask: use a prefix length from 1 to 32, such as 24",
    "ip-dotted-mask": "the netmask must be a prefix length, not {word}: use {write}",
    "ip-no-mask": "expected a netmask after the address, not {word}: use {write}",
    "ip-empty-field": "{spec} has an empty field: use ADDRESS/MASK/DEVICE/BROADCAST; only trailing fields can be "
    "omitted",
    "ip-fields": "{spec} has extra or misplaced fields: use ADDRESS/MASK/DEVICE/BROADCAST",
    "ip-is-broadcast": "{ip} is the broadcast address of subnet {net}: use a host address",
    "ip-is-network": "{ip} is the network address of subnet {net}: use a host address",
    "ip-broadcast-other": "{word} is not the broadcast address of {net}: use {write}, or omit it",
    "vip-twice": "{ip} is already used on line {other}, and a virtual IP can appear only once: remove one",
    "disk-twice": "{device} is already mounted by the group on line {other}. The two groups could mount it on "
    "different nodes and corrupt it: merge them, or use another device",
    "vip-is-ping": "{ip} is a ping node (ha.cf line {other}) and cannot be a virtual IP: use another address",
    "vip-is-link": "{ip} is a node's heartbeat address (ha.cf line {other}) and cannot be a virtual IP: use another "
    "address",
    "vip-is-own": "{ip} is this node's static address on {device} and its only one in {subnet}, so a failover would "
    "disconnect the node: use another address",
    "script-shared": "{word} is in both group {other} and group {group}: if they run on the same node, stopping "
    "either group stops it for both",
}

YAML = {
    "yaml-syntax": "invalid YAML ({why}): see docs/reference/hbcore.yaml.md for examples",
    "yaml-character": "character {number} is not allowed in YAML: remove it",
    "yaml-too-clever": "anchors, aliases and deep nesting are not supported: specify the value directly",
    "yaml-no-schema": "the schema version is missing: add `schema: {schema}` as the first line",
    "yaml-schema": "unsupported schema version: use `schema: {schema}`, or upgrade hbtui",
    "yaml-not-mapping": "{what} must be a mapping of `key: value` entries: see docs/reference/hbcore.yaml.md",
    "yaml-key-not-word": "{what} has a key that is not a plain string",
    "yaml-key-twice": "{key} appears twice in {what}: remove one",
    "yaml-key-later": "{key} in {what} is not supported in this version: remove it",
    "yaml-key-unknown": "unknown key {key} in {what}; did you mean {near}?",
    "yaml-key-renamed": "{key} has been replaced by {new}: use `{new}: {value}`",
    "yaml-not-boolean": "{key} must be true or false",
    "yaml-choice": "{key} cannot be {word}; did you mean {near}? Valid values: {allowed}",
    "yaml-names": "{key} takes a list of nodes: use `{write}`",
    "witness-many": "too many witnesses: at least two nodes must be able to run groups (remaining: {left})",
    "fencing-agent": "{node} needs a valid fence agent (found: {agent}), such as {{agent: fence_ipmilan, ip: "
    "10.0.0.11}}",
    "fencing-secret": "{option} would be world-readable here: put it in a file with mode 600, and set {option}_file: "
    "/etc/ha.d/NAME",
    "related-word": "`{kind}` takes the name of another group, or a list of names",
    "related-group": "`{kind}` refers to unknown group {word}; did you mean {near}?",
    "related-itself": "`{kind}` of {group} refers to the group itself",
    "related-circle": "circular dependency between {group} and {other}: remove this `{kind}`",
    "related-both": "{group} cannot run both together with and apart from {other}: remove `together` or `apart`",
    "fencing-disks": "{agent} requires `devices`: a comma-separated list of shared disks, named as on every node "
    "(/dev/disk/by-id/wwn-...)",
    "fencing-key": "the `key` of {node} must be a lowercase hexadecimal number without 0x, not {key}. For "
    "fence_mpath, use the node's reservation_key from /etc/multipath.conf",
    "fencing-key-twice": "{node} and {other} have the same reservation key {key}, so fencing one would lock out both",
    "fencing-locks-twice": "{node} can have only one storage fence device: list all its disks there, separated by "
    "commas",
    "fencing-value": "{option} requires a single-line value",
    "alerts-to": "`to` takes one or more alert URLs, such as "
    "mailto://relay.example.com/ops@example.com?from=cluster@example.com, or the absolute path of a file with URLs",
    "alerts-secret": "the password would be world-readable here: put this URL in a file with mode 600, and list that "
    "file's path instead",
    "alerts-many": "too many alert recipients (maximum: {most})",
    "fencing-path": "{option} must be an absolute file path, not {path}",
    "fencing-many": "too many fence devices (maximum: {most})",
    "fencing-missing": "{agent} is not installed, so {node} cannot be fenced: apt install fence-agents",
    "fencing-file": "cannot use secret file {path} for the fence device of {node}: {why}",
    "majority-of-two": "groups run only while both {nodes} are up. `hbctl node` sets this temporarily while changing "
    "the node list; remove it if no change is in progress",
    "prefer-witness": "{node} is a witness and cannot run groups: remove it from this list",
    "prefer-home": "{node} is the preferred node in haresources and always comes first: list it first, or omit it",
    "care-resource": "group {group} has no resource {resource}; did you mean {near}?",
    "unit-patience": "systemd allows {unit} {seconds} s to start, but hbcored times out after {ours} s: run `hbctl "
    "group edit {group} --policy {resource}:start={seconds}`",
    "care-address": "{resource} is a virtual IP and needs no policy, as the kernel reports changes immediately: "
    "remove the line",
    "care-monitor-often": "{resource} cannot be monitored more than once per second: use `monitor: 1` or more, or "
    "`never`",
    "yaml-title": "{title} is not a valid group name: use a letter followed by up to 31 letters, digits, `-`, `_` or "
    "`.`",
    "yaml-title-twice": "groups {other} and {group} are both named {title}: rename one",
    "yaml-group": "group {group} is not in haresources",
    "yaml-group-near": "group {group} is not in haresources; did you mean {near}?",
    "guard-heavy": "group {group} is exclusive, and the kernel guard covers only non-exclusive groups: use `guard: "
    "auto`",
    "guard-no-address": "group {group} has no virtual IP to guard: use `guard: auto`",
    "guard-nothing": "no non-exclusive group has a virtual IP, so there is nothing to guard: use `guard: auto`",
}

HOST_CHECKS = {
    "script-missing": "script {kind} not found in {dir} or /etc/init.d: install one that supports start, stop and "
    "status",
    "script-missing-near": "script {kind} not found in {dir} or /etc/init.d; did you mean {near}?",
    "script-missing-unit": "script {kind} not found in {dir} or /etc/init.d, but systemd has {unit}: use "
    "systemd:{unit}",
    "script-missing-near-unit": "script {kind} not found in {dir} or /etc/init.d; did you mean {near} or "
    "systemd:{unit}?",
    "agent-missing": "OCF agent {kind} not found ({path}): install the Debian package resource-agents, or put the "
    "agent at that path",
    "agent-missing-near": "OCF agent {kind} not found ({path}); did you mean ocf:{near}?",
    "unit-missing": "systemd unit {kind} not found: install its package, or use a name shown by `systemctl`",
    "unit-missing-near": "systemd unit {kind} not found; did you mean {near}?",
    "script-line-ends": "{path} has Windows line endings, so its interpreter cannot be found: sed -i 's/\\r$//' {path}",
    "script-no-interpreter": "{path} starts with `#!{near}`, but that interpreter does not exist: fix its first line",
    "script-not-executable": "script {path} is not executable: chmod 755 {path}",
    "script-is-directory": "{path} is a directory: replace it with the script {kind}",
    "script-broken-link": "{path} is a broken symbolic link: point it to the script {kind}",
    "script-not-regular": "{path} is not a regular file: replace it with the script {kind}",
    "fast-needs-realtime": "profile fast requires real-time scheduling, which this system denies: start hbcored as "
    "root or with CAP_SYS_NICE (a cgroup also needs a real-time budget), or use `profile: standard`",
    "guard-impossible": "the kernel guard is required for {groups} (guard: required), but nftables failed with "
    "{error}: modprobe nf_tables and run as root, or use `guard: auto`",
    "guard-off": "group {group} has no kernel guard: if hbcored hangs completely, its virtual IP stays active on that "
    "node (H6)",
    "no-control": "no ping node is configured, so a node cannot tell whether it is isolated or its peer is down: add "
    "`ping ADDRESS` with the router's address (H3)",
    "one-link": "heartbeats use only {device}, so a cable failure looks like a node failure: add a link on another "
    "interface, or a serial link",
    "one-link-of-many": "heartbeats use only {device}, so a cable failure looks like a node failure: add a link on "
    "another interface",
    "ucast-missing": "no ucast line for {nodes}: add `{option} {device} ADDRESS` for each missing node",
    "ucast-few": Plural(
        "{lines} ucast line does not cover all {count} nodes: add one per node on each interface",
        "{lines} ucast lines do not cover all {count} nodes: add one per node on each interface",
        by="lines",
    ),
    "ucast-no-subnet": "{target} is not reachable through {device}: use the interface that is on its subnet",
    "node-elsewhere": "this host ({node}) is not a cluster node, so network checks were skipped: specify a node with "
    "--node",
    "mount-kind-near": "unknown file system type {kind}; did you mean {near}?",
    "mount-kind": "this node does not support file system type {kind}: install support for it, or use ext4, xfs or nfs",
    "agent-complains": "the agent for {resource} failed validation on this node: {said}",
    "disk-missing": "{device} is not present on this node, so {group} cannot start on it",
    "disk-at-boot": "{file} mounts {device} at boot, so two nodes could write to it: add `noauto` to its options",
    "mount-twice": "{group} and {other} both use mount point {folder}: on the same node, one mount hides the other",
    "serial-not-there": "{device} is not present on this node, so this heartbeat link is down until it appears: check "
    "`dmesg`",
    "serial-no-line": "{device} is not a serial port: use one such as /dev/ttyS0 or /dev/ttyUSB0",
    "serial-no-right": "this user has no read/write access to {device}: run hbcored as root or as a member of dialout",
    "device-missing": "interface {device} not found on this node (available: {devices}): hbcored starts without it "
    "and uses it once it appears",
    "device-missing-near": "interface {device} not found on this node (available: {devices}); did you mean {near}? "
    "Otherwise hbcored starts without it and uses it once it appears",
    "vip-device-missing": "interface {device} for {ip} not found on this node (available: {devices}): hbcored waits "
    "for it before starting {ip}",
    "vip-device-missing-near": "interface {device} for {ip} not found on this node (available: {devices}); did you "
    "mean {near}? Otherwise hbcored waits for it before starting {ip}",
    "vip-wide": "{ip} has prefix /{mask}, but {device} is in {subnet}, so traffic to the rest of the /{mask} would "
    "bypass the router: use /{right}",
    "device-port": "{device} is a member port of {whole}, so neither heartbeats nor clients reach it: use {whole}",
    "device-altname": "{device} is an alternative name for {real}: use {real}",
    "secret-readable": "{resource} has a password parameter, and {path} is world-readable: chmod 640 {path}",
    "script-open": "{path} runs as root and is world-writable: chmod o-w {path}",
    "log-no-folder": "cannot write {path} because directory {folder} does not exist: mkdir -p {folder}",
    "vip-no-subnet": "no subnet on this node contains {ip}, so hbcored waits for one before starting {ip}; or specify "
    "ADDRESS/MASK/DEVICE",
    "ipv6-off": "IPv6 is disabled on {device}, so {ip} cannot be added: sysctl -w "
    "net.ipv6.conf.{device}.disable_ipv6=0",
    "vip-on-lo": "this node has {ip} on lo and answers ARP for it even while another node runs the group: run `hbctl "
    "lvs real-server {ip}`",
    "arp-ignore": "{device} has arp_ignore {value} and does not answer ARP for {ip}, so other nodes would consider "
    "the address free: sysctl -w net.ipv4.conf.{device}.arp_ignore=0 (also for conf.all)",
    "arp-proxy": "{device} has proxy_arp_pvlan 1, so this node answers ARP for {ip} even while another node holds it, "
    "which may misdirect clients: sysctl -w net.ipv4.conf.{device}.proxy_arp_pvlan=0 (also for conf.all)",
}

LDIRECTORD = {
    "lvs-unknown": "unknown ldirectord.cf option {word}: remove the line, or comment it out with #",
    "lvs-unknown-near": "unknown ldirectord.cf option {word}; did you mean {near}?",
    "lvs-above": "{word} is only valid inside a virtual service: add `virtual=ADDRESS:PORT` above it",
    "lvs-inside": "{word} is a global option: move it above the first `virtual=`",
    "lvs-host": "{word} is not a valid address or hostname: use the form 192.168.1.2:80",
    "lvs-brackets": "IPv6 address {word} must be in brackets: use the form [2001:db8::5]:80",
    "lvs-no-port": "{word} has no port: use {word}:80, or just a firewall mark number",
    "lvs-forward-missing": "the forwarding method is missing: use `real={write}` (or masq or ipip)",
    "lvs-forward": "unknown forwarding method {word}: use `{write}` (or masq or ipip)",
    "lvs-pair": 'a request must be paired with its expected response: use `"{word}", "RESPONSE"`',
    "lvs-rest": 'unexpected {word}: only a weight, "REQUEST", "RESPONSE", l:NUMBER and u:NUMBER can follow',
    "lvs-range": "{word} is not a valid IPv4 address range: use the form 192.168.1.2->192.168.1.9:80",
    "lvs-range-size": "range {word} is empty or has more than {limit} servers: put the lower address first, or narrow "
    "it",
    "lvs-real-twice": "real server {host} is already defined for this service on line {other}, which takes "
    "precedence: remove this one",
    "lvs-virtual-twice": "this virtual service is already defined on line {other}: list its real servers there",
    "lvs-nothing": "no virtual service is defined: add `virtual=ADDRESS:PORT`, followed by its real servers",
    "lvs-no-real": "this service has no real servers: add `real=ADDRESS:PORT gate` below it",
    "lvs-no-module": "kernel {release} has no ip_vs module, so this node cannot balance load: install the kernel "
    "modules or, in a container, load ip_vs on the host",
    "lvs-only-connect": "no protocol is known for this port, so a server is considered healthy if it accepts a "
    "connection: set one, such as `service=http`",
    "lvs-only-ping": "no port to check is configured, so a server is considered healthy if it answers a ping: set "
    "one, such as `checkport=80`",
    "lvs-pattern": "{word} is not a valid regular expression: {why}",
    "lvs-needs-login": "the {service} check requires credentials: add `login=NAME` and `passwd=PASSWORD`",
    "lvs-needs-request": 'the {service} check requires a request: add `request="{example}"`',
    "lvs-strange-oracle": "Oracle servers need an external check: use `checktype=external` and "
    "`checkcommand=PROGRAM`, a script that exits with 0 if sqlplus can log in at $3:$4",
    "lvs-strange-radius": "RADIUS servers need an external check: use `checktype=external` and "
    "`checkcommand=PROGRAM`, a script that exits with 0 if `radclient -S SECRETFILE $3:$4 auth` succeeds",
    "ipvsadm-nothing": "no virtual service is defined: use the output of `ipvsadm-save -n`",
    "ipvsadm-no-service": "service {word} is not defined on an earlier line: add `-A -t {word}` above this one",
    "lvs-port": "unknown port name {word}: use the port number",
    "lvs-shared": "{file} is also used by the load balancer of group {other}, but the groups may run on different "
    "nodes: merge them, or give this group its own file",
    "lvs-swap": "{word} has no effect: the load balancer synchronizes connections automatically",
    "lvs-no-address": "{ip} is not in group {group}, so this service is unreachable: add the address to the group",
    "lvs-all-ports": "port 0 (all ports) requires persistence: add `persistent=600`",
    "lvs-other-port": "packets reach this server on port {service}, not {port}: only `masq` rewrites the port",
    "lvs-quotes": "unterminated quote",
    "lvs-netmask": "{word} is not a valid netmask: use the form 255.255.255.0, or a prefix length such as 64 for IPv6",
    "lvs-needs-command": "no check command is configured: add `checkcommand=PROGRAM`, which must exit with 0 if the "
    "server is healthy",
    "lvs-idle-cleanstop": "cleanstop has no effect: virtual services are always removed when the group stops",
    "lvs-idle-secret": "secret has no effect: it applies only to RADIUS servers, which need an external check",
    "ipvsadm-option": "{word} is not a valid option in a saved table: see OPTIONS in ipvsadm(8)",
    "ipvsadm-value": "{word} requires a value",
    "ipvsadm-command": "each line must add a service or a server: use `-A -t ADDRESS:PORT -s rr` or `-a -t "
    "ADDRESS:PORT -r SERVER:PORT -g`",
    "lvs-idle-fork": "fork has no effect: servers are always checked in parallel",
    "lvs-idle-supervised": "supervised has no effect: hbcored starts and supervises the health checks",
    "lvs-idle-load": "load has no effect, as in ldirectord",
    "lvs-idle-logfile": "logfile has no effect: health checks are logged in hbcored's log",
    "lvs-idle-autoreload": "autoreload has no effect: the file is always reloaded when it changes",
    "lvs-idle-callback": "callback has no effect: use `hbctl config copy` to copy the file to the other nodes",
    "lvs-idle-readd": "readdquiescent has no effect: with quiescent=yes, a failed server always stays in the table",
    "lvs-idle-monitorfile": "monitorfile has no effect: `hbctl lvs status` shows each server's last check result",
    "lvs-idle-mail": "ldirectord's email options have no effect: configure `alerts` in hbcore.yaml, or see `hbctl "
    "events`",
    "lvs-idle-execute": "execute has no effect: add ldirectord::FILE to haresources for each file",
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
    **HOST_CHECKS,
    **LDIRECTORD,
}
