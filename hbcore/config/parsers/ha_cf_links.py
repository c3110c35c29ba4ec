"""Parse the heartbeat links in ha.cf: multicast, unicast, broadcast and serial.

As in heartbeat, the first link of a medium fixes the `udpport` or `baud` for all links of that medium. As in `ha_cf`,
an invalid line is reported once, and the result contains only valid links.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from ipaddress import IPv6Address

from hbcore.config.syntax import values
from hbcore.config.syntax.lines import ProblemReport, split_words
from hbcore.config.syntax.values import ParseFailure
from hbcore.model.config import LinkConfig, Media, SourceLocation
from hbcore.model.heartbeat import MAX_LINKS
from hbcore.model.serial_timing import BAUD_RATES, DEFAULT_BAUD

DEFAULT_PORT = 694  # ha-cluster/udp
MCAST_FIELDS = ("interface", "group", "port", "ttl", "loop")
MCAST_EXAMPLE = ("eth0", "225.0.0.1", "694", "1", "0")
MCAST6_EXAMPLE = ("eth0", "ff05::694", "694", "1", "0")
MCAST6_SCOPES = (2, 4, 5, 8)  # as in heartbeat: link-, admin-, site- and organization-local
MAX_TTL = 4  # heartbeat rejects larger values, despite its manual
EXAMPLES = {
    "mcast": "mcast " + " ".join(MCAST_EXAMPLE),
    "mcast6": "mcast6 " + " ".join(MCAST6_EXAMPLE),
    "ucast": "ucast eth0 192.168.1.2",
    "ucast6": "ucast6 eth0 fd00::2",
    "bcast": "bcast eth0",
    "udp": "bcast eth0",
    "serial": "serial /dev/ttyS0",
    "udpport": "udpport 694",
    "baud": f"baud {DEFAULT_BAUD}",
}
# Settings that apply only to later lines, and the media that they affect.
MEDIA_BY_SETTING = {"udpport": (Media.UCAST, Media.BCAST, Media.UCAST6), "baud": (Media.SERIAL,)}


# (line number, option, word, parser) -> the parsed value, or None after reporting the failure.
ParseValue = Callable[[int, str, str, Callable[[str], object]], object]
# The same for the last of several words.
ParseSingleValue = Callable[[int, str, list[str], Callable[[str], object]], object]


class LinkParser:
    """A parser for the link directives. `handlers` maps each directive to a method that updates `links`."""

    def __init__(self, report: ProblemReport, parse_value: ParseValue, parse_single_value: ParseSingleValue) -> None:
        self.links: list[LinkConfig] = []
        self._report = report
        self._parse_value = parse_value
        self._parse_single_value = parse_single_value
        self._settings: dict[str, tuple[int, int]] = {}  # udpport, baud -> value, line
        self.handlers: dict[str, Callable[[int, str, list[str]], None]] = {
            "mcast": self._parse_mcast,
            "mcast6": self._parse_mcast,
            "ucast": self._parse_ucast,
            "ucast6": self._parse_ucast,
            "bcast": self._parse_bcast,
            "udp": self._parse_bcast,
            "serial": self._parse_serial,
            "udpport": self._parse_setting,
            "baud": self._parse_setting,
        }

    def finish(self) -> None:
        """Report `udpport` and `baud` settings that have no effect. Call this after the last line."""
        if "udpport" in self._settings and not self._find_affected_links("udpport"):
            port, line = self._settings["udpport"]
            if mismatched := [link for link in self.links if link.is_multicast and link.port != port]:
                self._report.warning(line, "udpport-mcast", port=port, mcast=mismatched[0].port)
        if "baud" in self._settings and not self._find_affected_links("baud"):
            self._report.note(self._settings["baud"][1], "ignored-baud")

    # -- Directives ----------------------------------------------------------------------------------------------------

    def _parse_mcast(self, line: int, option: str, words: list[str]) -> None:
        ipv6 = option == "mcast6"
        if not self._check_fields(line, option, words, MCAST_FIELDS, MCAST6_EXAMPLE if ipv6 else MCAST_EXAMPLE):
            return
        # heartbeat selects the interface of a multicast link by its address, so a label works there.
        device = self._parse_value(line, option, values.split_label(words[0])[0], values.parse_device)
        group = device and self._parse_value(line, option, words[1], _parse_mcast_ipv6 if ipv6 else _parse_mcast_ipv4)
        port = group and self._parse_value(line, f"{option} port", words[2], lambda w: values.parse_int(w, 1, 65535))
        ttl = port and self._parse_value(line, f"{option} ttl", words[3], lambda w: values.parse_int(w, 1, MAX_TTL))
        loop = ttl and self._parse_value(line, f"{option} loop", words[4], lambda w: values.parse_int(w, 0, 1))
        if loop is None or not isinstance(port, int) or not isinstance(ttl, int):
            return
        if str(group).startswith("224.0.0."):
            self._report.warning(line, "mcast-reserved", group=str(group))
        self._add_link(line, Media(option), str(device), str(group), port, ttl, loop == 1)

    def _parse_ucast(self, line: int, option: str, words: list[str]) -> None:
        if len(words) == 3 and words[2].isdigit():
            corrected = " ".join([option, *words[:2]])
            self._report.warning(line, "ucast-port", option=option, value=words[2], suggestion=corrected)
            words = words[:2]
        example = EXAMPLES[option].split()[1:]
        if not self._check_fields(line, option, words, ("interface", "peer address"), example):
            return
        device = self._parse_value(line, option, words[0], values.parse_device)
        parser = _parse_peer_ipv4 if option == "ucast" else lambda word: _parse_peer_ipv6(word, str(device))
        if device is None:
            return
        target = resolve_host(line, words[1], self._report, ipv6=option == "ucast6")
        if target != words[1] and (target.startswith("127.") or target == "::1"):
            self._report.warning(line, "ucast-loopback", value=words[1], address=target)  # as Debian lists its own name
        elif (peer := self._parse_value(line, option, target, parser)) is not None:
            self._add_link(line, Media(option), str(device), str(peer), self._get_port(Media(option)))

    def _parse_bcast(self, line: int, option: str, words: list[str]) -> None:
        if option == "udp":
            self._report.warning(line, "udp-deprecated", suggestion=" ".join(["bcast", *words]))
        for word in split_values(words):
            if not isinstance(values.parse_ipv4(word), ParseFailure):
                self._report.error(line, "link-interface-expected", option=option, value=word, suggestion="bcast eth0")
                return
            if (device := self._parse_value(line, option, word, values.parse_device)) is None:
                return
            self._add_link(line, Media.BCAST, str(device), "", self._get_port(Media.BCAST))

    def _parse_serial(self, line: int, option: str, words: list[str]) -> None:
        for word in split_values(words):
            if (path := self._parse_value(line, option, word, values.parse_path)) is None:
                return
            self._add_link(line, Media.SERIAL, str(path), "", 0, baud=self._get_baud())

    def _parse_setting(self, line: int, option: str, words: list[str]) -> None:
        """Parse a `udpport` or `baud` line, and warn if an earlier link keeps another value."""
        parser = _parse_port if option == "udpport" else _parse_baud
        value = self._parse_single_value(line, option, split_values(words), parser)
        if not isinstance(value, int):
            return
        if earlier := next(
            (link for link in self._find_affected_links(option) if value not in (link.port, link.baud)), None
        ):
            self._report.warning(
                line,
                "setting-after-link",
                option=option,
                medium=earlier.media,
                other=earlier.location.line,
                value=earlier.port or earlier.baud,
            )
        elif option in self._settings:
            self._report.warning(line, "repeated", option=option, other=self._settings[option][1])
        self._settings[option] = (value, line)

    # -- Helpers -------------------------------------------------------------------------------------------------------

    def _get_port(self, media: Media) -> int:
        ports = (link.port for link in self.links if link.media is media)
        return next(ports, self._settings.get("udpport", (DEFAULT_PORT, 0))[0])

    def _get_baud(self) -> int:
        rates = (link.baud for link in self._find_affected_links("baud"))
        return next(rates, self._settings.get("baud", (DEFAULT_BAUD, 0))[0])

    def _find_affected_links(self, option: str) -> list[LinkConfig]:
        return [link for link in self.links if link.media in MEDIA_BY_SETTING[option]]

    def _check_fields(
        self, line: int, option: str, words: list[str], names: Sequence[str], example: Sequence[str]
    ) -> bool:
        """Return whether `words` has the fields in `names`, and report an error if not. Further ones are ignored.

        heartbeat separates these fields by whitespace only, not by commas.
        """
        if "," in "".join(words):
            self._report.error(line, "link-comma", option=option, suggestion=" ".join([option, *split_values(words)]))
        elif values.is_ipv6(words[0]) or not isinstance(values.parse_ipv4(words[0]), ParseFailure):
            self._report.error(
                line,
                "link-interface-expected",
                option=option,
                value=words[0],
                suggestion=" ".join([option, "eth0", *words]),
            )
        elif len(words) < len(names):
            first_missing = 1 if names[1] == "group" and len(words) > 1 and words[1].isdigit() else len(words)
            missing = names[first_missing : first_missing + len(names) - len(words)]
            corrected = " ".join(
                [
                    option,
                    *words[:first_missing],
                    *example[first_missing : first_missing + len(missing)],
                    *words[first_missing:],
                ]
            )
            self._report.error(
                line, "link-field-missing", option=option, missing=", ".join(missing), suggestion=corrected
            )
        else:
            if extra := " ".join(words[len(names) :]):
                self._report.warning(line, "link-extra-field", option=option, value=extra, names=", ".join(names))
            return True
        return False

    def _add_link(
        self,
        line: int,
        media: Media,
        device: str,
        target: str,
        port: int,
        ttl: int = 1,
        loop: bool = False,
        baud: int = 0,
    ) -> None:
        key = (media, device, target, port)
        if duplicate := next(
            (link for link in self.links if (link.media, link.device, link.target, link.port) == key), None
        ):
            self._report.warning(line, "link-duplicate", other=duplicate.location.line)
            return
        if len(self.links) >= MAX_LINKS:
            self._report.error(line, "too-many-links", limit=MAX_LINKS)
            return
        names = {link.name for link in self.links}
        stem = device.rpartition("/")[2]
        candidates = (stem if n == 1 else f"{stem}#{n}" for n in range(1, MAX_LINKS + 2))
        name = next(c for c in candidates if c not in names)
        self.links.append(
            LinkConfig(name, media, device, target, port, ttl, loop, SourceLocation(self._report.file, line), baud)
        )


def split_values(words: list[str]) -> list[str]:
    """Split the values of a directive at whitespace and commas, as heartbeat does."""
    return split_words(" ".join(words).replace(",", " "))


def resolve_host(line: int, word: str, report: ProblemReport, *, ipv6: bool) -> str:
    """Return the address that /etc/hosts has for the name `word`, with a note, or else `word` itself.

    heartbeat also asked DNS. hbcored does not, because it must be able to start during an outage.
    """
    address = values.lookup_host(word, ipv6=ipv6) if word[0].isalpha() and ":" not in word else None
    if address is not None:
        report.note(line, "host-resolved", value=word, address=address)
    return address or word


def _parse_port(word: str) -> int | ParseFailure:
    return values.parse_int(word, 1, 65535)


def _parse_baud(word: str) -> int | ParseFailure:
    if (rate := values.parse_int(word, 0, max(BAUD_RATES))) in BAUD_RATES:
        return rate
    return values.make_failure("not-one-of", value=word, allowed=", ".join(map(str, BAUD_RATES)))


def _parse_peer_ipv4(word: str) -> str | ParseFailure:
    address = values.parse_host_ipv4(word)
    if isinstance(address, ParseFailure) and address.code == "ipv4-bad":
        return values.make_failure("ucast-hostname", value=word)
    if isinstance(address, ParseFailure) and address.code == "ipv4-multicast":
        return values.make_failure("ucast-multicast", value=word)
    if isinstance(address, ParseFailure) and address.code == "ipv6-unsupported":
        return values.make_failure("ucast-ipv6-address", value=word)
    return address


def _parse_peer_ipv6(word: str, device: str) -> str | ParseFailure:
    """Parse a peer's IPv6 address and remove its `%zone` suffix, which must equal `device` if present."""
    bare, percent, scope = word.partition("%")
    if percent and scope != device:
        return values.make_failure("ucast6-scope", value=word, suggestion=f"{bare}%{device}", device=device)
    address = values.parse_host_ipv6(bare)
    if isinstance(address, ParseFailure) and not isinstance(values.parse_ipv4(bare), ParseFailure):
        return values.make_failure("ucast6-ipv4-address", value=word)
    if isinstance(address, ParseFailure) and address.code == "ipv4-multicast":
        return values.make_failure("ucast6-multicast", value=word)
    if isinstance(address, ParseFailure) and address.code == "ipv6-bad" and ":" not in bare:
        return values.make_failure("ucast-hostname", value=word)
    return address


def _parse_mcast_ipv4(word: str) -> str | ParseFailure:
    address = values.parse_ipv4(word)
    if isinstance(address, ParseFailure):
        return values.make_failure("mcast-ipv6-group", value=word) if address.code == "ipv6-unsupported" else address
    if not 224 <= int(address.partition(".")[0]) <= 239:
        return values.make_failure("mcast-group", value=word)
    return address


def _parse_mcast_ipv6(word: str) -> str | ParseFailure:
    """Parse an IPv6 multicast group.

    As in heartbeat, it must be permanent or transient, with a scope wider than interface-local and narrower than
    global.
    """
    try:
        group = IPv6Address(word)
    except ValueError:
        return values.make_failure("mcast6-group", value=word)
    flags = group.packed[1] >> 4
    scope = group.packed[1] & 15
    if group.packed[0] != 0xFF or flags > 1 or not any(group.packed[2:]):
        return values.make_failure("mcast6-group", value=word)
    if scope not in MCAST6_SCOPES:
        return values.make_failure(
            "mcast6-scope", value=word, suggestion=IPv6Address(b"\xff" + bytes([5]) + group.packed[2:])
        )
    return str(group)
