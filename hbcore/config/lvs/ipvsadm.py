"""Parse the output of `ipvsadm-save`: one rule per virtual service and real server (ipvsadm(8), --restore).

Real servers that are defined in this format have no health checks. An invalid line is reported once and never
raises an exception.
"""

from __future__ import annotations

import shlex
from collections import defaultdict

from msgspec.structs import replace

from hbcore.config.lvs.ldirectord import MAX_FWMARK, parse_endpoint, parse_netmask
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

SHORT_OPTIONS = {
    "--add-service": "-A",
    "--edit-service": "-E",
    "--add-server": "-a",
    "--edit-server": "-e",
    "--tcp-service": "-t",
    "--udp-service": "-u",
    "--fwmark-service": "-f",
    "--scheduler": "-s",
    "--persistent": "-p",
    "--netmask": "-M",
    "--sched-flags": "-b",
    "--ops": "-o",
    "--real-server": "-r",
    "--gatewaying": "-g",
    "--ipip": "-i",
    "--masquerading": "-m",
    "--weight": "-w",
    "--u-threshold": "-x",
    "--l-threshold": "-y",
    "--ipv6": "-6",
}
SERVICE_COMMANDS, SERVER_COMMANDS = ("-A", "-E"), ("-a", "-e")
PROTOCOLS = {"-t": "tcp", "-u": "udp", "-f": "fwm"}
FORWARDING_METHODS = {"-g": ForwardingMethod.GATE, "-i": ForwardingMethod.IPIP, "-m": ForwardingMethod.MASQ}
FLAGS = (*SERVICE_COMMANDS, *SERVER_COMMANDS, *FORWARDING_METHODS, "-o", "-6")
VALUE_OPTIONS = (*PROTOCOLS, "-s", "-M", "-b", "-r", "-w", "-x", "-y")
DEFAULT_PERSISTENCE_S = 300
ServiceKey = tuple[str, LvsEndpoint | int]
ServersByService = defaultdict[ServiceKey, dict[LvsEndpoint, RealServerConfig]]


def parse(text: str, file: str = "ipvsadm") -> tuple[DirectorConfig, tuple[Problem, ...]]:
    """Parse ipvsadm rules, and return the valid services and the problems, sorted by line."""
    report = ProblemReport(file)
    services: dict[ServiceKey, VirtualServiceConfig] = {}
    servers: ServersByService = defaultdict(dict)
    budget = ExpansionBudget(report)
    for line in iter_lines(text, report, quoted=True):
        if line.body:
            failure = _apply_rule(line, services, servers, budget)
            if failure is not None:
                report.error(line.number, failure.code, **dict(failure.args))
    if not services and not report.has_errors:
        report.error(0, "ipvsadm-empty")
    virtuals = (replace(virtual, real_servers=tuple(servers[key].values())) for key, virtual in services.items())
    return DirectorConfig(tuple(virtuals)), report.finish()


def _apply_rule(
    line: ConfigLine,
    services: dict[ServiceKey, VirtualServiceConfig],
    servers: ServersByService,
    budget: ExpansionBudget,
) -> ParseFailure | None:
    options = _parse_options(line.body)
    if isinstance(options, ParseFailure):
        return options
    key = _parse_service_key(options)
    if isinstance(key, ParseFailure):
        return key
    if any(item in options for item in SERVICE_COMMANDS):
        virtual = _parse_service(line.number, key, options)
        if isinstance(virtual, ParseFailure):
            return virtual
        services[key] = virtual
        return None
    if key not in services:
        return make_failure("ipvsadm-no-service", value=options[next(item for item in PROTOCOLS if item in options)])
    real = _parse_server(line.number, options)
    if isinstance(real, ParseFailure):
        return real
    budget.count_servers(line.number, 1)
    servers[key].pop(real.endpoint, None)  # an edited server takes the position of its last rule
    servers[key][real.endpoint] = real
    return None


def _parse_options(body: str) -> dict[str, str] | ParseFailure:
    """Return the options of a rule by their short names. Flags have the value ""."""
    try:
        words = shlex.split(body)
    except ValueError:
        return make_failure("lvs-quotes")
    options: dict[str, str] = {}
    words = words[words[:1] == ["ipvsadm"] :]
    while words:
        word = words.pop(0)
        option = SHORT_OPTIONS.get(word, word)
        if option == "-p":
            options[option] = words.pop(0) if words and words[0].isdigit() else str(DEFAULT_PERSISTENCE_S)
        elif option in FLAGS:
            options[option] = ""
        elif option not in VALUE_OPTIONS:
            return make_failure("ipvsadm-option", value=word)
        elif not words:
            return make_failure("ipvsadm-value", value=word)
        else:
            options[option] = words.pop(0)
    return (
        options
        if any(command in options for command in (*SERVICE_COMMANDS, *SERVER_COMMANDS))
        else make_failure("ipvsadm-command")
    )


def _parse_service_key(options: dict[str, str]) -> ServiceKey | ParseFailure:
    protocol_option = next((option for option in PROTOCOLS if option in options), None)
    if protocol_option is None:
        return make_failure("ipvsadm-command")
    target = (
        values.parse_int(options[protocol_option], 1, MAX_FWMARK, "-f")
        if protocol_option == "-f"
        else parse_endpoint(options[protocol_option])
    )
    return target if isinstance(target, ParseFailure) else (PROTOCOLS[protocol_option], target)


def _parse_service(line: int, key: ServiceKey, options: dict[str, str]) -> VirtualServiceConfig | ParseFailure:
    protocol, target = key
    persistent = values.parse_int(options.get("-p", "0"), 0, 999_999_999, "-p")
    if isinstance(persistent, ParseFailure):
        return persistent
    mask = parse_netmask(options["-M"]) if "-M" in options else 0
    if isinstance(mask, ParseFailure):
        return mask
    if isinstance(target, LvsEndpoint) and not target.port and not persistent:
        return make_failure("lvs-no-port", value=target.host)
    return VirtualServiceConfig(
        line,
        endpoint=target if isinstance(target, LvsEndpoint) else None,
        mark=target if isinstance(target, int) else 0,
        protocol=protocol,
        scheduler=options.get("-s", "wlc"),
        schedflags=options.get("-b", ""),
        persistent=persistent,
        netmask=mask,
        ops="-o" in options,
        checktype="on",
    )


def _parse_server(line: int, options: dict[str, str]) -> RealServerConfig | ParseFailure:
    endpoint = parse_endpoint(options.get("-r", ""))
    if isinstance(endpoint, ParseFailure):
        return endpoint
    defaults = {"-w": "1", "-y": "0", "-x": "0"}
    numbers = [values.parse_int(options.get(item, default), 0, 2**31 - 1, item) for item, default in defaults.items()]
    failure = next((item for item in numbers if isinstance(item, ParseFailure)), None)
    if failure is not None:
        return failure
    weight, lower, upper = (int(str(item)) for item in numbers)
    forward = next(
        (method for option, method in FORWARDING_METHODS.items() if option in options), ForwardingMethod.GATE
    )
    return RealServerConfig(endpoint, line, forward, weight, lower=lower, upper=upper)


def is_save_format(text: str) -> bool:
    """True if `text` is the output of ipvsadm-save rather than an ldirectord.cf, judging by its first rule."""
    first = next((line.split() for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")), [])
    return first[:1] == ["ipvsadm"] or (
        bool(first) and SHORT_OPTIONS.get(first[0], first[0]) in (*SERVICE_COMMANDS, *SERVER_COMMANDS)
    )
