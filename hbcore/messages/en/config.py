"""Messages about problems in the configuration. Each names the problem and the likely correction in one sentence.

The codes come from `hbcore.config` and `hbcore.admin.check`. The file name and line number are printed before the text.
"""

from hbcore.messages.plural import Plural

SYNTAX = {
    "byte-order-mark": "the file begins with a byte order mark: save it as UTF-8 without BOM",
    "utf16": "the file is saved as UTF-16: save it as UTF-8",
    "not-utf8": "the line has bytes that are not UTF-8: save the file as UTF-8, or write the line in plain ASCII",
    "not-utf8-here": "the bytes in column {column} are not UTF-8: save the file as UTF-8, or write the line in plain "
    "ASCII",
    "not-utf8-comment": "the comment has bytes that are not UTF-8. It is skipped; save the file as UTF-8",
    "comment-cuts": "# begins a comment wherever it stands, so {word} would lose its end: write a blank before #; no "
    "value can contain one",
    "config-line-too-long": "the line is longer than {limit} bytes: write a shorter one",
    "more-problems": Plural(
        "{count} more problem in this file is not listed: correct those above first",
        "{count} more problems in this file are not listed: correct those above first",
    ),
    "escaped-comment": "the backslash in column {column} comes from Markdown, and a comment begins with # alone: "
    "write {write}",
    "escaped-character": "the backslash in column {column} comes from Markdown, and {char} needs none: write {write}",
    "doubled-backslash": "the backslash in column {column} is doubled, but a line is continued by a single one: "
    "write {write}",
    "html-entity": "{char} in column {column} comes from HTML: write {write}",
    "comment-mark": "{mark} in column {column} does not begin a comment here, but # does: write {write}",
    "odd-blank": "the blank in column {column} is not a plain one ({name}, {number}), as happens in pasted text: "
    "write {write}",
    "odd-character": "{char} in column {column} ({name}, {number}) comes from pasted text: write {write}",
    "lookalike": "{char} in column {column} looks like {latin} but is another letter ({name}, {number}): write {write}",
    "invisible-character": "there is an invisible {name} ({number}) in column {column}: write {write}",
    "odd-character-secret": "column {column} has a character that is not plain ASCII (not shown, since it may be "
    "part of a key): type the line again",
    "quotes": "quotes are not understood here and would become part of the value {word}: write {write}",
}

FILES = {
    "directory-missing": "there is no such directory: name the one that has ha.cf, authkeys and haresources",
    "file-missing": "there is no such file in {dir}, and hbcored needs it: copy it from the other node, or write it",
    "file-missing-near": "there is no such file in {dir}, but there is {near}: rename it",
    "file-broken-link": "it is a link to {target}, which does not exist: correct the link",
    "file-unreadable": "it cannot be read ({why}): try as root, as whom hbcored runs",
    "file-not-regular": "it is not a regular file: put a plain text file there",
    "file-too-large": "it is larger than {limit} bytes, which no configuration needs: look at what was written there",
    "file-writable": "everybody may write this file, and so run programs as root: chmod o-w {path}",
    "authkeys-mode": "its mode is {mode}, so others could read the keys: chmod 600 {path}",
    "authkeys-owner": "it belongs to user id {uid}, who could change the keys: chown root {path}",
    "nodeinfo": "heartbeat took this node's name from this file, but hbcored takes what `uname -n` prints: rename "
    "the machine, or start hbcored with --node",
    "cluster-yaml-both": "it stands beside {others}, and only one of the two formats can be in force: remove one of "
    "them",
    "cluster-yaml-later": "this version does not read it yet: write ha.cf, authkeys and haresources",
}

VALUES = {
    "no-value": "{option} has no value: write for example `{example}`",
    "equals-sign": "{option} and its value are separated by a blank: write `{write}`",
    "too-many-values": "{option} takes one value, but the line has {first} and {second}: write the one that you mean",
    "repeated": "{option} was already set in line {other}, and this later line counts: remove one of them",
    "not-one-of": "{option} cannot be {word}: write one of {allowed}",
    "switch-bad": "{option} cannot be {word}: write on or off",
    "number-bad": "{word} is not a whole number for {option}: write one from {low} to {high}",
    "number-range": "{option} cannot take {word}: write a number from {low} to {high}",
    "number-trailing": "{option} takes a plain whole number, and {char} in column {column} does not belong to one: "
    "write `{line}`",
    "path-bad": "{option} needs the whole path of a file, beginning with /: {word} is not one",
    "time-bad": "{word} is not a time: write seconds, such as 2 or 0.5, or milliseconds, such as 500ms",
    "time-unit": "{option} has no unit {unit}: write {write} for {word}",
    "time-unit-whole": "{option} has no unit {unit}: write {write} (seconds) or {ms}",
    "time-unit-unknown": "{option} has no unit {unit}, as in {word}: write {number} for seconds, or {number}ms",
    "time-split": "a unit follows its number without a blank: for {word} write {option} {write}",
    "time-comma": "a comma separates values, so {word} would be two times: write {option} {write}",
    "time-too-long": "{option} {word} is more than a day: write a shorter time",
    "time-zero": "{option} cannot be 0: write for example `{example}`",
    "ipv4-bad": "{word} is not an IPv4 address: write four numbers with dots, such as 192.168.1.2",
    "ipv4-parts": Plural(
        "{word} has {count} number, but an IPv4 address has four: write all four",
        "{word} has {count} numbers, but an IPv4 address has four: write all four",
    ),
    "ipv4-octet": "{word} is not an address, since {part} is more than 255: write numbers from 0 to 255",
    "ipv4-zero": "{part} in {word} begins with 0, so some tools would read it as octal: write {write}",
    "ipv4-multicast": "{word} is a multicast address, which no machine has: write the address of one machine",
    "ipv4-nobody": "{word} cannot be the address of a machine on a network: write one that others can reach",
    "ipv6-not-yet": "{word} is IPv6, which is spoken here from a later version on: write an IPv4 address",
    "ipv6-bad": "{word} is not an IPv6 address: write eight groups of hexadecimal digits, such as "
    "2001:db8:0:0:0:0:0:5, or 2001:db8::5 for short",
    "ipv6-gaps": "{word} has `::` more than once, and an address can have it only once. Length and device follow "
    "after /, as in 2001:db8::5/64/eth0",
    "ipv6-brackets": "{word} is in brackets, as in a URL: write {write}",
    "ipv6-zone": "the device follows after the length, not after %: write {write} for {word}",
    "ipv6-mapped": "{word} is an IPv4 address written as IPv6, which no network device has: write {write}",
    "ipv6-reserved": "{word} is in a range that no network uses: write one from 2000::/3, or from fd00::/8 for a "
    "network of your own",
    "ipv6-link-local": "{word} can exist on every network, so it needs its device: write {write}",
    "ipv6-prefix": "{word} is not the length of a prefix: write its number of bits, 1 to 128, such as 64",
    "ipv6-empty-field": "{spec} has an empty part: write ADDRESS/LENGTH/DEVICE, and leave parts out only at the end",
    "ipv6-fields": "{spec} has one part too many, since IPv6 has no broadcast address: write {write}",
    "device-alias": "{word} is a label, not a device: write {device}. The label is chosen when the address is added",
    "device-bad": "{word} is not the name of a network device: write one as `ip link` shows it, of at most {limit} "
    "characters",
    "node-bad": "{word} is not the name of a node: write what `uname -n` prints there, at most {limit} characters",
    "node-is-address": "{word} is an address, but a node is named by what `uname -n` prints there: write that",
    "facility-bad": "there is no log facility {word}: write {near} (in lower case)",
    "cluster-bad": "{word} cannot be the name of a cluster: use letters, digits, dots and dashes, at most 64",
}

HA_CF = {
    "unknown-directive": "ha.cf has no directive {word}: docs/reference/ha.cf.md lists them all. To keep the line as a "
    "comment, begin it with #",
    "unknown-directive-near": "ha.cf has no directive {word}; did you mean {near}?",
    "unknown-device-first": "the line begins with the device {word}: write mcast, ucast or bcast before it",
    "no-node": "no node is named: write `node NAME1 NAME2`, with what `uname -n` prints on each",
    "no-medium": "no network for heartbeats is named: write for example `mcast eth0 225.0.0.1 694 1 0`",
    "node-twice": "{node} was already named in line {other}: write the other node's name here",
    "node-alone": "{node} is the only node, but a cluster has at least two: add a line `node` with the other "
    "one's name",
    "node-many": "{node} makes {count} nodes, but this version runs at most {most}: remove the others",
    "serial-many": "{device} joins only two machines, but there are {count} nodes: write mcast or bcast, which "
    "reach all",
    "votes-even": "{count} nodes need {majority} for a majority, so they survive no more failures than {less} do: "
    "add a witness",
    "votes-even-witness": "{count} nodes need {majority} for a majority, so they survive no more failures than {less} "
    "do: remove the witness {node}, or add a node",
    "node-unnamed": "this machine has lost its name and is called {node}: hostnamectl set-hostname NAME, with its name "
    "in ha.cf ({nodes})",
    "device-at": "write {device}: what `ip link` shows behind the @ does not belong to the name",
    "node-not-here": "this machine is called {node}, but ha.cf names {nodes}: write {node} there, or give the machine "
    "the name that is meant (hostnamectl set-hostname NAME)",
    "ping-is-node": "{word} is a node of this cluster, but a ping node must be a third machine: write the router's "
    "address",
    "ping-is-peer": "{word} is the other node's address in line {other}, but a ping node must be a third machine: "
    "write the router's address",
    "ping-is-own": "the ping node {word} is this machine, which always answers itself: write the router's address",
    "ping-name": "the ping node {word} is a name, and the name service may be what fails: write its address",
    "ping-twice": "{word} already stands in line {other}, and a second line adds nothing: remove it",
    "ping-six": "{word} is an IPv6 address: write ping6 instead of ping",
    "ping6-four": "{word} is an IPv4 address: write ping instead of ping6",
    "ping6-scope": "{word} names a device, which only addresses of fe80::/10 need: write {write}",
    "ping6-no-scope": "{word} can exist on every network, so it needs its device: write {write}",
    "ping-group-short": "ping_group takes a name first and then the addresses, but here {word} is alone or comes "
    "first: write for example `{write}`",
    "ping-group-name": "{word} cannot be the name of a ping group: use letters, digits, dots and dashes, at most "
    "{limit}",
    "ping-group-twice": "{word} was already named in line {other}: give this group another name",
    "ping-many": "there are more than {limit} ping nodes: keep the few that matter, such as the router",
    "media-comma": "the words of {option} are separated by blanks, not commas: write `{write}`",
    "media-device": "{option} begins with the device, not with the address {word}: write `{write}`",
    "media-short": "{option} lacks {missing}: write for example `{write}`",
    "media-long": "{word} is one word too many for {option}, which takes {names}: remove it",
    "medium-twice": "line {other} already names the same network: write another device, or remove this line",
    "medium-many": "there are more than {limit} ways for heartbeats: two or three on different cables are enough, and "
    "one mcast or bcast reaches all nodes",
    "mcast-group": "{word} is not a multicast group: write one from 224.0.1.0 to 239.255.255.255, such as 225.0.0.1",
    "mcast-reserved": "{group} is in 224.0.0.0/24, which routers and other daemons use: write for example 225.0.0.1",
    "ucast-name": "the other node is given by the name {word}, and the name service may be what fails: write its "
    "address",
    "ucast-multicast": "{word} is a multicast group: write `mcast` for it, or the other node's own address",
    "mcast-six": "{word} is an IPv6 group: write mcast6 instead of mcast",
    "mcast6-group": "{word} is not an IPv6 multicast group: write one of ff02::/16, ff04::/16, ff05::/16 or "
    "ff08::/16, such as ff05::694",
    "mcast6-scope": "the scope of {word} is not one that heartbeats can use (2, 4, 5 or 8): write for example {write}",
    "ucast-six": "{word} is IPv6: write ucast6 instead of ucast",
    "ucast6-scope": "{word} names another device than {device}, which the line begins with: write {write}",
    "ucast6-four": "{word} is an IPv4 address: write ucast instead of ucast6",
    "ucast6-multicast": "{word} is a multicast group: write `mcast6` for it, or the other node's own address",
    "udp-old": "udp is the old name of bcast and means the same: write `{write}`",
    "ucast-port": "{option} takes no port: write `{write}`, and `udpport {word}` in a line above it",
    "udpport-late": "udpport applies only to the lines below it, and {medium} stands above, in line {other}: move it "
    "above that line",
    "baud-late": "baud applies only to the lines below it, and {medium} stands above, in line {other}: move it above "
    "that line",
    "serial-slow": "at {baud} baud {device} is too slow for the heartbeats of {groups} groups with keepalive "
    "{keepalive} and deadtime {deadtime}: write keepalive {longer} and deadtime {later}, or baud {faster} above it",
    "serial-slow-only": "at {baud} baud {device} is too slow for the heartbeats of {groups} groups with keepalive "
    "{keepalive} and deadtime {deadtime}: write keepalive {longer} and deadtime {later}",
    "udpport-mcast": "udpport {port} does not apply to mcast, whose line names port {mcast} itself: write the port "
    "there",
    "failback-legacy": "auto_failback legacy does not exist any more and is read as on: write on or off",
    "ha-continuation": "a line of ha.cf cannot go on in the next one: write it in one line, without the backslash",
    "respawn-short": "respawn needs a user and the whole path of a program: write `respawn USER /path/program`, or "
    "remove the line",
    "respawn-many": "there are more than {limit} programs to respawn: remove some",
    "respawn-no-user": "there is no user {user} on this machine now: {program} runs as soon as there is one",
    "respawn-no-user-near": "there is no user {user} on this machine now: is {near} meant? If not, {program} runs "
    "as soon as there is one",
    "respawn-no-program": "there is no program {program} on this machine that can be run: install it, or correct the "
    "path",
    "respawn-built-in": "{program} is built in and needs only `ping`, so this line has no effect: remove it",
    "respawn-dopd": "dopd is not started and nothing replaces it, so stale DRBD data can be promoted: follow the "
    "section on DRBD in docs/guide/setups.md, then remove this line",
    "respawn-unneeded": "{program} is a helper of the old heartbeat and is not started, so this line has no effect: "
    "remove it (docs/reference/ha.cf.md says what does its work now)",
    "refused-media": "{option} does not exist in this version: write mcast or ucast",
    "refused-hbaping": "hbaping (fibre channel) does not exist in this version: write `ping` with the router's address",
    "refused-stonith": "say under `fencing` in hbcore.yaml which fence agent switches a node off, and remove {option}",
    "refused-stonith-agent": "the fence agent {agent} replaces {type}: name it under `fencing` in hbcore.yaml, and "
    "remove {option}",
    "refused-stonith-person": "{type} asked a person, and here a person says it without being asked: `hbctl fence "
    "NODE --confirm-off`. Remove {option}",
    "refused-stonith-unsafe": "{type} cannot switch off a machine that does not answer, and data would be lost: name "
    "a real device under `fencing` in hbcore.yaml, and remove {option}",
    "refused-failfast": "failfast would reboot the machine since a program failed, and all its groups would suffer: "
    "let the system start the program, and remove this line",
    "refused-nice-failback": "nice_failback was replaced long ago: write auto_failback on or auto_failback off",
    "refused-quorum-server": "this version has no quorum server, and nobody should rely on one: remove the line",
    "refused-site": "{option} never was a directive of ha.cf: remove the line",
    "refused-autojoin": "autojoin {word} would let unknown machines join, but all nodes are named: write autojoin none",
    "refused-crm": "{option} {word} would give all resources to Pacemaker, which this version does not run: write "
    "{option} no, and the groups into haresources, one line each: NODE ADDRESS SERVICE",
}

IGNORED_OPTIONS = {
    "idle-apiauth": "apiauth has no effect: root and the members of the group haclient may use the control socket",
    "idle-apphbd": "use_apphbd has no effect: hbcored watches its own processes",
    "idle-badpack": "log_badpack has no effect: invalid packets are counted, see `hbctl status --json`",
    "idle-baud": "baud has no effect, since no serial line is named",
    "idle-compression": "{option} has no effect: a heartbeat fits into one packet without compression",
    "idle-coredumps": "{option} has no effect: the system decides on core dumps",
    "idle-crm": "{option} has no effect: it belongs to Pacemaker. Groups stand in haresources",
    "idle-debug": "debug has no effect: events are always kept, see `hbctl events`",
    "idle-env": "env has no effect: scripts get only heartbeat's own variables. Set yours in the script",
    "idle-generation": "hbgenmethod has no effect: the generation is kept in a file",
    "idle-hopfudge": "hopfudge has no effect: a serial line joins two nodes, so nothing is passed on",
    "idle-logd": "{option} has no effect: hbcored writes its log itself",
    "idle-memreserve": "memreserve has no effect: hbcored locks its memory where the system allows it",
    "idle-msgfmt": "msgfmt has no effect: there is only one format",
    "idle-poll": "normalpoll has no effect: it belonged to the old program",
    "idle-realtime": "{option} has no effect: hbcored takes real-time scheduling where the system allows it, and "
    "says so where not",
    "idle-rexmit": "max_rexmit_delay has no effect: each heartbeat is complete, so none is sent again",
    "idle-syslogmsgfmt": "syslogmsgfmt has no effect: the log file has one format",
    "idle-uuid": "uuidfrom has no effect: nodes are known by their names",
}

TIMING = {
    "keepalive-short": "keepalive {keepalive} is too short: write {least} or more",
    "keepalive-long": "keepalive {keepalive} is too long: write {most} or less",
    "deadtime-long": "deadtime {deadtime} is too long: write {most} or less",
    "deadtime-twice-keepalive": "deadtime {deadtime} must be more than twice keepalive {keepalive}: write deadtime "
    "{longer} or more, or keepalive {shorter} or less",
    "deadtime-twice-keepalive-only": "deadtime {deadtime} must be more than twice keepalive {keepalive}: write "
    "deadtime {longer} or more",
    "deadtime-lease": "deadtime {deadtime} is too short for keepalive {keepalive}: both nodes could have an address "
    "at the same time. Write deadtime {longer} or more, or keepalive {shorter} or less",
    "deadtime-lease-only": "deadtime {deadtime} is too short for keepalive {keepalive}: both nodes could have an "
    "address at the same time. Write deadtime {longer} or more",
    "deadtime-lease-fast": "deadtime {deadtime} leaves no room for a safe lease with keepalive {keepalive} under "
    "ordinary scheduling: write deadtime {longer} or more, or no times and `profile: fast` into hbcore.yaml",
    "deadtime-slow": "a takeover begins {deadtime} after the last heartbeat, as written here. Without the lines "
    "keepalive, warntime and deadtime it begins after {ours}",
    "timing-twice": "{option} already stands in {place}, and only one place can count: remove one of the two",
    "profile-other": "profile {profile} means keepalive {keepalive} and deadtime {deadtime}, but the files say "
    "{theirs}: remove that, or the profile",
    "initdead-short": "initdead {initdead} is shorter than deadtime {deadtime}: write initdead {deadtime} or more, "
    "better twice that",
    "unfenced-delay": "{group} has no fencing, so a takeover from a silent node waits {delay}. That is safe only if "
    "the group stops within {allowance} (`stop_allowance` under `timing` in hbcore.yaml)",
    "grace-range": "grace {grace} is out of range: write at least the deadtime ({least}) and at most {most}",
    "deadping-short": "deadping {deadping} must be more than twice the keepalive: write {least} or more",
    "warntime-late": "warntime {warntime} is not shorter than deadtime, so it would never warn: write warntime {write}",
    "warntime-early": "warntime {warntime} is not longer than keepalive, so it would always warn: write warntime "
    "{write}",
    "chosen": "these are not in the files, so profile {profile} sets them (heartbeat's own values in brackets): "
    "{listed}",
}

AUTHKEYS = {
    "auth-missing": "no line says which key signs: write `auth {id}` as the first line",
    "auth-no-number": "auth names no key: write `auth 1`",
    "auth-number": "auth takes the number of a key, 0 to {limit}: write for example `auth 1`",
    "auth-two-words": "auth takes one number and nothing after it: a key has a line of its own, such as `1 sha256 KEY`",
    "auth-twice": "auth already stands in line {other}: keep the one whose key is to sign",
    "auth-late": "auth {id} must come before the key it names (line {key}): move it to the top",
    "auth-no-key": "there is no key {id} (there are: {listed}): write a line `{id} sha256 KEY`, or name one that "
    "exists",
    "auth-spelling": "the line that chooses the key is written `auth {id}`",
    "authkeys-line": "a line is `auth NUMBER` or `NUMBER METHOD KEY`, and this is neither (not shown, since it may "
    "be a key): begin it with a number",
    "key-id": "the number of a key is 0 to {limit}: write a smaller one",
    "key-twice": "key {id} already stands in line {other}: give this one another number",
    "key-no-id": "a key's line begins with its number: write for example `1 {method} KEY`",
    "key-no-method": "key {id} has no method: write `{id} sha256 KEY`",
    "key-method": "key {id} has an unknown method (not shown, since it may be the key): write one of {methods}",
    "key-method-near": "key {id} has an unknown method; did you mean {near}? There are: {methods}",
    "key-missing": "key {id} has no key text, which {method} needs: write what `openssl rand -hex 16` prints",
    "key-comment": "what begins with # would itself be the text of key {id}, not a comment: write the key between "
    "{method} and it",
    "key-two-words": "key {id} has a blank in it, and everything after the blank would be ignored: write it as one "
    "word",
    "key-quotes": "quotes are not understood here and would become part of key {id}: write the key without them",
    "key-long": "key {id} is longer than {limit} characters: write 32 hexadecimal digits, as `openssl rand -hex 16` "
    "prints",
    "crc-with-key": "crc uses no key, so key {id} would protect nothing: write sha256 before it",
    "key-crc": "key {id} is crc, which everybody can forge, and each listed key is accepted: write sha256 and a key",
    "key-weak": "key {id} ({method}) has {bits} bits. Below {strong} heartbeats could be forged: `hbctl key renew` "
    "makes a strong one on both nodes",
}

HARESOURCES = {
    "no-group": "there is no group, so the cluster runs nothing: write `NODE ADDRESS SERVICE`",
    "group-no-node": "the line begins with the resource {word}: write the preferred node before it",
    "group-continued": "{word} is not a node: if this continues the line above, end line {above} with a backslash",
    "group-witness": "{node} is a witness and runs no group: begin the line with one of {nodes}",
    "group-node": "there is no node {node} in ha.cf: write one of {nodes}",
    "group-node-near": "there is no node {node} in ha.cf; did you mean {near}?",
    "group-empty": "{node} stands alone, but a group needs at least one resource: write `{node} ADDRESS SERVICE`",
    "group-empty-continued": "{node} stands alone: end line {above} with a backslash if it belongs to that group, or "
    "write `{node} ADDRESS SERVICE`",
    "group-twice": "{key} already begins the group in line {other}, and a group is named by its first resource: put "
    "both into one line, or begin with another resource",
    "group-digest": "groups {other} and {group} cannot be told apart in a heartbeat: begin one of them with another "
    "resource",
    "group-many-nodes": "the heartbeats of {count} nodes have room for {limit} groups, and there are {groups}: put "
    "what belongs together into one line of haresources",
    "group-many": "there are more than {limit} groups: put what belongs together into one line",
    "group-left-out": "group {group} runs here, but it is not in these files, so `hbctl restart` would refuse them: "
    "first `hbctl group stop {group}`",
    "group-renamed": "group {group} runs here. A group is named after its first resource, so with these files it is "
    "{now}, and `hbctl restart` would refuse them: put {group} first again, or first `hbctl group stop {group}`",
    "group-weight": "group {group} is {weight}: {why}",
    "group-weight-unknown": "group {group} is {weight}: {why}. If it could not: `hbctl group edit {group} --weight "
    "light`",
    "weight-known-light": "it does no harm if both nodes run it for a moment",
    "weight-unknown-agent": "{of} could do harm if both nodes ran it, even for a moment",
    "weight-tagged": "{of} says so",
    "resource-many": "there are more than {limit} resources in all groups together",
    "resource-twice": "{word} stands twice in this group: remove one",
    "resource-is-node": "{word} is a node, not a resource: begin a new line with it",
    "resource-comma": "resources are separated by blanks, not commas: write `{write}`",
    "resource-long": "a resource with its arguments is longer than {limit} characters: write a shorter one",
    "lone-backslash": "a backslash in the middle of a line has no effect: make it the last character, or remove it",
    "continuation-open": "the line ends with a backslash but nothing continues it: remove the backslash",
    "continuation-glued": "there is no blank before the backslash and none at the beginning of the next line, so the "
    "two words may become one: write a blank before the backslash",
    "continuation-then-blank": "there is a blank after the backslash, so the line does not go on: remove the blank",
    "continuation-then-comment": "there is a comment after the backslash, so the line does not go on: put the "
    "comment into a line of its own above",
    "continuation-comment": "heartbeat would read a comment in a continued line as resources: put it into a line of "
    "its own",
    "continuation-comment-line": "a comment line cuts the group that begins in line {start}: move the comment above it",
    "args-empty": "{word} has an empty argument: write exactly one :: between two arguments, and none at the end. If "
    "the next line goes on here, join the two lines",
    "single-colon": "arguments are separated by two colons: write {write}",
    "class-foreign": "{word} is of the class {cls}, which does not exist here: write {write}",
    "class-spelling": "{word} is not how a class is written: write {write}",
    "unit-args": "{word} gives arguments to a systemd unit, which takes none: write {write}",
    "unit-bad": "{word} is not the name of a systemd unit: write one as `systemctl` shows it",
    "ocf-bad": "{word} is not the name of an OCF agent, which has the form ocf:PROVIDER:TYPE: write {write}",
    "ocf-address": "{word} would add an address that nothing guards: write the address itself, like "
    "192.168.1.100/24/eth0",
    "ocf-wrapper": "{word} is heartbeat's OCF wrapper, whose parameters stand in conf/OCF/{agent}/{instance}: write "
    "them here, as ocf:heartbeat:{agent}::NAME=VALUE",
    "ocf-param": "{word} has no name, but a parameter of an OCF agent needs one: write it like directory=/srv",
    "ocf-param-near": "{resource} has no parameter {name} and would use its default instead; did you mean {near}?",
    "ocf-param-unknown": "{resource} lists no parameter {name} and may use its default instead; it has {known}",
    "ocf-param-missing": "{resource} does not start without its parameter {name}: write {name}=VALUE",
    "kind-path": "{word} is a path, but a script is found by its name: write the name of one in resource.d or "
    "/etc/init.d",
    "kind-bad": "{word} is not the name of a script: write the name of one in resource.d or /etc/init.d",
    "ip-no-args": "{kind} has no address: write {write}",
    "ip-family": "{word} has an address of the other family than its agent takes: write {write}",
    "kind-spelling": "{word} is not how it is written: write {write}",
    "ip-colons": "the parts of an address are separated by /, not by ::. For {word} write {write}",
    "ip-prefix": "{word} is not a netmask: write its number of bits, 1 to 32, such as 24",
    "ip-dotted-mask": "the netmask is written as its number of bits, not as {word}: write {write}",
    "ip-no-mask": "the part after the address is the netmask, and {word} is none: write {write}",
    "ip-empty-field": "{spec} has an empty part: write ADDRESS/MASK/DEVICE/BROADCAST, and leave parts out only at "
    "the end",
    "ip-fields": "{spec} has its parts in an unknown order: write ADDRESS/MASK/DEVICE/BROADCAST",
    "ip-is-broadcast": "{ip} is the broadcast address of its subnet {net}: write one that a machine can have",
    "ip-is-network": "{ip} is the subnet {net} itself: write one that a machine can have",
    "ip-broadcast-other": "{word} is not the broadcast address of {net}: write {write}, or leave it out",
    "vip-twice": "{ip} already stands in line {other}, and one address cannot belong to two groups: remove one",
    "disk-twice": "{device} is already mounted by the group in line {other}. The two groups could mount it on "
    "different nodes and corrupt it: merge them, or use another device",
    "vip-is-ping": "{ip} is the ping node of ha.cf line {other}, which must stay where it is: write another address",
    "vip-is-link": "{ip} is the other node's own address in ha.cf line {other}, and heartbeats need it: write "
    "another address",
    "vip-is-own": "{ip} is this machine's own address on {device}, and its only one in {subnet}. It would leave with "
    "the group, and the machine would be cut off: write another address",
    "script-shared": "{word} is in group {other} and in {group}: where both run on one node, stopping one group "
    "would stop it for the other, too",
}

YAML = {
    "yaml-syntax": "this is not valid YAML ({why}): docs/reference/ha.cf.md has examples",
    "yaml-character": "the file has the character {number}, which YAML forbids: delete it",
    "yaml-too-clever": "anchors, aliases and deep nesting are not supported: write the value where it belongs",
    "yaml-no-schema": "the file does not say which schema it follows: write `schema: {schema}` as its first line",
    "yaml-schema": "this version reads only schema {schema}: write `schema: {schema}`, or install the newer version",
    "yaml-not-mapping": "{what} needs lines of the form `key: value`: see docs/reference/ha.cf.md",
    "yaml-key-not-word": "{what} has a key that is not a plain word: write one",
    "yaml-key-twice": "{key} stands twice in {what}: remove one",
    "yaml-key-later": "this version does not know {key} in {what} yet: remove it",
    "yaml-key-unknown": "{what} has no key {key}; did you mean {near}?",
    "yaml-short-weight": "a group has its values below it: write `{group}: {{weight: {weight}}}`",
    "yaml-choice": "{key} cannot be {word}; did you mean {near}? (there are {allowed})",
    "yaml-names": "{key} takes a list of nodes: write `{write}`",
    "witness-many": "two nodes at least must be left to run groups, and here is left: {left}. Name fewer witnesses",
    "fencing-agent": "say which fence agent switches {node} off, for example {{agent: fence_ipmilan, ip: 10.0.0.11}}; "
    "here it is {agent}",
    "fencing-secret": "{option} would be readable for everybody here: write it into a file with mode 600, and say "
    "{option}_file: /etc/ha.d/NAME",
    "related-word": "`{kind}` needs the name of another group, or a list of them",
    "related-group": "`{kind}` names {word}, and there is no such group; the nearest is {near}",
    "related-itself": "`{kind}` of {group} names {group} itself",
    "related-circle": "{group} and {other} would wait for each other: leave out this `{kind}`",
    "related-both": "{group} would have to run both where {other} runs and apart from it: leave out `together` or "
    "`apart`",
    "fencing-disks": "{agent} needs `devices`: the shared disks, with commas between them, as /dev/disk/by-id/wwn-... "
    "names them on every node",
    "fencing-key": "the `key` of {node} has to be a hexadecimal number in small letters, without 0x, not {key}. For "
    "fence_mpath it is the reservation_key of its /etc/multipath.conf",
    "fencing-key-twice": "{node} and {other} have the same key, {key}, so locking out one would lock out both",
    "fencing-locks-twice": "one device that locks disks is enough for {node}: name all its disks there, with commas "
    "between them",
    "fencing-value": "{option} needs one value in one line",
    "alerts-to": "`to` needs an address for messages, or a list of them, such as "
    "mailto://relay.example.com/ops@example.com?from=cluster@example.com, or the whole path of a file with addresses",
    "alerts-secret": "the password would be readable for everybody here: write this address into a file with mode 600, "
    "and the path of that file here",
    "alerts-many": "at most {most} addresses are used",
    "fencing-path": "{option} needs the whole path of a file, not {path}",
    "fencing-many": "at most {most} devices are used",
    "fencing-missing": "{agent} is not installed, so {node} cannot be switched off: apt install fence-agents",
    "fencing-file": "{path}, a secret for the device of {node}, cannot be used: {why}",
    "majority-of-two": "a group runs only while both {nodes} are up. `hbctl node` writes this line while it changes "
    "the list of nodes; if no change is under way, remove it",
    "prefer-witness": "{node} is a witness and runs no group: remove it here",
    "prefer-home": "{node} comes first in any case, since the group's line in haresources begins with it: write it "
    "first here, or leave it out",
    "care-resource": "group {group} has no resource {resource}; did you mean {near}?",
    "unit-patience": "systemd gives {unit} {seconds} s to start, and hbcored ends it after {ours} s: `hbctl group edit "
    "{group} --care {resource}:start={seconds}`",
    "care-address": "{resource} is an address, and the kernel reports its changes at once: remove the line",
    "care-monitor-often": "{resource} cannot be asked more often than once a second: write `monitor: 1` or more, or "
    "`never`",
    "yaml-title": "{title} cannot be the name of a group: write a letter, then at most 31 letters, digits, `-`, `_` "
    "or `.`",
    "yaml-title-twice": "the groups {other} and {group} have the same name {title}: give one of them another",
    "yaml-group": "there is no group {group} in haresources",
    "yaml-group-near": "there is no group {group} in haresources; did you mean {near}?",
    "guard-heavy": "group {group} is heavy, and the kernel guards only light groups: write `guard: auto`",
    "guard-no-address": "group {group} has no address that the kernel could guard: write `guard: auto`",
    "guard-nothing": "no group is light and has an address, so there is nothing to guard: write `guard: auto`",
}

HOST_CHECKS = {
    "script-missing": "there is no script {kind} in {dir} or /etc/init.d: put one there that knows start, stop and "
    "status",
    "script-missing-near": "there is no script {kind} in {dir} or /etc/init.d; did you mean {near}?",
    "script-missing-unit": "there is no script {kind} in {dir} or /etc/init.d, but systemd has {unit}: write "
    "systemd:{unit}",
    "script-missing-near-unit": "there is no script {kind} in {dir} or /etc/init.d; did you mean {near}, or "
    "systemd:{unit}?",
    "agent-missing": "there is no OCF agent {kind} ({path}): install Debian's package resource-agents, or put the "
    "agent there",
    "agent-missing-near": "there is no OCF agent {kind} ({path}); did you mean ocf:{near}?",
    "unit-missing": "systemd has no unit {kind}: install the package that brings it, or write a name that "
    "`systemctl` shows",
    "unit-missing-near": "systemd has no unit {kind}; did you mean {near}?",
    "script-line-ends": "the lines of {path} end as on Windows, so the kernel looks for a program that does not exist: "
    "sed -i 's/\\r$//' {path}",
    "script-no-interpreter": "{path} begins with `#!{near}`, but there is no such program: correct its first line",
    "script-not-executable": "the script {path} is not executable: chmod 755 {path}",
    "script-is-directory": "{path} is a directory, but the script {kind} should be there: put it there",
    "script-broken-link": "{path} is a link to nothing, but the script {kind} should be there: correct the link",
    "script-not-regular": "{path} is not a regular file, but the script {kind} should be there: put it there",
    "fast-needs-realtime": "profile fast needs real-time scheduling, which this system refuses: start hbcored as root "
    "or with CAP_SYS_NICE (in a cgroup: with a real-time budget), or write `profile: standard`",
    "guard-impossible": "{groups} must be guarded by the kernel (guard: required), but nftables says {error} here: "
    "modprobe nf_tables and run as root, or write `guard: auto`",
    "guard-off": "group {group} has no guard: if all of hbcored freezes, its address keeps answering here (H6)",
    "no-control": "no ping node is named, so a node cannot tell whether it is cut off itself or the other node is "
    "down: write `ping ADDRESS` with the router's address (H3)",
    "one-link": "heartbeats use only {device}, so one broken cable looks like a dead node: add a line for another "
    "device, or a serial line",
    "one-link-of-many": "heartbeats use only {device}, so one broken cable looks like a dead node: add a line for "
    "another device",
    "ucast-missing": "no ucast line names {nodes}: write `{option} {device} ADDRESS` for each node that is missing",
    "ucast-few": Plural(
        "{lines} ucast line leaves out one of the {count} nodes: write one for each node, on each device",
        "{lines} ucast lines leave out one of the {count} nodes: write one for each node, on each device",
        by="lines",
    ),
    "ucast-no-subnet": "{target} is in no subnet of {device}, so nothing sent there arrives: write the device whose "
    "subnet has it",
    "node-elsewhere": "this machine is {node}, none of the nodes, so its network was not looked at: name one with "
    "--node",
    "mount-kind-near": "there is no file system {kind}; did you mean {near}?",
    "mount-kind": "this machine has no file system {kind}: write ext4, xfs or nfs, or install what mounts it",
    "agent-complains": "the agent of {resource} on this machine says: {said}",
    "disk-missing": "this machine has no {device} now, so {group} cannot start here",
    "disk-at-boot": "{file} mounts {device} at boot, so two machines would write to it: add `noauto` to its options",
    "mount-twice": "{group} and {other} both mount at {folder}: where both run, one hides the files of the other",
    "serial-not-there": "this machine has no {device} now, so no heartbeat passes there until it appears: look at "
    "`dmesg`",
    "serial-no-line": "{device} is not a serial line: write one such as /dev/ttyS0 or /dev/ttyUSB0",
    "serial-no-right": "this user may not read and write {device}: run hbcored as root or in the group dialout",
    "device-missing": "this machine has no device {device} now (it has {devices}): hbcored starts without it, waits "
    "for it, and uses it as soon as it appears",
    "device-missing-near": "this machine has no device {device} now (it has {devices}); did you mean {near}? If not, "
    "hbcored starts without it, waits for it, and uses it as soon as it appears",
    "vip-device-missing": "this machine has no device {device} for {ip} now (it has {devices}): hbcored waits for it, "
    "and starts {ip} here only once it appears",
    "vip-device-missing-near": "this machine has no device {device} for {ip} now (it has {devices}); did you mean "
    "{near}? If not, hbcored waits for it, and starts {ip} here only once it appears",
    "vip-wide": "{ip} is written with /{mask}, but {device} is in {subnet}: machines elsewhere in /{mask} would no "
    "longer be reached through the router. Write /{right}",
    "device-port": "{device} is a port of {whole}, so neither heartbeats nor clients reach it: write {whole}",
    "device-altname": "{device} is another name of {real}: write {real}",
    "secret-readable": "{resource} has a password among its parameters, and every user may read {path}: "
    "chmod 640 {path}",
    "script-open": "every user may change {path}, which runs as root: chmod o-w {path}",
    "log-no-folder": "{path} cannot be written, since there is no folder {folder}: mkdir -p {folder}",
    "vip-no-subnet": "no subnet of this machine has {ip} now: hbcored waits for one, and starts {ip} here only then; "
    "or write ADDRESS/MASK/DEVICE",
    "ipv6-off": "IPv6 is switched off on {device}, so {ip} could not be added: sysctl -w "
    "net.ipv6.conf.{device}.disable_ipv6=0",
    "vip-on-lo": "this machine has {ip} on lo, and answers for it also while another node runs the group: "
    "`hbctl lvs real-server {ip}` corrects that",
    "arp-ignore": "{device} has arp_ignore {value}, so it does not answer for {ip}, and the other node would think "
    "that the address is free: sysctl -w net.ipv4.conf.{device}.arp_ignore=0 (and the value for all)",
    "arp-proxy": "{device} has proxy_arp_pvlan 1, so this machine answers for {ip} also while another node has it, and "
    "clients may reach the wrong one: sysctl -w net.ipv4.conf.{device}.proxy_arp_pvlan=0 (and the value for all)",
}

LDIRECTORD = {
    "lvs-unknown": "ldirectord.cf has no word {word}: remove the line, or put # before it",
    "lvs-unknown-near": "ldirectord.cf has no word {word}; did you mean {near}?",
    "lvs-above": "{word} belongs to a virtual service, and there is none above it: write `virtual=ADDRESS:PORT` "
    "before it",
    "lvs-inside": "{word} counts for the whole file: move it above the first `virtual=`",
    "lvs-host": "{word} is neither an address nor the name of a machine: write for example 192.168.1.2:80",
    "lvs-brackets": "an IPv6 address stands in brackets, so that its port can follow: write "
    "[2001:db8::5]:80 for {word}",
    "lvs-no-port": "{word} has no port: write {word}:80, or the number of a firewall mark alone",
    "lvs-forward-missing": "nothing says how packets reach this server: write `real={write}` (or masq, or ipip)",
    "lvs-forward": "{word} is no way to reach a server: write `{write}`, or masq or ipip in its place",
    "lvs-pair": 'a request and its answer are written together: write `"{word}", "ANSWER"`',
    "lvs-rest": '{word} means nothing here: a weight, "REQUEST", "ANSWER", l:NUMBER and u:NUMBER may follow',
    "lvs-range": "{word} is not a range of IPv4 addresses: write for example 192.168.1.2->192.168.1.9:80",
    "lvs-range-size": "{word} names no server, or more than {limit}: write the lower address first",
    "lvs-real-twice": "{host} is a real server of this service already, by line {other}, which counts: remove this one",
    "lvs-virtual-twice": "line {other} has this virtual service already: write its servers there",
    "lvs-nothing": "there is no virtual service: write `virtual=ADDRESS:PORT`, and its servers below",
    "lvs-no-real": "this service has no real server: write `real=ADDRESS:PORT gate` below it",
    "lvs-no-module": "the kernel {release} of this machine has no module ip_vs, so it cannot balance: install its "
    "modules, or load ip_vs on the host of this container",
    "lvs-only-connect": "nothing says what is spoken at this port, so a server counts as healthy if it takes a "
    "connection: write `service=http`, or what it is",
    "lvs-only-ping": "nothing says which port is checked, so a server counts as healthy if it answers a ping: write "
    "`checkport=80`",
    "lvs-pattern": "{word} is no regular expression: {why}",
    "lvs-needs-login": "a {service} server is asked under a name: write `login=NAME`, and `passwd=PASSWORD`",
    "lvs-needs-request": 'nothing says what this {service} server is asked: write `request="{example}"`',
    "lvs-strange-oracle": "an Oracle server is asked by a program of yours: write `checktype=external` and "
    "`checkcommand=PROGRAM`, a script that ends with 0 if sqlplus can log in at $3:$4",
    "lvs-strange-radius": "a RADIUS server is asked by a program of yours: write `checktype=external` and "
    "`checkcommand=PROGRAM`, a script that ends with 0 if `radclient -S SECRETFILE $3:$4 auth` does",
    "ipvsadm-nothing": "there is no virtual service: write what `ipvsadm-save -n` prints",
    "ipvsadm-no-service": "no line before this one adds the service {word}: write `-A -t {word}` above it",
    "lvs-port": "{word} is no port that this machine knows by name: write its number",
    "lvs-shared": "the load balancer of group {other} works by {file}, too, but a node may have only one of the two: "
    "put both addresses into one group, or give this one a file of its own",
    "lvs-swap": "{word} does nothing: the load balancer copies connections to the other node by itself",
    "lvs-no-address": "group {group} does not have {ip}, so nobody reaches this service: add it to the group",
    "lvs-all-ports": "port 0 stands for all ports, so a client has to stay with one server: write `persistent=600`",
    "lvs-other-port": "packets come to port {service} there, as clients sent them, and not to {port}: only `masq` "
    "changes the port",
    "lvs-quotes": "a quote has no end",
    "lvs-netmask": "{word} is no netmask: write one like 255.255.255.0, or for IPv6 a number of bits, such as 64",
    "lvs-needs-command": "no program is named that checks the servers: write `checkcommand=PROGRAM`, which ends with 0 "
    "where one is healthy",
    "lvs-idle-cleanstop": "cleanstop has no effect: when the group stops, its services leave the kernel",
    "lvs-idle-secret": "secret has no effect: only RADIUS servers need one, and a program of yours checks these",
    "ipvsadm-option": "{word} is no option of a saved table: see OPTIONS in ipvsadm(8)",
    "ipvsadm-value": "{word} needs a value behind it",
    "ipvsadm-command": "a line adds a service or a server: write `-A -t ADDRESS:PORT -s rr`, or `-a -t ADDRESS:PORT -r "
    "SERVER:PORT -g`",
    "lvs-idle-fork": "fork has no effect: all servers are always checked side by side",
    "lvs-idle-supervised": "supervised has no effect: hbcored starts and watches the checks",
    "lvs-idle-load": "load has no effect, as with ldirectord",
    "lvs-idle-logfile": "logfile has no effect: the checks are told in hbcored's log",
    "lvs-idle-autoreload": "autoreload has no effect: a changed file always counts at once",
    "lvs-idle-callback": "callback has no effect: `hbctl config copy` brings the file to the other nodes",
    "lvs-idle-readd": "readdquiescent has no effect: with quiescent=yes a server that is down is always in the table",
    "lvs-idle-monitorfile": "monitorfile has no effect: `hbctl lvs status` shows the last answer of each server",
    "lvs-idle-mail": "mails are not sent yet, so this has no effect: what happens stands in `hbctl events`",
    "lvs-idle-execute": "execute has no effect: write ldirectord::FILE for each file into haresources",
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
