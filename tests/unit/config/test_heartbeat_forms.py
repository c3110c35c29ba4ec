"""Questionable forms that heartbeat 3.0.6 runs. Each must mean the same as its clean equivalent.

The ha.cf and authkeys cases were checked by starting Debian's heartbeat, and the addresses with its IPaddr2 script.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.config.edit import group_edit
from hbcore.config.parsers import authkeys, ha_cf, haresources
from hbcore.config.syntax import values
from hbcore.model.config import Address, Problem, Severity

KEY = "6b1f0c9a7e2d4f58b3a1c0d9e8f70615"
LINK = "bcast eth0\n"


def list_codes(problems: tuple[Problem, ...], severity: Severity = Severity.WARNING) -> list[str]:
    return [problem.code for problem in problems if problem.severity is severity]


def parse_settings(text: str) -> tuple[object, tuple[Problem, ...]]:
    """Return the settings of an ha.cf without line numbers, and its problems."""
    parsed, problems = ha_cf.parse(f"node a b\n{text}\n")
    links = [(link.media, link.device, link.target, link.port, link.baud) for link in parsed.links]
    words = [entry.word for entry in (*parsed.nodes, *parsed.pings)]
    return (links, words, {name: ns for name, (ns, _) in parsed.times.items()}, parsed.auto_failback), problems


@pytest.mark.parametrize(
    ("text", "equivalent", "codes"),
    [
        (LINK + "udp eth0", LINK, ["udp-deprecated", "link-duplicate"]),
        (LINK + "udpport 696", LINK, ["setting-after-link"]),
        (LINK + "udpport 696\nbcast eth1", "bcast eth0 eth1", ["setting-after-link"]),
        ("serial /dev/ttyS0\nbaud 115200", "serial /dev/ttyS0", ["setting-after-link"]),
        ("udpport 1 695\n" + LINK, "udpport 695\n" + LINK, ["too-many-values"]),
        ("udpport 695;\n" + LINK, "udpport 695\n" + LINK, ["value-trailing"]),
        ("ucast eth0 10.0.0.2 695", "ucast eth0 10.0.0.2", ["ucast-port"]),
        ("mcast eth0 225.0.0.1 694 1 0 0", "mcast eth0 225.0.0.1 694 1 0", ["link-extra-field"]),
        ("mcast eth0:0 225.0.0.1 694 1 0", "mcast eth0 225.0.0.1 694 1 0", []),
        (LINK + "node B", LINK, ["node-duplicate"]),
        (LINK + "deadtime 10 20", LINK + "deadtime 20", ["too-many-values"]),
        (LINK + "keepalive 100msecs", LINK + "keepalive 100ms", ["value-trailing"]),
        (LINK + "ping\nwatchdog", LINK, ["no-value", "no-value"]),
        (LINK + "compression_threshold 2(K)", LINK, ["value-trailing"]),
        (LINK + "quorum_server q", LINK, ["ignored-quorum-server"]),
        (LINK + "nice_failback on", LINK + "auto_failback off", ["nice-failback"]),
        (LINK + "auto_failback on\nnice_failback on", LINK + "auto_failback on", ["nice-failback"]),
    ],
)
def test_ha_cf_form_has_heartbeats_meaning(text: str, equivalent: str, codes: list[str]) -> None:
    settings, problems = parse_settings(text)
    assert (settings, ()) == parse_settings(equivalent)
    assert (list_codes(problems), list_codes(problems, Severity.ERROR)) == (codes, [])


def test_late_udpport_applies_to_a_medium_without_earlier_links() -> None:
    parsed, _ = ha_cf.parse("udpport 695\nucast eth0 10.0.0.2\nudpport 696\nucast eth1 10.1.0.2\nbcast eth1\n")
    assert [link.port for link in parsed.links] == [695, 695, 696]


def test_host_names_are_resolved_only_through_the_hosts_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(values, "HOSTS_FILE", tmp_path / "hosts")
    values.HOSTS_FILE.write_text("127.0.1.1 a\nfd00::2 b\n10.0.0.2 b.example.com B\n10.0.0.254 router # gateway\n")
    settings, problems = parse_settings("ucast eth0 a\nucast eth0 b\nucast6 eth0 b\nping router")
    assert settings == parse_settings("ucast eth0 10.0.0.2\nucast6 eth0 fd00::2\nping 10.0.0.254")[0]
    assert (list_codes(problems), list_codes(problems, Severity.ERROR)) == (["ucast-loopback"], [])
    assert list_codes(parse_settings(LINK + "ping gateway")[1], Severity.ERROR) == ["ping-hostname"]


@pytest.mark.parametrize(
    ("text", "secret", "code"),
    [
        (f"auth 1\n1 sha1 {KEY} more words", KEY, "key-contains-space"),
        (f'auth 1\n1 sha1 "{KEY}"', f'"{KEY}"', "key-quotes"),
        (f"auth 1\n1 sha1 #{KEY}", f"#{KEY}", "key-comment"),
        (f"auth 1 sha1\n1 sha1 {KEY}", KEY, "auth-extra-field"),
        (f"auth 1\nauth 2\n1 sha1 {KEY[::-1]}\n2 md5 {KEY}", KEY, "repeated"),
        (f"auth 1\n1 sha1 {KEY[::-1]}\n1 md5 {KEY}", KEY, "key-duplicate"),
    ],
)
def test_authkeys_form_selects_heartbeats_key(text: str, secret: str, code: str) -> None:
    keys, problems = authkeys.parse(text)
    assert keys is not None and keys.signing_key.secret == secret.encode()
    assert list_codes(problems) == [code] and KEY not in repr(problems)


@pytest.mark.parametrize("agent", ["", "IPaddr::", "IPaddr2::"])
@pytest.mark.parametrize(
    ("fields", "expected", "codes"),
    [
        ("24/eth0:7", Address("10.0.0.1", 24, "eth0", label="7"), []),
        ("255.255.254.0/bond0.5:web/10.0.1.255", Address("10.0.0.1", 23, "bond0.5", "10.0.1.255", "web"), []),
        ("24/", Address("10.0.0.1", 24), []),
        ("24//10.0.0.255", Address("10.0.0.1", 24, None, "10.0.0.255"), []),
        ("24/10.0.0.255/eth1", Address("10.0.0.1", 24, None, "10.0.0.255"), ["ip-fields-ignored"]),
        ("24/eth0/10.0.0.254", Address("10.0.0.1", 24, "eth0", "10.0.0.254"), ["ip-broadcast-unusual"]),
        ("24/eth0/10.9.9.255", Address("10.0.0.1", 24, "eth0", "10.9.9.255"), ["ip-broadcast-unusual"]),
        ("24/eth0/255.255.255.255", Address("10.0.0.1", 24, "eth0", "255.255.255.255"), ["ip-broadcast-unusual"]),
    ],
)
def test_address_form_has_heartbeats_meaning(agent: str, fields: str, expected: Address, codes: list[str]) -> None:
    (group,), problems = haresources.parse(f"a {agent}10.0.0.1/{fields}\n")
    assert (group.resources[0].address, list_codes(problems)) == (expected, codes)


@pytest.mark.parametrize(
    ("text", "equivalent", "code"),
    [
        ("a Delay::::5::\n", "a Delay::5\n", "args-empty-ignored"),
        ("a httpd#web\n", "a httpd\n", "comment-truncates-value"),
        ("a httpd \\\n\nb named\n", "a httpd\n\nb named\n", "continuation-unterminated"),
        ("a httpd \\\n\n", "a httpd\n", "continuation-unterminated"),
    ],
)
def test_group_form_has_heartbeats_meaning_and_can_be_edited(text: str, equivalent: str, code: str) -> None:
    def parse_after_edit(before: str) -> object:
        files = group_edit.add(group_edit.GroupFiles(before, ""), ["b", "10.0.0.9"], "")
        files = group_edit.edit(files, 0, group_edit.GroupEdit(added=[(0, "nginx")]))
        return [replace(group, line=0, resource_lines=()) for group in haresources.parse(files.haresources)[0]]

    groups, problems = haresources.parse(text)
    assert (groups, list_codes(problems)) == (haresources.parse(equivalent)[0], [code])
    assert parse_after_edit(text) == parse_after_edit(equivalent)
