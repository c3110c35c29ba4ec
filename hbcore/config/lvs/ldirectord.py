"""Parse ldirectord.cf, as defined by ldirectord(8) 4.12, into a `DirectorConfig`.

An option is either global or belongs to the preceding `virtual=` line. Its name determines which, and indentation
decides only for options that are valid in both places. ldirectord itself is stricter: it requires an indent of four
spaces, and ends a service at an empty line.

An invalid line is reported once and never raises an exception. Host names are not resolved.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator
from ipaddress import IPv4Address, IPv4Network, IPv6Address
from itertools import islice
from typing import Any

from msgspec import Struct, field
from msgspec.structs import fields, replace

from hbcore.config.lvs.limits import ExpansionBudget
from hbcore.config.lvs.model import (
    DirectorConfig,
    ForwardingMethod,
    LvsEndpoint,
    RealServerConfig,
    VirtualServiceConfig,
)
from hbcore.config.syntax import values
from hbcore.config.syntax.lines import ConfigLine, ProblemReport, iter_lines
from hbcore.config.syntax.values import ParseFailure, make_failure
from hbcore.model.config import Problem
from hbcore.redact import has_command_secret
from hbcore.suggestions import find_closest

MAX_RANGE_SERVERS = 1024  # the most real servers in one FIRST->LAST range
MAX_FWMARK = 2**32 - 1
CHECK_TYPES = ("negotiate", "connect", "ping", "external", "external-perl", "on", "off")
# Services that only an external command can check, with their message codes.
UNSUPPORTED_SERVICES = {
    "oracle": "lvs-unsupported-oracle",
    "radius": "lvs-unsupported-radius",
}
REQUIRED_OPTIONS = {
    "dns": ("request",),
    "http_proxy": ("request",),
    "mysql": ("login", "request"),
    "pgsql": ("login", "request"),
}
TLS_SERVICES = ("https", "imaps", "ldaps", "pgsql", "pops")  # their checks can log in over TLS
REQUEST_EXAMPLES = {"dns": "www.example.com", "http_proxy": "http://www.example.com/"}
CHECKTIMEOUT_TYPES = ("connect", "ping", "external", "external-perl")  # check types that use `checktimeout`


def _make_int_parser(low: int, high: int = 999_999_999) -> Callable[[str], object]:
    return lambda word: values.parse_int(word, low, high)


def _make_choice_parser(*allowed: str) -> Callable[[str], object]:
    return lambda word: word if word in allowed else make_failure("not-one-of", value=word, allowed=", ".join(allowed))


def _parse_text(word: str) -> str:
    return word


def _parse_host(word: str) -> str | ParseFailure:
    if re.fullmatch(r"[0-9.]+", word):
        return values.parse_ipv4(word)
    if re.fullmatch(r"[A-Za-z0-9_]([A-Za-z0-9_.-]{0,252}[A-Za-z0-9_.])?", word):
        return word
    return make_failure("lvs-host", value=word)


def parse_endpoint(word: str) -> LvsEndpoint | ParseFailure:
    """Parse HOST, HOST:PORT, [IPV6] or [IPV6]:PORT. PORT may be a service name, and is 0 if omitted."""
    if word.startswith("["):
        text, _, rest = word[1:].partition("]")
        host: str | ParseFailure = (
            str(IPv6Address(text)) if values.is_ipv6(text) and "%" not in text else make_failure("ipv6-bad", value=text)
        )
        colon = rest[:1]
        port = rest[1:]
        if rest and colon != ":":
            return make_failure("lvs-host", value=word)
    elif word.count(":") > 1:
        return make_failure("lvs-brackets", value=word)
    else:
        name, colon, port = word.partition(":")
        host = _parse_host(name)
    if isinstance(host, ParseFailure) or not colon:
        return host if isinstance(host, ParseFailure) else LvsEndpoint(host)
    port_number = values.lookup_port(port) or (
        values.parse_int(port, 0, 65535, "port") if port[:1].isdigit() else make_failure("lvs-port", value=port)
    )
    return port_number if isinstance(port_number, ParseFailure) else LvsEndpoint(host, port_number)


def _parse_checktype(word: str) -> object:
    """Parse a check type. A number N means N connect-only checks followed by one protocol-level check."""
    if word.isdigit():
        return values.parse_int(word, 1, 1000)
    allowed = ", ".join((*CHECK_TYPES, "a number"))
    return word if word in CHECK_TYPES else make_failure("not-one-of", value=word, allowed=allowed)


def parse_netmask(word: str) -> int | ParseFailure:
    """Return the prefix length of a netmask, which is a dotted quad for IPv4 and a number for IPv6."""
    if word.isdigit():
        return values.parse_int(word, 1, 128, "netmask")
    try:
        return IPv4Network(f"0.0.0.0/{word}").prefixlen
    except ValueError:
        return make_failure("lvs-netmask", value=word)


def parse_http_statuses(word: str) -> tuple[tuple[int, int], ...] | ParseFailure:
    """Parse a list of status codes and ranges, such as "200,301-302", into inclusive ranges."""
    ranges = []
    for item in word.replace(",", " ").split() or [""]:
        match = re.fullmatch(r"([1-5][0-9]{2})(?:-([1-5][0-9]{2}))?", item)
        if match is None or match[1] > (match[2] or match[1]):
            return make_failure("lvs-http-status", value=item or word)
        ranges.append((int(match[1]), int(match[2] or match[1])))
    return tuple(ranges)


def _parse_command(word: str) -> str | ParseFailure:
    try:
        shlex.split(word)
    except ValueError:
        return make_failure("lvs-quotes")
    return word


def _parse_verifycert(word: str) -> str | ParseFailure:
    if word.startswith("/"):
        return word
    return {"yes": "yes", "no": ""}.get(word, make_failure("not-one-of", value=word, allowed="yes, no, /PATH"))


_POSITIVE_INT, _BOOL = _make_int_parser(1), values.parse_bool
GLOBAL_OPTIONS: dict[str, Callable[[str], object]] = {
    "autoreload": _BOOL,
    "maintenancedir": values.parse_directory,
}
SERVICE_OPTIONS: dict[str, Callable[[str], object]] = {
    "checktype": _parse_checktype,
    "service": _make_choice_parser(*values.PORT_BY_SERVICE, "simpletcp", "none"),
    "checkcommand": _parse_command,
    "checkport": _make_int_parser(1, 65535),
    "request": _parse_text,
    "receive": _parse_text,  # validated by the `ExpansionBudget`
    "httpmethod": lambda word: _make_choice_parser("GET", "HEAD")(word.upper()),
    "httpstatus": parse_http_statuses,
    "virtualhost": _parse_text,
    "login": _parse_text,
    "passwd": _parse_text,
    "database": _parse_text,
    "scheduler": _parse_text,
    "persistent": _make_int_parser(0),
    "netmask": parse_netmask,
    "schedflags": _parse_text,
    "protocol": _make_choice_parser("tcp", "udp", "fwm"),
    "ops": _BOOL,
    "servicename": _parse_text,
}
COMMON_OPTIONS: dict[str, Callable[[str], object]] = {
    "checktimeout": _POSITIVE_INT,
    "negotiatetimeout": _POSITIVE_INT,
    "checkinterval": _POSITIVE_INT,
    "checkcount": _POSITIVE_INT,
    "failurecount": _POSITIVE_INT,
    "successcount": _POSITIVE_INT,
    "fallbackcommand": _parse_command,
    "quiescent": _BOOL,
    "verifycert": _parse_verifycert,
}
REAL_KEYS = ("real", "real6")
FALLBACK_KEYS = ("fallback", "fallback6")
VIRTUAL_KEYS = ("virtual", "virtual6")
# Options that have no effect, with the message code that explains why.
IGNORED = {
    "fork": "lvs-ignored-fork",
    "supervised": "lvs-ignored-supervised",
    "load": "lvs-ignored-load",
    "logfile": "lvs-ignored-logfile",
    "execute": "lvs-ignored-execute",
    "callback": "lvs-ignored-callback",
    "readdquiescent": "lvs-ignored-readd",
    "cleanstop": "lvs-ignored-cleanstop",
    "secret": "lvs-ignored-secret",
    "monitorfile": "lvs-ignored-monitorfile",
    "emailalert": "lvs-ignored-mail",
    "emailalertfrom": "lvs-ignored-mail",
    "emailalertfreq": "lvs-ignored-mail",
    "emailalertstatus": "lvs-ignored-mail",
    "smtp": "lvs-ignored-mail",
    "comment": "lvs-ignored-comment",
}
SUGGESTIONS = {
    "timeout": "checktimeout",
    "connecttimeout": "checktimeout",
    "interval": "checkinterval",
    "sorry": "fallback",
}
SERVICE_ONLY = frozenset((*SERVICE_OPTIONS, *REAL_KEYS))
KNOWN = frozenset(
    (*GLOBAL_OPTIONS, *SERVICE_OPTIONS, *COMMON_OPTIONS, *REAL_KEYS, *FALLBACK_KEYS, *VIRTUAL_KEYS, *IGNORED)
)
_ASSIGNMENT = re.compile(r"([A-Za-z0-9_-]+)[ \t]*(?:=[ \t]*(.*))?")
_SERVER_FIELD = re.compile(r'"[^"]*"|[^\s,"]+')


class LdirectordSection(Struct):
    """The options of the global section or of one virtual service."""

    line: int = 0
    indent: int = -1
    options: dict[str, Any] = field(default_factory=dict)
    line_by_option: dict[str, int] = field(default_factory=dict)
    server_by_endpoint: dict[LvsEndpoint, RealServerConfig] = field(default_factory=dict)
    invalid: bool = False  # its `virtual=` line is invalid; the options are validated and then discarded

    @property
    def real_servers(self) -> tuple[RealServerConfig, ...]:
        return tuple(self.server_by_endpoint.values())


def parse(text: str, file: str = "ldirectord.cf") -> tuple[DirectorConfig, tuple[Problem, ...]]:
    """Parse ldirectord.cf, and return its valid settings and its problems, sorted by line."""
    parser = _LdirectordParser(ProblemReport(file))
    for line in iter_lines(text, parser.report, quoted=True):
        if line.body:
            parser.parse_line(line)
        elif line.invalid and line.raw.lstrip().startswith(VIRTUAL_KEYS):
            parser.begin_invalid_service(line)
    return parser.finish(), parser.report.finish()


class _LdirectordParser:
    """A line-by-line parser that accumulates the sections."""

    def __init__(self, report: ProblemReport) -> None:
        self.report = report
        self.budget = ExpansionBudget(report)
        self.global_section = LdirectordSection()
        self.services: list[LdirectordSection] = []

    def parse_line(self, line: ConfigLine) -> None:
        match = _ASSIGNMENT.fullmatch(line.body)
        option = match[1] if match else line.words[0]
        if match is None or option not in KNOWN:
            suggestion = SUGGESTIONS.get(option) or find_closest(option, KNOWN) or ""
            self.report.error(
                line.number, "lvs-unknown-near" if suggestion else "lvs-unknown", value=option, closest=suggestion
            )
            if suggestion in VIRTUAL_KEYS:
                self.begin_invalid_service(line)
            return
        if option in IGNORED:
            self.report.note(line.number, IGNORED[option])
            return
        value = (match[2] or "").strip()
        if len(value) > 1 and value[0] == value[-1] == '"' and value.count('"') == 2:
            value = value[1:-1]
        elif not value:
            self.report.error(line.number, "no-value", option=option, example=f"{option}=VALUE")
            return
        if option in VIRTUAL_KEYS:
            self._begin_service(line, value, ipv6=option.endswith("6"))
        elif (section := self._select_section(line, option)) is not None:
            self._apply_option(line, option, value, section)

    def begin_invalid_service(self, line: ConfigLine) -> None:
        """Start a section for an invalid `virtual=` line. Its options are validated and then discarded."""
        self.services.append(LdirectordSection(line.number, _measure_indent(line), invalid=True))

    def _select_section(self, line: ConfigLine, option: str) -> LdirectordSection | None:
        """Return the section that the option belongs to, or report it as misplaced and return None."""
        service = self.services[-1] if self.services else None
        inside = service is not None and _measure_indent(line) > service.indent
        if option in SERVICE_ONLY:
            if service is None:
                self.report.error(line.number, "lvs-outside-service", value=option)
            return service
        if option in GLOBAL_OPTIONS and inside:
            self.report.error(line.number, "lvs-global-in-service", value=option)
            return None
        return service if inside else self.global_section

    def _begin_service(self, line: ConfigLine, value: str, *, ipv6: bool) -> None:
        service = LdirectordSection(line.number, _measure_indent(line))
        self.services.append(service)
        target = _parse_fwmark(value) if value.isdigit() else _apply_family(parse_endpoint(value), ipv6)
        if isinstance(target, LvsEndpoint) and not target.port and not value.endswith(":0"):
            target = make_failure("lvs-no-port", value=value)
        service.invalid = isinstance(target, ParseFailure)
        if isinstance(target, ParseFailure):
            self._report_failure(line, "virtual", target)
        else:
            service.options["endpoint" if isinstance(target, LvsEndpoint) else "mark"] = target

    def _apply_option(self, line: ConfigLine, option: str, value: str, section: LdirectordSection) -> None:
        if option in REAL_KEYS:
            self._add_real_servers(line, value, section, ipv6=option.endswith("6"))
            return
        if option in FALLBACK_KEYS:
            servers = _parse_servers(value, line.number, self.budget, fallback=True, ipv6=option.endswith("6"))
            parsed: object = servers if isinstance(servers, ParseFailure) else servers[0]
            option = "fallback" if section is not self.global_section else option
        elif option == "receive":
            parsed = self.budget.parse_pattern(line.number, value)
        else:
            parsed = (SERVICE_OPTIONS | COMMON_OPTIONS | GLOBAL_OPTIONS)[option](value)
        if isinstance(parsed, ParseFailure):
            self._report_failure(line, option, parsed)
            return
        if option in section.line_by_option:
            self.report.warning(line.number, "repeated", option=option, other=section.line_by_option[option])
        section.line_by_option[option] = line.number
        section.options[option] = parsed

    def _add_real_servers(self, line: ConfigLine, value: str, section: LdirectordSection, *, ipv6: bool) -> None:
        servers = _parse_servers(value, line.number, self.budget, ipv6=ipv6)
        if isinstance(servers, ParseFailure):
            self._report_failure(line, "real", servers)
            return
        self.budget.count_servers(line.number, len(servers))
        known = section.server_by_endpoint
        if duplicate := next((real.endpoint for real in servers if real.endpoint in known), None):
            self.report.warning(line.number, "lvs-real-duplicate", host=duplicate.host, other=known[duplicate].line)
        for real in servers:
            known.setdefault(real.endpoint, real)

    def _report_failure(self, line: ConfigLine, option: str, failure: ParseFailure) -> None:
        code, args = failure.code, dict(failure.args)
        if "at" in args and "option" not in args:  # a stray character follows a number that is the whole value
            code = "number-trailing"
            number = args.pop("suggestion")
            args |= {"column": str(line.raw.find("=") + 2 + int(args.pop("at"))), "line": f"{option}={number}"}
        self.report.error(line.number, code, **{"option": option, **args})

    def finish(self) -> DirectorConfig:
        if not self.services and not self.report.has_errors:
            self.report.error(0, "lvs-no-virtual")
        virtuals: dict[tuple[str, LvsEndpoint | None, int], VirtualServiceConfig] = {}
        for section in self.services:
            if section.invalid:
                continue
            virtual = self._build_service(section)
            key = (virtual.protocol, virtual.endpoint, virtual.mark)
            if key in virtuals:
                self.report.error(section.line, "lvs-virtual-duplicate", other=virtuals[key].line)
            else:
                virtuals[key] = virtual
        options = {name: value for name, value in self.global_section.options.items() if name in GLOBAL_OPTIONS}
        return replace(DirectorConfig(tuple(virtuals.values())), **options)

    def _build_service(self, section: LdirectordSection) -> VirtualServiceConfig:
        """Build a service from its own options, falling back to the global ones and then to its port's defaults."""
        endpoint: LvsEndpoint | None = section.options.get("endpoint")
        port = endpoint.port if endpoint else 0
        options = self._inherit_options(section, endpoint)
        if isinstance(options.get("checktype"), int):
            options |= {"checktype": "negotiate", "connect_checks": options["checktype"]}
        else:
            self._downgrade_unusable_check(section, options, port)
        if endpoint and not port and not options.get("persistent"):
            self.report.error(section.line, "lvs-all-ports")
        self._check_real_servers(section, port)
        checktype = options.get("checktype", "negotiate")
        if checktype == "negotiate":
            self._check_required_options(section, options)
        elif checktype.startswith("external") and "checkcommand" not in options:
            self.report.error(section.line_by_option.get("checktype", section.line), "lvs-needs-command")
        self._check_credentials(section, options)
        options["timeout"] = self._resolve_timeout(section, checktype in CHECKTIMEOUT_TYPES)
        field_names = {info.name for info in fields(VirtualServiceConfig)}
        return replace(
            VirtualServiceConfig(section.line, real_servers=section.real_servers),
            **{k: v for k, v in options.items() if k in field_names},
        )

    def _inherit_options(self, section: LdirectordSection, endpoint: LvsEndpoint | None) -> dict[str, Any]:
        """Return a service's options, with defaults. `endpoint` is None if it is defined by a firewall mark."""
        global_options = self.global_section.options
        inherited = {k: v for k, v in global_options.items() if k not in (*GLOBAL_OPTIONS, *FALLBACK_KEYS)}
        is_ipv6 = endpoint is not None and ":" in endpoint.host
        fallback = global_options.get("fallback6" if is_ipv6 else "fallback")
        options = {"fallback": fallback, **inherited, **section.options}
        port = endpoint.port if endpoint else 0
        options.setdefault("service", values.SERVICE_BY_PORT.get(section.options.get("checkport", port), "none"))
        if endpoint is None:
            options.setdefault("protocol", "fwm")
        else:
            options.setdefault("protocol", "udp" if port == 53 else "tcp")
        return options

    def _downgrade_unusable_check(self, section: LdirectordSection, options: dict[str, Any], port: int) -> None:
        """Choose a simpler `checktype` if the protocol or the port to check is unknown."""
        checktype = options.get("checktype", "negotiate")
        service = options["service"]
        servers_have_ports = bool(section.real_servers) and all(real.endpoint.port for real in section.real_servers)
        has_port = port or "checkport" in section.options or service in values.PORT_BY_SERVICE or servers_have_ports
        if checktype == "negotiate" and service == "none" and "service" not in section.options:
            # ldirectord would consider these servers healthy without checking them.
            options["checktype"] = "connect" if has_port else "ping"
            self.report.warning(section.line, "lvs-only-connect" if has_port else "lvs-only-ping")
        elif checktype == "connect" and not has_port:
            options["checktype"] = "ping"
            self.report.warning(section.line, "lvs-only-ping")

    def _check_real_servers(self, section: LdirectordSection, port: int) -> None:
        for real in section.real_servers:
            if port and real.forward is not ForwardingMethod.MASQ and real.endpoint.port not in (0, port):
                self.report.warning(real.line, "lvs-port-mismatch", port=real.endpoint.port, service=port)
        if not section.real_servers:
            self.report.warning(section.line, "lvs-no-real")

    def _check_credentials(self, section: LdirectordSection, options: dict[str, Any]) -> None:
        """Refuse a check that would reveal its password to an impostor, or to the users of this host.

        `verifycert` has no default for such a check. With `yes`, an upgrade would take every server with a self-signed
        certificate out of service, and with `no`, nobody would have decided to accept the risk.
        """
        service = options["service"]
        is_negotiated = options.get("checktype", "negotiate") == "negotiate"
        has_secret = options.get("passwd") or (service == "https" and options.get("login"))  # that may be a token
        if is_negotiated and has_secret and service in TLS_SERVICES and "verifycert" not in options:
            self.report.refuse(section.line, "lvs-needs-verifycert", service=service)
        for option in ("checkcommand", "fallbackcommand"):
            if has_command_secret(argv := shlex.split(options.get(option, ""))):
                self.report.refuse(section.line, "secret-in-program", program=argv[0])

    def _check_required_options(self, section: LdirectordSection, options: dict[str, Any]) -> None:
        """Report an error if a service's health check uses an unsupported protocol, or lacks its login or request.

        Such a check would mark all of the service's real servers as down.
        """
        service = options["service"]
        line = section.line_by_option.get("service", section.line)
        if service in UNSUPPORTED_SERVICES:
            self.report.error(line, UNSUPPORTED_SERVICES[service])
        required, has_request = (
            REQUIRED_OPTIONS.get(service, ()),
            options.get("request") or all(real.request for real in section.real_servers),
        )
        if "login" in required and not options.get("login"):
            self.report.error(line, "lvs-needs-login", service=service)
        if "request" in required and not has_request:
            self.report.error(
                line, "lvs-needs-request", service=service, example=REQUEST_EXAMPLES.get(service, "SELECT 1")
            )

    def _resolve_timeout(self, section: LdirectordSection, prefer_checktimeout: bool) -> int:
        """Return the check timeout in seconds.

        As in ldirectord(8), `checktimeout` and `negotiatetimeout` each default to the other, and the service's options
        take precedence over the global ones.
        """
        names = ("checktimeout", "negotiatetimeout")[:: 1 if prefer_checktimeout else -1]
        timeouts = [
            scope.options[name] for scope in (section, self.global_section) for name in names if name in scope.options
        ]
        if timeouts:
            return int(timeouts[0])
        return 5 if prefer_checktimeout else 30


def _measure_indent(line: ConfigLine) -> int:
    """Return the width of the line's indentation. As in ldirectord, a tab counts as four spaces."""
    return len(line.raw.expandtabs(4)) - len(line.raw.expandtabs(4).lstrip(" "))


def _parse_fwmark(word: str) -> int | ParseFailure:
    return (
        int(word)
        if re.fullmatch(r"[0-9]{1,10}", word) and 0 < int(word) <= MAX_FWMARK
        else make_failure("number-range", value=word, low=1, high=MAX_FWMARK)
    )


def _apply_family(endpoint: LvsEndpoint | ParseFailure, ipv6: bool) -> LvsEndpoint | ParseFailure:
    """Mark a host name for IPv6 resolution if `ipv6` is set, as it is for `virtual6`."""
    return (
        replace(endpoint, ipv6=True)
        if isinstance(endpoint, LvsEndpoint) and ipv6 and ":" not in endpoint.host
        else endpoint
    )


def _parse_servers(
    value: str, line: int, budget: ExpansionBudget, *, fallback: bool = False, ipv6: bool = False
) -> list[RealServerConfig] | ParseFailure:
    """Parse the value of a `real` or `fallback` option.

    The syntax is `HOST[->LAST][:PORT] gate|masq|ipip [WEIGHT] ["REQUEST", "RECEIVE"] [l:LOWER] [u:UPPER]`.
    """
    first, *parts = _SERVER_FIELD.findall(value) or [""]
    endpoints = _parse_range(first)
    if isinstance(endpoints, ParseFailure):
        return endpoints
    if not parts and not fallback:
        return make_failure("lvs-forward-missing", suggestion=f"{first} gate")
    options: dict[str, Any] = {}
    if parts:
        if parts[0] not in list(ForwardingMethod):
            return make_failure("lvs-forward", value=parts[0], suggestion=f"{first} gate")
        options["forward"] = ForwardingMethod(parts.pop(0))
    if parts and parts[0].isdigit():
        options["weight"] = values.parse_int(parts.pop(0), 0, 65535, "weight")
    quoted = [part.strip('"') for part in parts if part.startswith('"')]
    if len(quoted) not in (0, 2):
        return make_failure("lvs-request-without-response", value=quoted[0])
    if quoted:
        options |= {"request": quoted[0], "receive": budget.parse_pattern(line, quoted[1])}
    for part in (part for part in parts if not part.startswith('"')):
        name = {"l:": "lower", "u:": "upper"}.get(part[:2])
        if name is None:
            return make_failure("lvs-extra-field", value=part)
        options[name] = values.parse_int(part[2:], 1, 999_999_999, part[:2])
    failure = next((option for option in options.values() if isinstance(option, ParseFailure)), None)
    return failure or [
        RealServerConfig(replace(endpoint, ipv6=ipv6 and ":" not in endpoint.host), line, **options)
        for endpoint in islice(endpoints, 1 if fallback else budget.expandable_servers)
    ]


def _parse_range(word: str) -> Iterator[LvsEndpoint] | ParseFailure:
    """Parse one endpoint, or expand a FIRST->LAST range of IPv4 addresses or numbered host names."""
    start, arrow, end = word.partition("->")
    first = parse_endpoint(start)
    if isinstance(first, ParseFailure) or not arrow:
        return first if isinstance(first, ParseFailure) else iter([first])
    last = parse_endpoint(end)
    if isinstance(last, ParseFailure):
        return last
    numbered = [re.fullmatch(r"(\D+)(\d{1,9})", endpoint.host) for endpoint in (first, last)]  # sql01->sql03
    if numbered[0] and numbered[1] and numbered[0][1] == numbered[1][1]:
        low, high, width = int(numbered[0][2]), int(numbered[1][2]), len(numbered[0][2])
        hosts = (f"{numbered[0][1]}{number:0{width}}" for number in range(low, high + 1))
    else:
        try:
            low, high = int(IPv4Address(first.host)), int(IPv4Address(last.host))
        except ValueError:
            return make_failure("lvs-range", value=word)
        hosts = (str(IPv4Address(ip)) for ip in range(low, high + 1))
    if not 0 <= high - low < MAX_RANGE_SERVERS:
        return make_failure("lvs-range-size", value=word, limit=MAX_RANGE_SERVERS)
    return (LvsEndpoint(host, last.port) for host in hosts)
