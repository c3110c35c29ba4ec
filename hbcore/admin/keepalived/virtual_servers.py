"""Read the `virtual_server` blocks of one node, and translate them into the options of ldirectord.cf.

keepalived has a checker for each real server, and ldirectord.cf one for each virtual service. The real servers of a
service must therefore be checked in the same way, apart from their addresses and their timers.
"""

from __future__ import annotations

import math
import re
import shlex
from collections.abc import Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.check.commands import find_keepalived_reliance
from hbcore.admin.keepalived.scripts import ScriptReader
from hbcore.admin.keepalived.syntax import Directive, ImportReport
from hbcore.config.lvs.ldirectord import parse_http_statuses
from hbcore.config.lvs.model import ForwardingMethod, format_endpoint
from hbcore.config.syntax.values import ParseFailure
from hbcore.model.config import SourceLocation

FORWARDING_METHODS = {"DR": ForwardingMethod.GATE, "NAT": ForwardingMethod.MASQ, "TUN": ForwardingMethod.IPIP}
CHECKERS = ("TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "MISC_CHECK", "PING_CHECK")
SCHEDULER_FLAGS = ("sh-port", "sh-fallback", "mh-port", "mh-fallback")
DEFAULT_STATUSES = "200-299"  # keepalived.conf(5), under status_code
DEFAULT_PERSISTENCE_S = 360
SCHEDULERS = "rr|wrr|lc|wlc|lblc|lblcr|sh|mh|dh|fo|ovf|sed|nq|twos"  # keepalived.conf(5)
MAX_PORT = 65535

Options = tuple[tuple[str, str], ...]


class VirtualService(Struct, frozen=True):
    """A section of ldirectord.cf.

    Attributes:
        ip: The virtual address; "" for a firewall mark.
        options: The section's lines as (option, value), starting with `virtual`.
    """

    ip: str
    options: Options
    location: SourceLocation


class _CheckTimers(Struct, frozen=True):
    """The settings that a real server inherits from its virtual server, and a checker from its real server."""

    interval_s: float = 60
    timeout_s: float = 5
    retries: int = -1  # -1 means the checker's default
    quiescent: bool = False


class _RealServer(Struct, frozen=True):
    value: str  # of the `real` option
    check: Options
    timers: _CheckTimers
    location: SourceLocation


def read_virtual_services(root: Directive, scripts: ScriptReader, report: ImportReport) -> tuple[VirtualService, ...]:
    """Translate the `virtual_server` blocks under `root`. A `virtual_server_group` gives one service per entry."""
    groups = {block.args[0]: block for block in root.take("virtual_server_group") if block.args}
    services = []
    for block in root.take("virtual_server"):
        if not block.take("real_server"):
            report.warning(block.location, "import-no-real-server")
            block.dismiss()
            continue
        if block.args[:1] != ("group",):
            targets = [_parse_target(block, block.args, report)]
        elif group := groups.get("".join(block.args[1:2])):
            targets = [
                _parse_target(entry, (word, *entry.args), report)
                for entry in group.take()
                for word in _expand_range(entry.keyword)
            ]
        else:
            report.reject_value(block, " ".join(block.args))
            targets = [("", 0)]
        services += [_read_service(block, ip, number, scripts, report) for ip, number in targets]
    for block in root.take("virtual_server_group"):
        if not any(entry.handled for entry in block.children):
            report.warning(block.location, "import-unused", keyword=block.keyword, name=" ".join(block.args))
            block.dismiss()
    return tuple(services)


def _expand_range(word: str) -> list[str]:
    """Return the addresses of an IPv4 range such as 10.0.0.3-10, or any other word unchanged."""
    match = re.fullmatch(r"((?:[0-9]+\.){3})([0-9]{1,3})-([0-9]{1,3})", word)
    addresses = [f"{match[1]}{last}" for last in range(int(match[2]), int(match[3]) + 1)] if match else []
    return addresses or [word]


def _parse_target(directive: Directive, words: Sequence[str], report: ImportReport) -> tuple[str, int]:
    """Parse `ADDRESS [PORT]` into (address, port), or `fwmark N` into ("", mark)."""
    first, second, *_ = (*words, "0", "0")
    if first == "fwmark":
        return "", int(report.parse_number(directive, second, 1, 2**32 - 1) or 0)
    return report.parse_ip(directive, first), int(report.parse_number(directive, second, 0, MAX_PORT) or 0)


def _format_server(ip: str, port: int) -> str:
    if port:
        return format_endpoint(ip, port)
    return f"[{ip}]" if ":" in ip else ip


def _read_service(
    block: Directive, ip: str, number: int, scripts: ScriptReader, report: ImportReport
) -> VirtualService:
    method = _read_method(block, "NAT", report)
    timers = _read_timers(block, _CheckTimers(), report)
    weight = report.read_int(block, "weight", default=1, high=MAX_PORT)
    virtualhost = report.read_word(block, "virtualhost")
    servers = [
        _read_real_server(child, method, weight, virtualhost, timers, scripts, report)
        for child in block.take("real_server")
    ]
    first = servers[0]
    for server in servers[1:]:
        if server.check != first.check:
            report.error(server.location, "import-checker-differs", other=first.location.line)
        elif server.timers != first.timers:
            report.warning(server.location, "import-checker-timers", other=first.location.line)
    suffix = "6" if ":" in ip else ""
    options = [(f"virtual{suffix}", format_endpoint(ip, number) if ip else str(number))]
    options += [(f"real{suffix}", server.value) for server in servers]
    if sorry := report.find(block, "sorry_server", max_args=2):
        sorry_method = report.read_word(block, "sorry_server_lvs_method", default=method, pattern="DR|NAT|TUN")
        sorry_server = _format_server(*_parse_target(sorry, sorry.args, report))
        options.append((f"fallback{suffix}", f"{sorry_server} {FORWARDING_METHODS[sorry_method]}"))
    options += _read_scheduling(block, report, is_mark=not ip, is_all_ports=not number)
    if first.timers.quiescent and "persistent" in dict(options):
        report.warning(first.location, "import-inhibit-persistent")
    options += first.check
    if first.check != (("checktype", "on"),):
        options += [
            ("checkinterval", str(math.ceil(first.timers.interval_s))),
            ("checktimeout", str(math.ceil(first.timers.timeout_s))),
            ("failurecount", str(first.timers.retries + 1)),
            ("quiescent", "yes" if first.timers.quiescent else "no"),
        ]
    return VirtualService(ip, tuple(options), block.location)


def _read_scheduling(
    block: Directive, report: ImportReport, *, is_mark: bool, is_all_ports: bool
) -> Iterator[tuple[str, str]]:
    protocol = report.read_word(block, "protocol", pattern="(?i)TCP|UDP").lower()
    if not is_mark and not block.take("protocol"):
        report.warning(block.location, "import-no-protocol")
    yield "protocol", "fwm" if is_mark else protocol or "udp"
    yield "scheduler", report.read_word(block, "lb_algo", "lvs_sched", default="wlc", pattern=SCHEDULERS)
    if flags := [flag for flag in SCHEDULER_FLAGS if report.read_flag(block, flag)]:
        yield "schedflags", ",".join(flags)
    if report.read_flag(block, "ops") and protocol != "tcp":
        yield "ops", "yes"
    netmask = report.read_word(block, "persistence_granularity", pattern=r"[0-9.]+")
    timeout = report.find(block, "persistence_timeout")
    if timeout and timeout.args:
        persistence_s = int(report.parse_number(timeout, timeout.args[0], 0, 31 * 86400) or 0)
    else:
        persistence_s = DEFAULT_PERSISTENCE_S if timeout or netmask else 0
    if persistence_s or is_all_ports:
        yield "persistent", str(persistence_s or DEFAULT_PERSISTENCE_S)
    if netmask:
        yield "netmask", netmask


def _read_method(block: Directive, default: str, report: ImportReport) -> str:
    return report.read_word(block, "lb_kind", "lvs_method", default=default, pattern="DR|NAT|TUN")


def _read_timers(block: Directive, inherited: _CheckTimers, report: ImportReport) -> _CheckTimers:
    retry_keywords = ("retry", "nb_get_retry") if block.keyword in ("HTTP_GET", "SSL_GET") else ("retry",)
    timeout_keyword = "misc_timeout" if block.keyword == "MISC_CHECK" else "connect_timeout"
    return _CheckTimers(
        report.read_number(block, "delay_loop", default=inherited.interval_s, low=0.001),
        report.read_number(block, timeout_keyword, default=0) or inherited.timeout_s,
        report.read_int(block, *retry_keywords, default=inherited.retries),
        report.read_flag(block, "inhibit_on_failure") or inherited.quiescent,
    )


def _read_real_server(
    block: Directive,
    method: str,
    weight: int,
    virtualhost: str,
    timers: _CheckTimers,
    scripts: ScriptReader,
    report: ImportReport,
) -> _RealServer:
    ip, port = _parse_target(block, block.args, report)
    words = [
        _format_server(ip, port),
        FORWARDING_METHODS[_read_method(block, method, report)],
        str(report.read_int(block, "weight", default=weight, high=MAX_PORT)),
    ]
    for keyword in ("lthreshold", "uthreshold"):
        if threshold := report.read_int(block, keyword, default=0, high=999_999_999):
            words.append(f"{keyword[0]}:{threshold}")
    timers = _read_timers(block, timers, report)
    virtualhost = report.read_word(block, "virtualhost", default=virtualhost)
    checkers = block.take(*CHECKERS)
    for extra in checkers[1:]:
        report.error(extra.location, "import-several-checkers")
        extra.dismiss()
    if not checkers:
        return _RealServer(" ".join(words), (("checktype", "on"),), _CheckTimers(), block.location)
    checker = checkers[0]
    is_script = checker.keyword == "MISC_CHECK"
    timers = _read_timers(checker, replace(timers, timeout_s=timers.interval_s) if is_script else timers, report)
    if timers.retries < 0:
        timers = replace(timers, retries=0 if is_script else 1)
    check = tuple(_read_checker(checker, ip, port, virtualhost, scripts, report))
    if any(re.search(r'[#"]', value) or not value.isprintable() for _, value in check):
        report.error(checker.location, "import-checker-quoting")
    return _RealServer(" ".join(words), check, timers, block.location)


def _read_checker(
    block: Directive, ip: str, port: int, virtualhost: str, scripts: ScriptReader, report: ImportReport
) -> Iterator[tuple[str, str]]:
    target = report.find(block, "connect_ip")
    if target and report.parse_ip(target, "".join(target.args[:1])) != ip:
        report.error(target.location, "import-unsupported", keyword=target.keyword)
    match block.keyword:
        case "TCP_CHECK":
            yield "checktype", "connect"
        case "PING_CHECK":
            yield "checktype", "ping"
        case "SMTP_CHECK":
            yield from (("checktype", "negotiate"), ("service", "smtp"))
        case "MISC_CHECK":
            yield from (
                ("checktype", "external"),
                ("checkcommand", _read_check_command(block, ip, port, scripts, report)),
            )
        case _:
            yield from (("checktype", "negotiate"), ("service", "http" if block.keyword == "HTTP_GET" else "https"))
            yield from _read_url(block, report.read_word(block, "virtualhost", default=virtualhost), report)
    if (check_port := report.read_int(block, "connect_port", default=port, low=1, high=MAX_PORT)) != port:
        yield "checkport", str(check_port)


def _read_check_command(block: Directive, ip: str, port: int, scripts: ScriptReader, report: ImportReport) -> str:
    """Translate `misc_path` into one command for all real servers.

    `checkcommand` gets the arguments VIP VPORT RIP RPORT, which the script does not expect. A shell therefore passes
    on only the real server's address and port, in the places where the original command had them.
    ldirectord.cf has no option for the user, so setpriv(1) drops the privileges.
    """
    path = report.find(block, "misc_path")
    if path is None:
        report.error(block.location, "import-missing", keyword="misc_path")
        return ""
    script = scripts.read_check(block, path)
    if script.argv and (reliance := find_keepalived_reliance(script.argv, is_check=True)):
        report.error(path.location, reliance.code, subject=block.keyword, command=reliance.command)
    address = re.compile(rf"(?<![\w.]){re.escape(ip)}(?![\w.])")
    words = [
        "$4" if word == str(port) else "${3}".join(part and shlex.quote(part) for part in address.split(word)) or "''"
        for word in script.argv
    ]
    if script.user:
        user = shlex.quote(script.user)
        words = ["setpriv", f"--reuid={user}", f"--regid=$(id -g -- {user})", "--init-groups", "--", *words]
    command = " ".join(("exec", *words)).replace("'", r"'\''")
    return f"/bin/sh -c '{command}' check"


def _read_url(block: Directive, virtualhost: str, report: ImportReport) -> Iterator[tuple[str, str]]:
    urls = block.take("url")
    if not urls:
        report.error(block.location, "import-missing", keyword="url")
        return
    for extra in urls[1:]:
        report.warning(extra.location, "import-several-urls")
        extra.dismiss()
    url = urls[0]
    yield "request", report.read_word(url, "path", default="/")
    if pattern := report.read_word(url, "regex", pattern=".+"):
        yield "receive", pattern
    if virtualhost := report.read_word(url, "virtualhost", default=virtualhost):
        yield "virtualhost", virtualhost
    statuses = url.take("status_code")
    for status in statuses:
        if isinstance(parse_http_statuses(" ".join(status.args)), ParseFailure):
            report.error(status.location, "lvs-http-status", value=" ".join(status.args) or '""')
    yield "httpstatus", ",".join(word for status in statuses for word in status.args) or DEFAULT_STATUSES
