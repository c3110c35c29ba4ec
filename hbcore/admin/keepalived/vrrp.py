"""Read the VRRP instances of one node, as keepalived applies them.

The result differs from what the file seems to say wherever keepalived drops or overrides a setting. Each such case is
reported, because the administrator may believe that the setting works.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from enum import StrEnum
from urllib.parse import quote

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.keepalived.routes import Route, read_route
from hbcore.admin.keepalived.scripts import ScriptReader
from hbcore.admin.keepalived.syntax import Directive, ImportReport, merge_global_defs
from hbcore.config.syntax.values import split_label
from hbcore.model.config import SECOND, Address, CheckDef, CheckKind, SourceLocation

OWNER_PRIORITY = 255  # the address owner (RFC 5798, 5.2.4), whose priority no weight changes
MAX_WEIGHT = 254
MAX_PROCESS_NAME_BYTES = 15  # the kernel truncates the name that pgrep(1) compares
NOTIFY_KEYWORDS = ("notify_master", "notify_backup", "notify_fault", "notify_stop", "notify")
DEVICE_PATTERN = r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,14}"


class DropReason(StrEnum):
    """Why keepalived ignores a tracked check. The message code is "import-dropped-" and the value."""

    UNDEFINED = "undefined"
    DEFINED_LATER = "defined-later"
    ADDRESS_OWNER = "weighted-at-priority-255"
    SYNC_GROUP = "weighted-in-sync-group"


class Tracker(Struct, frozen=True):
    """A script, process or interface that an instance tracks.

    Attributes:
        check: Its translation; None if it is undefined.
        weight: 0 puts the instance into FAULT on failure. A positive weight is added to the priority while the check
            passes, and a negative one while it fails.
        location: The line that tracks it.
    """

    name: str
    check: CheckDef | None
    weight: int
    location: SourceLocation
    dropped: DropReason | None = None


class NotifyScript(Struct, frozen=True):
    """A notify script. `keyword` is one of NOTIFY_KEYWORDS, and `user` is "" for root."""

    keyword: str
    argv: tuple[str, ...]
    user: str
    location: SourceLocation


class Instance(Struct, frozen=True):
    """A `vrrp_instance` on one node.

    Attributes:
        master_down_s: How long a backup waits for an advertisement before it takes over.
        trackers: Its own, followed by those of its sync group.
        tracks_interface: A failure of `interface` puts the instance into FAULT.
    """

    name: str
    location: SourceLocation
    interface: str
    router_id: int
    priority: int
    starts_as_master: bool
    addresses: tuple[Address, ...]
    routes: tuple[Route, ...]
    preempt: bool
    preempt_delay_s: float
    master_down_s: float
    source_ip: str
    unicast_peers: tuple[str, ...]
    trackers: tuple[Tracker, ...]
    tracks_interface: bool
    notify_scripts: tuple[NotifyScript, ...]


class FailoverUnit(Struct, frozen=True):
    """Instances that move together: a `vrrp_sync_group` with its own notify scripts, or a single instance."""

    name: str
    location: SourceLocation
    instances: tuple[Instance, ...]
    notify_scripts: tuple[NotifyScript, ...] = ()

    @property
    def addresses(self) -> tuple[Address, ...]:
        return tuple(address for instance in self.instances for address in instance.addresses)


class _Definition(Struct, frozen=True):
    check: CheckDef
    weight: int
    block: Directive


class VrrpReader:
    """A reader of the VRRP part of one node's configuration.

    Args:
        root: The parsed file. Directives that are translated or reported are marked as handled.
        scripts: Reads its commands.
        report: Receives the problems.
        adjust_priority: Maps each instance's priority in the file to the one that this node has.
    """

    def __init__(
        self, root: Directive, scripts: ScriptReader, report: ImportReport, adjust_priority: Callable[[int], int] = int
    ) -> None:
        self._root = root
        self._report = report
        self._adjust_priority = adjust_priority
        self._scripts = scripts
        self._globals = merge_global_defs(root)
        self._down_adverts = report.read_int(self._globals, "vrrp_down_timer_adverts", default=3, low=1, high=100)
        self._sends_mail = self._read_smtp_alert(self._globals)
        self._definitions: dict[tuple[str, str], _Definition] = {}
        self._tracked: set[tuple[str, str]] = set()
        for block in root.take("vrrp_script", "vrrp_track_process"):
            self._define_check(block)

    def read_units(self) -> tuple[FailoverUnit, ...]:
        """Return the sync groups and the instances outside them, in the order of their first instances."""
        blocks = self._take_named("vrrp_instance")
        instances = {name: self._read_instance(name, block) for name, block in blocks.items()}
        units = {name: FailoverUnit(name, instance.location, (instance,)) for name, instance in instances.items()}
        for name, block in self._take_named("vrrp_sync_group").items():
            members = list(self._take_members(block, instances))
            if not members:
                self._report.warning(block.location, "import-unused", keyword=block.keyword, name=name)
                block.dismiss()
                continue
            for member in members[1:]:
                del units[member.name]
            units[members[0].name] = self._read_sync_group(name, block, members)
        for key, definition in self._definitions.items():
            if key not in self._tracked:
                block = definition.block
                self._report.warning(block.location, "import-unused", keyword=block.keyword, name=key[1])
        return tuple(units.values())

    def read_alert_urls(self, *, has_real_servers: bool) -> tuple[str, ...]:
        """Return an Apprise URL for each recipient of keepalived's mail. Call this after `read_units`.

        keepalived sends mail about instances only with `smtp_alert`, but about real servers by default.
        """
        recipients = self._globals.take_entries("notification_email")
        server = self._report.find(self._globals, "smtp_server", max_args=2)
        sender = self._report.find(self._globals, "notification_email_from")
        if not (recipients and server and server.args and (self._sends_mail or has_real_servers)):
            for unused in self._globals.take("notification_email", "notification_email_from", "smtp_server"):
                self._report.note(unused.location, "import-no-mail", keyword=unused.keyword)
            return ()
        host = f"[{server.args[0]}]" if ":" in server.args[0] else server.args[0]
        relay = quote(":".join((host, *server.args[1:2])), safe=":[]")
        from_address = sender.args[0] if sender and sender.args else "hbcored"
        from_address += "" if "@" in from_address else "@localhost"
        urls = []
        for entry in recipients:
            for recipient in (entry.keyword, *entry.args):
                mailbox = recipient if "@" in recipient else f"{recipient}@localhost"
                urls.append(f"mailto://{relay}/{_quote_mailbox(mailbox)}?from={_quote_mailbox(from_address)}")
        return tuple(urls)

    def _take_named(self, keyword: str) -> dict[str, Directive]:
        """Return the top-level blocks with this keyword by name. keepalived skips a second block of the same name."""
        blocks: dict[str, Directive] = {}
        for block in self._root.take(keyword):
            if len(block.args) != 1:
                self._report.error(block.location, "import-no-name", keyword=keyword)
                block.dismiss()
            elif (first := blocks.setdefault(block.args[0], block)) is not block:
                self._report.warning(block.location, "import-repeated", keyword=keyword, other=first.location.line)
                block.dismiss()
        return blocks

    def _read_smtp_alert(self, block: Directive) -> bool:
        directives = block.take("smtp_alert", "smtp_alert_vrrp")
        return any(directive.args[:1] not in (("false",), ("off",), ("no",)) for directive in directives)

    # -- Scripts -------------------------------------------------------------------------------------------------------

    def _define_check(self, block: Directive) -> None:
        report = self._report
        is_script = block.keyword == "vrrp_script"
        target = report.find(block, "script" if is_script else "process")
        if not block.args:
            report.error(block.location, "import-no-name", keyword=block.keyword)
        elif target is None:
            report.error(block.location, "import-missing", keyword="script" if is_script else "process")
        elif first := self._definitions.get(key := ("track_script" if is_script else "track_process", block.args[0])):
            report.warning(block.location, "import-repeated", keyword=block.keyword, other=first.block.location.line)
        else:
            check = self._read_script(block, target) if is_script else self._read_process(block, target)
            weight = report.find(block, "weight", max_args=2)
            self._definitions[key] = _Definition(check, self._parse_weight(weight, weight.args) if weight else 0, block)
            return
        block.dismiss()

    def _read_script(self, block: Directive, command: Directive) -> CheckDef:
        report = self._report
        interval_s = report.read_number(block, "interval", default=1) or 1
        timeout_s = report.read_number(block, "timeout", default=0) or interval_s
        script = self._scripts.read_check(block, command)
        return CheckDef(
            block.args[0],
            CheckKind.RUN,
            shlex.join(script.argv),
            round(interval_s * SECOND),
            round(timeout_s * SECOND),
            rise=report.read_int(block, "rise", default=1) or 1,
            fall=report.read_int(block, "fall", default=1) or 1,
            user=script.user,
        )

    def _read_process(self, block: Directive, process: Directive) -> CheckDef:
        if self._report.read_int(block, "quorum", default=1) != 1:
            self._report.error(block.location, "import-unsupported", keyword="quorum")
        if len(process.args) != 1 or not 0 < len(os.fsencode(process.args[0])) <= MAX_PROCESS_NAME_BYTES:
            self._report.error(process.location, "import-process-name", limit=MAX_PROCESS_NAME_BYTES)
        name = re.sub(r"([.+*?^$|()\[\]{}\\])", r"\\\1", "".join(process.args[:1]))
        return CheckDef(block.args[0], CheckKind.RUN, shlex.join(("pgrep", "-x", name)), SECOND, SECOND, 1, 1)

    def _parse_weight(self, directive: Directive, words: Sequence[str]) -> int:
        if "reverse" in words[1:]:
            self._report.error(directive.location, "import-unsupported", keyword="reverse")
        return int(self._report.parse_number(directive, words[0] if words else "", -MAX_WEIGHT, MAX_WEIGHT) or 0)

    def _read_notify_scripts(self, block: Directive) -> Iterator[NotifyScript]:
        for keyword in NOTIFY_KEYWORDS:
            directives = block.take(keyword)
            for later in directives[1:]:  # unlike other settings, the first one counts
                self._report.warning(
                    later.location, "import-repeated", keyword=keyword, other=directives[0].location.line
                )
            for directive in directives[:1]:
                script = self._scripts.read_notify(directive)
                if script.argv:
                    yield NotifyScript(keyword, script.argv, script.user, directive.location)

    # -- Tracking ------------------------------------------------------------------------------------------------------

    def _read_trackers(self, block: Directive) -> Iterator[Tracker]:
        for keyword in ("track_script", "track_process", "track_interface"):
            seen: dict[str, Directive] = {}
            for entry in block.take_entries(keyword):
                if (first := seen.setdefault(entry.keyword, entry)) is not entry:
                    self._report.warning(entry.location, "import-repeated", keyword=keyword, other=first.location.line)
                elif entry.args[:1] not in ((), ("weight",)):
                    self._report.reject_value(entry, entry.args[0])
                else:
                    yield self._read_tracker(keyword, entry, block)

    def _read_tracker(self, keyword: str, entry: Directive, block: Directive) -> Tracker:
        name = entry.keyword
        weight = self._parse_weight(entry, entry.args[1:]) if entry.args else None
        if keyword == "track_interface":
            return Tracker(name, make_link_check(name), weight or 0, entry.location)
        self._tracked.add((keyword, name))
        definition = self._definitions.get((keyword, name))
        if definition is None:
            return self._drop(Tracker(name, None, 0, entry.location), DropReason.UNDEFINED)
        tracker = Tracker(name, definition.check, definition.weight if weight is None else weight, entry.location)
        is_later = self._root.children.index(definition.block) > self._root.children.index(block)
        return self._drop(tracker, DropReason.DEFINED_LATER) if is_later else tracker

    def _drop(self, tracker: Tracker, reason: DropReason) -> Tracker:
        self._report.warning(tracker.location, f"import-dropped-{reason}", name=tracker.name)
        return replace(tracker, dropped=reason)

    def _drop_weighted(self, trackers: Sequence[Tracker], reason: DropReason) -> Iterator[Tracker]:
        for tracker in trackers:
            if tracker.dropped or not tracker.weight:
                yield tracker
            elif reason is DropReason.SYNC_GROUP and tracker.check and tracker.check.kind is CheckKind.LINK:
                yield replace(tracker, weight=0)  # an interface loses only its weight
            else:
                yield self._drop(tracker, reason)

    # -- Instances -----------------------------------------------------------------------------------------------------

    def _read_instance(self, name: str, block: Directive) -> Instance:
        report = self._report
        interface = report.read_word(block, "interface", pattern=DEVICE_PATTERN)
        if not block.take("interface"):
            report.error(block.location, "import-missing", keyword="interface")
        state = report.read_word(block, "state", default="BACKUP")
        if state not in ("MASTER", "BACKUP"):
            report.warning(block.take("state")[-1].location, "import-state", value=state)
        is_master = state == "MASTER"
        default_priority = OWNER_PRIORITY if is_master else 100
        priority = report.read_int(block, "priority", default=default_priority, low=1, high=OWNER_PRIORITY)
        priority = self._adjust_priority(priority)
        preemption = report.find(block, "preempt", "nopreempt")
        preempt = preemption is None or preemption.keyword == "preempt"
        delay_s = report.read_number(block, "preempt_delay", default=0, high=1000)
        if is_master:
            for cleared in block.take("nopreempt", "preempt_delay"):
                report.warning(cleared.location, "import-cleared-by-master", keyword=cleared.keyword)
            preempt = True
            delay_s = 0
        advert_s = report.read_number(block, "advert_int", default=1, low=0.01, high=255)
        down_adverts = report.read_int(block, "down_timer_adverts", default=self._down_adverts, low=1, high=100)
        trackers = tuple(self._read_trackers(block))
        if priority == OWNER_PRIORITY:
            trackers = tuple(self._drop_weighted(trackers, DropReason.ADDRESS_OWNER))
        source = report.find(block, "unicast_src_ip", "mcast_src_ip")
        peers = block.take_entries("unicast_peer")
        for entry in (entry for entry in peers if entry.args):
            report.warning(entry.location, "import-extra-words", keyword="unicast_peer")
        if source and not peers:
            report.note(source.location, "import-not-needed", keyword=source.keyword)
        self._sends_mail |= self._read_smtp_alert(block)
        addresses = block.take_entries("virtual_ipaddress") + block.take_entries("virtual_ipaddress_excluded")
        routes = [read_route(entry, report) for entry in block.take_entries("virtual_routes")]
        return Instance(
            name=name,
            location=block.location,
            interface=interface,
            router_id=report.read_int(block, "virtual_router_id", default=0, low=1, high=255),
            priority=priority,
            starts_as_master=is_master,
            addresses=tuple(self._read_address(entry, interface) for entry in addresses),
            routes=tuple(route for route in routes if route is not None),
            preempt=preempt,
            preempt_delay_s=delay_s,
            master_down_s=advert_s * (down_adverts + (256 - priority) / 256),  # RFC 5798, 6.1
            source_ip=report.parse_ip(source, "".join(source.args[:1])) if source and peers else "",
            unicast_peers=tuple(report.parse_ip(entry, entry.keyword) for entry in peers),
            trackers=trackers,
            tracks_interface=not report.read_flag(block, "dont_track_primary"),
            notify_scripts=tuple(self._read_notify_scripts(block)),
        )

    def _read_address(self, entry: Directive, interface: str) -> Address:
        """Read a line of `virtual_ipaddress`. Without a prefix, keepalived adds a host address, not the subnet's."""
        report = self._report
        text, slash, length = entry.keyword.partition("/")
        ip = report.parse_ip(entry, text)
        host_prefix = 128 if ":" in ip else 32
        prefix = int(report.parse_number(entry, length, 1, host_prefix) or 0) if slash else host_prefix
        address = Address(ip, prefix, interface)
        words = iter(entry.args)
        label = ""
        for option in words:
            if option == "dev":
                address = replace(address, device=next(words, ""))
                if not re.fullmatch(DEVICE_PATTERN, address.device or ""):
                    report.reject_value(entry, f"dev {address.device}")
            elif option in ("brd", "broadcast"):
                value = next(words, "")
                if ":" in ip or ":" in value:  # IPv6 has no broadcast address
                    report.warning(entry.location, "import-no-equivalent", keyword=option)
                elif value not in ("+", "-"):
                    address = replace(address, broadcast=report.parse_ip(entry, value))
            elif option == "label":
                label = next(words, "")
            elif option in ("scope", "preferred_lft"):
                if next(words, "") not in ("global", "forever"):
                    report.warning(entry.location, "import-no-equivalent", keyword=option)
            elif option in ("no_track", "noprefixroute", "home", "-nodad", "mngtmpaddr", "autojoin"):
                report.warning(entry.location, "import-no-equivalent", keyword=option)
            else:
                report.error(
                    entry.location, "import-vmac" if option == "use_vmac" else "import-unsupported", keyword=option
                )
                break
        device, suffix = split_label(label)
        if suffix and device == address.device and ":" not in ip:
            return replace(address, label=suffix)
        if label:
            report.warning(entry.location, "import-label", label=label)
        return address

    # -- Sync groups ---------------------------------------------------------------------------------------------------

    def _take_members(self, block: Directive, ungrouped: dict[str, Instance]) -> Iterator[Instance]:
        """Yield the members of a sync group, and remove them from `ungrouped`."""
        for entry in block.take_entries("group"):
            for name in (entry.keyword, *entry.args):
                if name in ungrouped:
                    yield ungrouped.pop(name)
                else:
                    self._report.warning(entry.location, "import-sync-member", name=name)

    def _read_sync_group(self, name: str, block: Directive, members: Sequence[Instance]) -> FailoverUnit:
        keeps_weights = self._report.read_flag(block, "sync_group_tracking_weight", "global_tracking")
        shared = tuple(self._read_trackers(block))
        self._sends_mail |= self._read_smtp_alert(block)
        instances = []
        for member in members:
            own = member.trackers if keeps_weights else self._drop_weighted(member.trackers, DropReason.SYNC_GROUP)
            is_owner = member.priority == OWNER_PRIORITY
            inherited = self._drop_weighted(shared, DropReason.ADDRESS_OWNER) if is_owner else shared
            instances.append(replace(member, trackers=(*own, *inherited)))
        return FailoverUnit(name, block.location, tuple(instances), tuple(self._read_notify_scripts(block)))


def make_link_check(device: str) -> CheckDef:
    """Return the check for a tracked interface. Like keepalived, it acts on the first change of the carrier."""
    return CheckDef(f"link-{device}", CheckKind.LINK, device, SECOND, SECOND, rise=1, fall=1)


def _quote_mailbox(mailbox: str) -> str:
    return quote(mailbox, safe="@", errors="replace")
