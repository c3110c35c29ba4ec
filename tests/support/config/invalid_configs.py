"""Common configuration mistakes, and the error that each must produce.

Both `hbctl config check` and hbcored are tested against this table. Each case changes one file of `BASE`, which must
itself be valid, and expects exactly one error, on a given line and with a given text in its message.
"""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct

BASE = {
    "ha.cf": """\
logfile /var/log/ha-log
keepalive 100ms
deadtime 500ms
initdead 12
mcast eth0 225.0.0.1 694 1 0
auto_failback on
node node1
node node2
ping 192.168.100.254
""",
    "authkeys": """\
auth 1
1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615
""",
    "haresources": """\
node1 192.168.100.100/24/eth0/192.168.100.255 httpd
node2 192.168.100.101/24/eth0 named
""",
    "hbcore.yaml": """\
schema: 1
guard: auto
""",
}
SCRIPTS = ("httpd", "named", "Filesystem")
SCRIPT = "#!/bin/sh\ncase $1 in status) echo running ;; esac\n"


class InvalidConfig(Struct, frozen=True):
    """A configuration with one mistake.

    Attributes:
        name: A description of the mistake.
        files: The contents of all configuration files, by name.
        file: The file in which the error must be reported.
        line: The line on which it must be reported; 0 for the file as a whole.
        expected_text: Text that the error message must contain.
    """

    name: str
    files: dict[str, str]
    file: str
    line: int
    expected_text: str


def write_config(directory: Path, files: dict[str, str]) -> Path:
    """Write these files to `directory` with the proper modes, and add the scripts that `BASE` needs."""
    scripts = directory / "resource.d"
    scripts.mkdir(parents=True)
    for name in SCRIPTS:
        (scripts / name).write_text(SCRIPT)
        (scripts / name).chmod(0o755)
    for name, text in files.items():
        path = directory / name
        path.write_bytes(text.encode("utf-8", "surrogateescape"))
        path.chmod(0o600 if name == "authkeys" else 0o644)
    return directory


def _replace_cases(file: str, line: int, expected_text: str, *cases: tuple[str, str]) -> list[InvalidConfig]:
    """Return a case for each (name, text) pair, in which the text, possibly multiline, replaces one line."""
    configs = []
    for name, text in cases:
        lines = BASE[file].splitlines()
        lines[line - 1 : line] = text.split("\n")
        configs.append(InvalidConfig(name, {**BASE, file: "\n".join(lines) + "\n"}, file, line, expected_text))
    return configs


def _replace(
    file: str, line: int, text: str, expected_text: str, name: str, at_line: int | None = None
) -> InvalidConfig:
    """Return a case that replaces one line. The error is expected on that line, unless `at_line` is given."""
    (case,) = _replace_cases(file, line, expected_text, (name, text))
    return case if at_line is None else InvalidConfig(name, case.files, file, at_line, expected_text)


def _append(file: str, text: str, expected_text: str, name: str, at_line: int | None = None) -> InvalidConfig:
    """Return a case that appends text. The error is expected on its first line, unless `at_line` is given."""
    line = len(BASE[file].splitlines()) + 1
    return InvalidConfig(
        name, {**BASE, file: BASE[file] + text + "\n"}, file, line if at_line is None else at_line, expected_text
    )


def _file(file: str, text: str, expected_text: str, name: str, at_line: int = 0) -> InvalidConfig:
    return InvalidConfig(name, {**BASE, file: text}, file, at_line, expected_text)


def _without(file: str, *lines: int) -> str:
    remaining = [text for number, text in enumerate(BASE[file].splitlines(), 1) if number not in lines]
    return "\n".join(remaining) + "\n"


HA_CF = [
    # times
    _replace("ha.cf", 2, "keepalive 2s", "2000ms", "seconds with a unit"),
    _replace("ha.cf", 3, "deadtime 1m", "60", "minutes"),
    _replace("ha.cf", 3, "deadtime 10 s", "deadtime 10", "unit behind a blank"),
    _replace("ha.cf", 3, "deadtime 500 ms", "500ms", "milliseconds behind a blank"),
    _replace("ha.cf", 3, "deadtime 1,5", "1.5", "decimal comma"),
    _replace("ha.cf", 3, "deadtime ten", "seconds", "a number in letters"),
    _replace("ha.cf", 3, "deadtime -5", "not a valid duration", "a negative time"),
    _replace("ha.cf", 3, "deadtime 5ticks", "ticks", "an unknown unit"),
    _replace("ha.cf", 3, "deadtime 99999999", "maximum of one day", "a deadtime of years"),
    _replace("ha.cf", 2, "keepalive 0", "cannot be 0", "no keepalive at all"),
    _replace("ha.cf", 2, "keepalive 1ms", "10ms", "keepalive too short"),
    _replace("ha.cf", 2, "keepalive 400ms", "deadtime 950ms or more, or keepalive 175ms or less",
         "keepalive 400ms beside deadtime 500ms", at_line=3),
    _replace("ha.cf", 3, "deadtime 150ms", "350ms", "deadtime under twice keepalive"),
    _replace("ha.cf", 3, "deadtime 300ms", "350ms", "no room for the lease"),
    _replace("ha.cf", 2, "keepalive 300ms", "750ms", "keepalive too long for deadtime", at_line=3),
    _replace("ha.cf", 4, "initdead 400ms", "500ms", "initdead under deadtime"),
    _append("ha.cf", "deadping 100ms", "201ms", "deadping under twice keepalive"),
    # links
    _replace("ha.cf", 5, "bcast 192.168.100.255", "interface", "broadcast to an address"),
    _replace("ha.cf", 5, "bcast eth0:0", "label", "broadcast on a label"),
    _replace("ha.cf", 5, "serial /dev/ttyS0", "keepalive 120ms and deadtime 600ms, or baud 38400",
         "serial line too slow"),
    _replace("ha.cf", 5, "baud 9600\nserial /dev/ttyS0", "keepalive 240ms and deadtime 1200ms, or baud 38400",
         "serial line far too slow", at_line=6),
    _replace("ha.cf", 5, "baud 19201\nserial /dev/ttyS0", "9600, 19200", "no baud rate"),
    _replace("ha.cf", 5, "serial ttyS0", "absolute file path", "serial line without its path"),
    _replace("ha.cf", 5, "mcast eth0 ff02::694 694 1 0", "mcast6", "multicast over IPv6 by the old word"),
    _replace("ha.cf", 5, "mcast6 eth0 225.0.0.1 694 1 0", "ff05::694", "an IPv4 group for IPv6"),
    _replace("ha.cf", 5, "mcast6 eth0 ff01::694 694 1 0", "ff05::694", "a group that stays on the machine"),
    _replace("ha.cf", 5, "mcast6 eth0 ff0e::694 694 1 0", "ff05::694", "a group of the whole world"),
    _replace("ha.cf", 5, "mcast6 eth0 ff35::694 694 1 0", "ff05::694", "a group with odd flags"),
    _replace("ha.cf", 5, "mcast6 eth0 ff05:: 694 1 0", "ff05::694", "a group without a number"),
    _replace("ha.cf", 5, "mcast6 eth0 fd00::2 694 1 0", "multicast group", "mcast6 to one machine"),
    _replace("ha.cf", 5, "mcast6 eth0 ff05::694 694 5 0", "1 to 4", "hops that heartbeat refuses"),
    _replace("ha.cf", 5, "mcast6 eth0 ff05::694", "694 1 0", "mcast6 half finished"),
    _replace("ha.cf", 5, "mcast6 ff05::694 694 1 0", "interface", "mcast6 without device"),
    _replace("ha.cf", 5, "ucast6 eth0 fe80::2%eth1", "fe80::2%eth0", "the scope of another device"),
    _replace("ha.cf", 5, "ucast6 eth0 ff05::694", "mcast6", "ucast6 to a group"),
    _replace("ha.cf", 5, "ucast6 eth0 192.168.100.2", "ucast instead", "ucast6 to IPv4"),
    _replace("ha.cf", 5, "ucast6 eth0 node2", "name resolution", "ucast6 to a name"),
    _replace("ha.cf", 5, "ucast6 eth0 fe80:::2", "`::` more than once", "ucast6 misspelt"),
    _replace("ha.cf", 5, "mcast eth0 225.0.0.1", "694 1 0", "mcast half finished"),
    _replace("ha.cf", 5, "mcast 225.0.0.1 694 1 0", "interface", "mcast without device"),
    _replace("ha.cf", 5, "mcast eth0 694 1 0", "is missing group: use the form `mcast eth0 225.0.0.1 694 1 0`",
         "mcast without group"),
    _replace("ha.cf", 5, "mcast eth0 192.168.100.5 694 1 0", "multicast group", "mcast to one machine"),
    _replace("ha.cf", 5, "mcast eth0 225.0.0.300 694 1 0", "255", "mcast group out of range"),
    _replace("ha.cf", 5, "mcast eth0 225.0.0.1 70000 1 0", "65535", "port out of range"),
    _replace("ha.cf", 5, "mcast eth0 225.0.0.1 694 0 0", "1 to 4", "ttl that leaves no machine"),
    _replace("ha.cf", 5, "mcast eth0 225.0.0.1 694 64 0", "1 to 4", "ttl that heartbeat refuses"),
    _replace("ha.cf", 5, "mcast eth0 225.0.0.1 694 1 2", "0 to 1", "loop is no switch"),
    _replace("ha.cf", 5, "mcast eth0,225.0.0.1,694,1,0", "spaces", "mcast with commas"),
    _replace("ha.cf", 5, "ucast eth0", "peer", "ucast half finished"),
    _replace("ha.cf", 5, "ucast eth0 node2", "address", "ucast to a name"),
    _replace("ha.cf", 5, "ucast eth0 225.0.0.1", "mcast", "ucast to a group"),
    _replace("ha.cf", 5, "ucast eth0 fe80::2", "ucast6", "ucast over IPv6"),
    _replace("ha.cf", 5, "eth0 225.0.0.1 694 1 0", "mcast, ucast", "medium without its word"),
    _file("ha.cf", _without("ha.cf", 5), "mcast", "no medium at all"),
    # nodes and ping
    _file("ha.cf", _without("ha.cf", 7, 8), "uname", "no node at all"),
    _file("ha.cf", _without("ha.cf", 8) + "#node node2\n", "only node", "one node", at_line=7),
    _append("ha.cf", "node " + " ".join(f"node{n}" for n in range(3, 34)), "33 nodes", "more nodes than there can be"),
    _replace("ha.cf", 8, "node 192.168.100.2", "uname", "a node by its address"),
    _replace("ha.cf", 9, "ping node2", "router", "ping to a node"),
    _replace("ha.cf", 9, "ping router.example.com", "name resolution", "ping to a name"),
    _replace("ha.cf", 9, "ping 192.168.100", "four", "ping with three numbers"),
    _replace("ha.cf", 9, "ping 192.168.100.254.1", "four", "ping with five numbers"),
    _replace("ha.cf", 9, "ping 192.168.100.256", "255", "ping out of range"),
    _replace("ha.cf", 5, "ucast eth0 192.168.100.254", "outside the cluster", "ping to the peer", at_line=9),
    _replace("ha.cf", 9, "ping fd00::254", "ping6", "ping to IPv6"),
    _replace("ha.cf", 9, "ping6 192.168.100.254", "ping instead", "ping6 to IPv4"),
    _replace("ha.cf", 9, "ping6 router", "name resolution", "ping6 to a name"),
    _replace("ha.cf", 9, "ping6 fe80::1", "fe80::1%eth0", "ping6 without a device"),
    _replace("ha.cf", 9, "ping6 fd00::254%eth0", "fd00::254", "ping6 with a device too many"),
    _replace("ha.cf", 9, "ping_group routers", "192.168.1.253", "a ping group without members"),
    _replace("ha.cf", 9, "ping_group 192.168.100.253 192.168.100.254", "ping_group routers 192.168.100.253",
         "a ping group without a name"),
    _replace("ha.cf", 9, "ping_group node1 192.168.100.254", "outside the cluster", "a ping group named as a node"),
    _replace("ha.cf", 9, "ping_group routers 192.168.100.254 gateway", "name resolution",
         "a ping group with a name in it"),
    _replace("ha.cf", 9, "ping_group routers 192.168.100.254\nping_group routers 192.168.100.253", "another name",
         "two ping groups of one name", at_line=10),
    _replace("ha.cf", 5, "ucast eth0 192.168.100.250\nping_group r 192.168.100.250", "outside the cluster",
         "a ping group with the peer in it", at_line=6),
    # directives and their values
    _replace("ha.cf", 2, "keepalvie 100ms", "keepalive", "a misspelt word"),
    _replace("ha.cf", 2, "Keepalive 100ms", "keepalive", "a capital letter"),
    _replace("ha.cf", 6, "auto-failback on", "auto_failback", "a dash for an underscore"),
    _replace("ha.cf", 2, "keepalive=100ms", "space", "an equals sign"),
    _replace("ha.cf", 2, "keepalive: 100ms", "space", "a colon"),
    _replace("ha.cf", 6, "auto_failback maybe", "on or off", "a switch that is none"),
    _replace("ha.cf", 1, 'logfile "/var/log/ha-log"', "quotes", "quoted path"),
    _replace("ha.cf", 1, "logfile ha-log", "absolute file path", "a path without its beginning"),
    _append("ha.cf", "logfacility LOCAL0", "local0", "facility in capitals"),
    _append("ha.cf", "cow moo", "docs/reference/ha.cf.md", "a word of nobody"),
    _append("ha.cf", "debug 300", "255", "debug out of range"),
    # unsupported directives that would be dangerous to ignore
    _append("ha.cf", "stonith baytech /etc/ha.d/conf/stonith.baytech", "hbctl fence add", "stonith"),
    _append("ha.cf", "stonith_host * baytech 10.0.0.3 mylogin mysecretpassword", "hbctl fence add", "stonith_host"),
    _append("ha.cf", "watchdog watchdog", "absolute file path", "watchdog"),
    _append("ha.cf", "crm on", "Pacemaker", "crm"),
    _append("ha.cf", "pacemaker respawn", "Pacemaker", "pacemaker"),
    _append("ha.cf", "autojoin any", "autojoin none", "autojoin"),
    _append("ha.cf", "failfast root /usr/bin/thing", "reboot", "failfast"),
    _append("ha.cf", "respawn root /usr/local/bin/mydaemon -x", "/usr/local/bin/mydaemon",
         "a program that is not there"),
    _append("ha.cf", "respawn hacluster", "absolute path", "respawn half finished"),
    # pasted text
    _replace("ha.cf", 1, "\\# the log\nlogfile /var/log/ha-log", "Markdown escape before # in column 1: "
         "change the line to `# the log`", "an escaped comment"),
    _replace("ha.cf", 1, "// the log\nlogfile /var/log/ha-log",
         "// in column 1 does not start a comment, only # does: change the line to `# the log`",
         "a comment of another language"),
    _replace("ha.cf", 7, "node\u00a0node1",
         "space in column 5 (no-break space, U+00A0), probably pasted: change the line to `node node1`",
         "a no-break space"),
    _replace("ha.cf", 7, "node\u3000node1",
         "space in column 5 (ideographic space, U+3000), probably pasted: change the line to `node node1`",
         "an ideographic blank"),
    _replace("ha.cf", 3, "deadtime \uff15\uff10\uff10ms",
         "column 10 (fullwidth digit five, U+FF15), probably pasted: "
         "change the line to `deadtime 500ms`", "full-width digits"),
    _replace("ha.cf", 1, "\uff03 the log\nlogfile /var/log/ha-log", "line to `# the log`", "a full-width number sign"),
    _replace("ha.cf", 1, "logfile \u201c/var/log/ha-log\u201d",
         "column 9 (left double quotation mark, U+201C), probably pasted: "
         "change the line to `logfile /var/log/ha-log`", "curly quotes"),
    _replace("ha.cf", 8, "node node\u20132",
         "column 10 (en dash, U+2013), probably pasted: change the line to `node node-2`",
         "a dash of typographers"),
    _replace("ha.cf", 7, "node node1\u200b",
         "invisible zero width space (U+200B) in column 11: change the line to `node node1`", "a zero-width space"),
    _replace("ha.cf", 7, "node node\x001",
         "invisible control character (U+0000) in column 10: change the line to `node node1`",
         "a NUL"),
    _replace("ha.cf", 7, "node n\udcf6de1", "invalid UTF-8 in column 7", "a line in Latin-1"),
    _replace("ha.cf", 7, "node \ufeffnode1",
         "zero width no-break space (U+FEFF) in column 6: change the line to `node node1`",
         "a byte order mark in the middle"),
    _replace("ha.cf", 3, "deadtime 500ms\u2026", "column 15 (horizontal ellipsis, U+2026), probably pasted: "
         "change the line to `deadtime 500ms...`", "an ellipsis"),
    _replace("ha.cf", 6, "auto\\_failback on",
         "Markdown escape before _ in column 5: change the line to `auto_failback on`",
         "an escaped underscore"),
    _replace("ha.cf", 6, "auto_failback on \\\\ go home",
         "\\\\ in column 18 does not start a comment, only # does: "
         "change the line to `auto_failback on # go home`", "a comment behind two backslashes"),
    _replace("ha.cf", 7, "node node1 <== the master", "<== in column 12", "a comment behind an arrow"),
    _replace("ha.cf", 7, "node&nbsp;node1", "HTML entity &nbsp; in column 5: change the line to `node node1`",
         "an HTML entity"),
    _replace("ha.cf", 7, "n\u043ede node1", "column 2 looks like o but is a different letter", "a Cyrillic letter"),
    _replace("ha.cf", 7, "node node1 \\", "join the lines", "a backslash at the end in ha.cf"),
    _append("ha.cf", "crm maybe", "crm cannot be maybe", "a way of crm that is none"),
    _replace("ha.cf", 1, "logfile /var/log/" + "x" * 6000, "shorten it", "a line without end"),
]  # fmt: skip

AUTHKEYS = [
    _file("authkeys", _without("authkeys", 1), "auth 1", "no auth line"),
    _file("authkeys", "1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615\nauth 1\n", "top", "auth behind its key", at_line=2),
    _replace("authkeys", 1, "auth 2", "key 2 is not defined", "auth names no key"),
    _replace("authkeys", 1, "auth", "requires a key number", "auth without a number"),
    _replace("authkeys", 1, "auth one", "number", "auth in letters"),
    _replace("authkeys", 1, "Auth 1", "auth 1", "auth with a capital letter"),
    _replace("authkeys", 1, "auth1", "auth 1", "auth without a blank"),
    _replace("authkeys", 2, "1 sha-1 0576e27920f46d92", "sha1", "a method with a dash"),
    _replace("authkeys", 2, "1 sha512 0576e27920f46d92", "sha256", "a method not known"),
    _replace("authkeys", 2, "1 SHA1 0576e27920f46d92", "sha1", "a method in capitals"),
    _replace("authkeys", 2, "1 0576e27920f46d92", "md5, sha1, sha256", "a key without method"),
    _replace("authkeys", 2, "1", "has no method", "a number alone"),
    _replace("authkeys", 2, "1 sha1", "openssl", "a method without key"),
    _replace("authkeys", 2, "1 crc 0576e27920f46d92", "crc does not accept a key", "crc with a key"),
    _replace("authkeys", 2, "1 sha1 \u201c0576e27920f46d92\u201d", "column 8 is not printable ASCII",
         "a key in curly quotes"),
    _replace("authkeys", 2, "sha1 0576e27920f46d92", "number", "a key without its number"),
    _replace("authkeys", 2, "0576e27920f46d92", "NUMBER METHOD KEY", "a key alone"),
    _append("authkeys", "16 sha1 0576e27920f46d92", "15", "a key number too high"),
    _file("authkeys", "", "auth 1", "an empty authkeys"),
]  # fmt: skip

HARESOURCES = [
    # nodes and groups
    _replace("haresources", 1, "nod1 192.168.100.100/24 httpd", "node1", "an unknown node"),
    _replace("haresources", 1, "node1.example.com 192.168.100.100/24 httpd", "node1", "a node by its long name"),
    _replace("haresources", 1, "192.168.100.100/24 httpd", "preferred node", "no node"),
    _replace("haresources", 1, "node1", "at least one resource", "an empty group"),
    _replace("haresources", 2, "node2 192.168.100.100/24/eth0/192.168.100.255 named", "line 1", "a group's key twice"),
    _replace("haresources", 2, "node2 192.168.100.100 named", "line 1", "the same address in two groups"),
    _replace("haresources", 1, "node1 Filesystem::/dev/sdb1::/a\nnode2 Filesystem::/dev/sdb1::/b named", "line 1",
         "the same block device in two groups", at_line=2),
    _replace("haresources", 1, "node1 192.168.100.100 httpd node2 192.168.100.102", "new line", "two groups in a line"),
    _replace("haresources", 1, "node1 httpd 192.168.100.100/24 httpd", "twice", "a resource twice in a group"),
    # continuation and comments
    _replace("haresources", 1, "node1 192.168.100.100/24\n      Filesystem::/dev/sdb1::/mnt::ext4 httpd", "backslash",
         "no backslash before a continuation", at_line=2),
    _replace("haresources", 1, "node1 192.168.100.100/24\n   httpd", "backslash",
         "no backslash before a word", at_line=2),
    _replace("haresources", 1, "node1 192.168.100.100/24 http\\\nd", "a space before the backslash", "a word in two"),
    _replace("haresources", 1, "node1 192.168.100.100/24 \\ \n   httpd", "space", "a blank behind the backslash"),
    _replace("haresources", 1, "node1 192.168.100.100/24 \\ # the address\n   httpd", "comment",
         "a comment behind the backslash"),
    _replace("haresources", 1, "node1 192.168.100.100/24 \\\n# the web server\n   httpd", "line 1",
         "a comment line in a continued group", at_line=2),
    _replace("haresources", 2, "node2 192.168.100.101/24 named \\", "no continuation", "a backslash at the end"),
    _replace("haresources", 1, "node1 192.168.100.100/24 \\\\\n   httpd",
         "double backslash in column 26, but a continuation takes only one: change the line to "
         "`node1 192.168.100.100/24 \\`", "a doubled backslash before a continuation"),
    _replace("haresources", 1, "node1 192.168.100.100/24 httpd \\\\ the site",
         "line to `node1 192.168.100.100/24 httpd # the site`",
         "a comment behind two backslashes in haresources"),
    _replace("haresources", 1, "node1 192.168.100.100/24 \\ httpd", "last character", "a backslash in the middle"),
    _replace("haresources", 1, "\\# web\nnode1 192.168.100.100/24 httpd", "line to `# web`",
         "an escaped comment in haresources"),
    # addresses
    _replace("haresources", 1, "node1 192.168.100.300/24 httpd", "255", "an octet too large"),
    _replace("haresources", 1, "node1 192.168.100/24 httpd", "four", "an address of three numbers"),
    _replace("haresources", 1, "node1 192.168.100.010/24 httpd", "192.168.100.10", "an octal octet"),
    _replace("haresources", 1, "node1 192.168.100.100/eth0 httpd", "192.168.100.100/24/eth0", "a device for the mask"),
    _replace("haresources", 1, "node1 192.168.100.100/33 httpd", "1 to 32", "a mask too long"),
    _replace("haresources", 1, "node1 192.168.100.255/24 httpd", "broadcast", "the subnet's broadcast address"),
    _replace("haresources", 1, "node1 192.168.100.0/24 httpd", "subnet", "the subnet itself"),
    _replace("haresources", 1, "node1 192.168.100.254/24 httpd", "ping node", "the ping node's address"),
    _replace("haresources", 1, "node1 224.0.0.5/24 httpd", "multicast", "a multicast address"),
    _replace("haresources", 1, "node1 127.0.0.5/8 httpd", "reach", "a loopback address"),
    # IPv6
    _replace("haresources", 1, "node1 fe80::1/64 httpd", "fe80::1/64/eth0", "a link-local address without its device"),
    _replace("haresources", 1, "node1 IPv6addr::fe80::1%eth0/64 httpd", "fe80::1/64/eth0", "a zone for the device"),
    _replace("haresources", 1, "node1 [2001:db8::5]/64 httpd", "use 2001:db8::5", "brackets as in a URL"),
    _replace("haresources", 1, "node1 IPv6addr httpd", "IPv6addr::2001:db8::5/64", "IPv6addr without an address"),
    _replace("haresources", 1, "node1 IPv6addr:2001:db8::5/64", "IPv6addr::2001:db8::5/64",
         "one colon behind IPv6addr"),
    _replace("haresources", 1, "node1 ipv6addr::2001:db8::5/64", "IPv6addr::2001:db8::5/64",
         "IPv6addr in small letters"),
    _replace("haresources", 1, "node1 IPv6addr\uff1a\uff1a2001:db8::5/64", "line to `node1 IPv6addr::2001:db8::5/64`",
         "full-width colons"),
    _replace("haresources", 1, "node1 IPv6addr::192.168.100.7/24", "IPaddr2::192.168.100.7/24", "IPv4 for IPv6addr"),
    _replace("haresources", 1, "node1 IPaddr::2001:db8::5/64", "IPv6addr::2001:db8::5/64", "IPv6 for IPaddr"),
    _replace("haresources", 1, "node1 IPv6addr::2001:db8::5/64::eth0", "IPv6addr::2001:db8::5/64/eth0",
         "colons for the slash before the device"),
    _replace("haresources", 1, "node1 IPv6addr::2001:db8::5::64", "2001:db8::5/64/eth0", "colons for the slash"),
    _replace("haresources", 1, "node1 2001:db8::5::1/64", "once", "two gaps"),
    _replace("haresources", 1, "node1 2001:db8:5/64", "eight groups", "an IPv6 address too short"),
    _replace("haresources", 1, "node1 2001:db8::g/64", "eight groups", "a letter that is no digit"),
    _replace("haresources", 1, "node1 2001:db8::5/129", "1 to 128", "an IPv6 prefix too long"),
    _replace("haresources", 1, "node1 2001:db8::5/eth0", "2001:db8::5/64/eth0", "a device for the length"),
    _replace("haresources", 1, "node1 2001:db8::5/64/eth0/2001:db8::ffff", "use 2001:db8::5/64/eth0",
         "a broadcast address of IPv6"),
    _replace("haresources", 1, "node1 2001:db8::5/64//", "empty field", "an empty part of an IPv6 address"),
    _replace("haresources", 1, "node1 2001:db8::/64", "subnet 2001:db8::/64", "the IPv6 subnet itself"),
    _replace("haresources", 1, "node1 ff02::1/64", "multicast", "an IPv6 multicast address"),
    _replace("haresources", 1, "node1 ::1/128", "reach", "the IPv6 loopback address"),
    _replace("haresources", 1, "node1 IPv6addr::::/64", "exactly one ::", "the unspecified address"),
    _replace("haresources", 1, "node1 ::ffff:192.168.100.7/120", "use 192.168.100.7", "an IPv4-mapped address"),
    _replace("haresources", 1, "node1 cafe::1/64", "2000::/3", "an IPv6 address of no network"),
    _replace("haresources", 1, "node1 2001:db8::5/64 IPv6addr::2001:DB8:0::5", "already used",
         "two spellings of one address"),
    _replace("haresources", 1, "2001:db8::5/64 httpd", "preferred node", "no node before an IPv6 address"),
    _replace("haresources", 1, "node1 IPaddr::192.168.100.100::24::eth0 httpd", "IPaddr::192.168.100.100/24/eth0",
         "colons for slashes"),
    _replace("haresources", 1, "node1 IPaddr2 httpd", "no address", "IPaddr2 without an address"),
    # resources
    _replace("haresources", 1, "node1 192.168.100.100/24 Filesystem:/dev/sdb1:/mnt:ext4 httpd",
         "Filesystem::/dev/sdb1::/mnt::ext4", "single colons"),
    _replace("haresources", 1, "node1 OCF::Filesystem::data", "conf/OCF/Filesystem/data", "the wrapper"),
    _replace("haresources", 1, "node1 ocf:heartbeat:IPaddr2::ip=192.168.100.101", "the virtual IP directly", "VIP"),
    _replace("haresources", 1, "node1 ocf::heartbeat::Filesystem", "use ocf:heartbeat:Filesystem", "::"),
    _replace("haresources", 1, "node1 ocf:Filesystem", "use ocf:heartbeat:Filesystem", "no provider"),
    _replace("haresources", 1, "node1 ocf:heartbeat:Filesystem::/dev/sdb1", "use NAME=VALUE", "no name"),
    _replace("haresources", 1, "node1 192.168.100.100/24 systemd::apache2", "use systemd:apache2", "a unit with ::"),
    _replace("haresources", 1, "node1 192.168.100.100/24 systemd:apache2::fast", "takes none", "a unit with arguments"),
    _replace("haresources", 1, "node1 192.168.100.100/24 service:apache2", "use systemd:apache2",
         "Pacemaker's class"),
    _replace("haresources", 1, "node1 192.168.100.100/24 /etc/init.d/httpd", "by name", "a script by its path"),
    _replace("haresources", 1, "node1 192.168.100.100/24 httpd,named", "spaces", "resources with a comma"),
    _replace("haresources", 1, 'node1 192.168.100.100/24 "httpd"', "quotes", "a quoted resource"),
    _replace("haresources", 1, "node1 192.168.100.100/24 bind", "named", "the service's other name"),
    _replace("haresources", 1, "node1 192.168.100.100/24 httpds", "httpd", "a misspelt script"),
    _replace("haresources", 1, "node1 192.168.100.100/24 frobnicator", "start, stop and status", "a script of nobody"),
    _replace("haresources", 1, "node1 192.168.100.100/24\u00a0httpd", "line to `node1 192.168.100.100/24 httpd`",
         "a no-break space in haresources"),
]  # fmt: skip

GROUPS = "groups:\n  192.168.100.100: {exclusive: true}\n"

HBCORE_YAML = [
    _replace("hbcore.yaml", 1, "profile: standard", "schema: 1", "no schema", at_line=0),
    _replace("hbcore.yaml", 1, "schema: 9", "schema: 1", "a schema to come"),
    _append("hbcore.yaml", "two_node: fenced", "two_node in the file is not supported", "a mode to come"),
    _append("hbcore.yaml", "profil: vm", "profile", "a misspelt key"),
    # times
    _append("hbcore.yaml", "profile: fst", "did you mean fast", "a misspelt profile"),
    _append("hbcore.yaml", "profile: slow", "standard, fast, vm, wan", "a profile not known"),
    _append("hbcore.yaml", "profile: [fast]", "values: standard, fast", "a list of profiles"),
    _append("hbcore.yaml", "profile: fast", "keepalive 100ms (ha.cf:2) and deadtime 500ms (ha.cf:3)",
         "a profile beside other times"),
    _append("hbcore.yaml", "timing: {keepalive: 100ms}", "ha.cf:2", "a time in two files"),
    _append("hbcore.yaml", "timing: {deadping: 150ms}", "201ms", "deadping in yaml under twice keepalive"),
    _append("hbcore.yaml", "timing: {deadping: 2x}", "must be a duration", "an unknown unit in yaml"),
    _append("hbcore.yaml", "timing:\n  deadping: soon", "must be a duration", "a time in letters in yaml", at_line=4),
    _append("hbcore.yaml", "timing: {deadping: 0}", "cannot be 0", "no deadping at all"),
    _append("hbcore.yaml", "timing: {deadping: }", "must be a duration", "a time without a value in yaml"),
    _append("hbcore.yaml", "timing: {deadtme: 1}", "deadtime", "a misspelt time"),
    _append("hbcore.yaml", "timing: fast", "key: value", "a profile for timing"),
    # the guard
    _replace("hbcore.yaml", 2, "guard: maybe", "auto, required, off", "a guard not known"),
    _replace("hbcore.yaml", 2, "guard: on", "did you mean auto", "a guard as a switch"),
    _replace("hbcore.yaml", 2, "guard: require", "did you mean required", "a misspelt guard"),
    _append("hbcore.yaml", "groups:\n  192.168.100.100: {exclusive: true, guard: required}", "only non-exclusive",
         "a guard for an exclusive group", at_line=4),
    _file("hbcore.yaml", "schema: 1\nguard: required\n" + GROUPS + "  192.168.100.101: {exclusive: true}\n",
           "nothing to guard", "a guard where all groups are exclusive", at_line=2),
    _append("hbcore.yaml", "groups:\n  192.168.100.100: {gaurd: off}", "guard",
         "a misspelt word of a group", at_line=4),
    _append("hbcore.yaml", "groups:\n  192.168.100.100: {guard: none}", "auto, required, off", "no guard", at_line=4),
    # groups
    _append("hbcore.yaml", "groups:\n  192.168.100.100: {exclusive: medium}", "true or false", "not a boolean",
         at_line=4),
    _append("hbcore.yaml", "groups:\n  192.168.100.10: {exclusive: false}", "did you mean 192", "a group of nobody",
         at_line=4),
]  # fmt: skip

INVALID_CONFIGS: tuple[InvalidConfig, ...] = (*HA_CF, *AUTHKEYS, *HARESOURCES, *HBCORE_YAML)
