r"""Parse haresources, which defines one resource group per line: `NODE resource resource ...`.

A trailing `\` continues a line. A resource is a bare address or `type::arg::arg`. Everything after `IPv6addr::` is one
argument, although heartbeat would split it at a `::` in the address. `hbcore.config.syntax.lines` handles whitespace
and comments.

This module also derives the names of groups and resources. Group names are unique, and so are resource names within a
group. An invalid group is reported once and omitted. `hbcore.config.cluster` checks that the nodes exist
and that groups do not conflict.
"""

from __future__ import annotations

import functools
import hashlib
import re
from collections.abc import Iterator

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.config.syntax import address, values
from hbcore.config.syntax.lines import ConfigLine, ProblemReport, iter_lines, split_words
from hbcore.config.syntax.paste_artifacts import BLANKS
from hbcore.config.syntax.values import ParseFailure, make_failure
from hbcore.model.config import DRBD_AGENT, Problem, Resource
from hbcore.model.heartbeat import MAX_GROUPS, MAX_NAME
from hbcore.redact import is_secret_name, mask_secrets

# The total for all groups. The configuration must fit into one message to the daemon (`hbcore.ipc.protocol`).
MAX_RESOURCES = 2000
MAX_RESOURCE_CHARS = 255
ADDRESS_KINDS = ("IPaddr", "IPaddr2", "IPv6addr")
AGENT_CLASSES = ("ocf", "systemd", "lsb")
UNSUPPORTED_CLASSES = ("service", "upstart", "stonith", "nagios", "heartbeat")  # Pacemaker's other classes
UNIT_SUFFIXES = (".service", ".socket", ".target", ".mount", ".timer", ".path", ".slice")
OCF_ADDRESS_AGENTS = ("IPaddr", "IPaddr2", "IPv6addr")
_UNIT_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.\\:@-]*")  # systemd.unit(5)
_OCF_AGENT = re.compile(r"[A-Za-z0-9_-]+:[A-Za-z0-9_][A-Za-z0-9_.-]*")
_OCF_PARAM = re.compile(r"[A-Za-z_][A-Za-z0-9_]*=.*")
_SCRIPT_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.+@-]*")
# The name is the subject of an override in heartbeats. drbdadm takes "all" for every resource.
_DRBD_RESOURCE = re.compile(rf"(?!all$)[A-Za-z0-9_][A-Za-z0-9_.+@-]{{0,{MAX_NAME - 1}}}")


class GroupLine(Struct, frozen=True):
    """A group as defined in haresources.

    Attributes:
        resource_lines: The line number of each resource.
        continued_line: The last line of the previous group if this one looks like its continuation with the backslash
            missing, otherwise 0.
    """

    node: str
    resources: tuple[Resource, ...]
    line: int
    resource_lines: tuple[int, ...]
    name: str = ""
    continued_line: int = 0


class ResourceToken(Struct, frozen=True):
    text: str
    line: int


@functools.lru_cache(maxsize=4)  # a change parses its old and new text many times
def parse(text: str, file: str = "haresources") -> tuple[tuple[GroupLine, ...], tuple[Problem, ...]]:
    """Parse haresources, and return the valid groups in file order and the problems, sorted by line."""
    report = ProblemReport(file)
    groups: list[GroupLine] = []
    line_by_key: dict[str, int] = {}  # the line of each group's first resource
    previous_line = 0
    for words, indented in _join_lines(text, report):
        continued_line = previous_line if indented or len(words) == 1 or _looks_like_resource(words[0].text) else 0
        previous_line = words[-1].line
        group = _parse_group(words, continued_line, report)
        if group is None:
            continue
        first = words[1]
        key = first.text if group.resources[0].address else group.name  # `hbcore.config.cluster` compares addresses
        if key in line_by_key:
            report.error(first.line, "group-duplicate", key=key, other=line_by_key[key])
        elif len(groups) >= MAX_GROUPS:
            report.error(group.line, "too-many-groups", limit=MAX_GROUPS)
        elif sum(len(other.resources) for other in groups) + len(group.resources) > MAX_RESOURCES:
            report.error(group.line, "too-many-resources", limit=MAX_RESOURCES)
        else:
            line_by_key[key] = first.line
            groups.append(group)
    return tuple(groups), report.finish()


# -- Lines -------------------------------------------------------------------------------------------------------------


def _join_lines(text: str, report: ProblemReport) -> Iterator[tuple[list[ResourceToken], bool]]:
    """Yield the words of each logical line, and whether it is indented. Invalid lines are reported and skipped."""
    joiner = _LineJoiner(report)
    for line in iter_lines(text.removesuffix("\n"), report):
        joiner.add_line(line)
        if joiner.pending_line:
            continue
        if joiner.words and not joiner.is_invalid:
            yield joiner.words, joiner.is_indented
        joiner.words = []
        joiner.is_invalid = False
    if joiner.pending_line and not joiner.is_invalid:
        report.error(joiner.pending_line, "continuation-unterminated")


class _LineJoiner(Struct):
    """The logical line that is being assembled from lines that end in a backslash."""

    report: ProblemReport
    words: list[ResourceToken] = field(default_factory=list)
    is_indented: bool = False
    is_invalid: bool = False
    pending_line: int = 0  # the line whose trailing backslash awaits a continuation
    ends_in_word: bool = False  # no blank precedes that backslash

    def add_line(self, line: ConfigLine) -> None:
        # A truncated argument, such as a password or a path, would make the resource act on the wrong thing.
        is_argument_truncated = "::" in line.truncated_word
        if is_argument_truncated:
            self.report.error(line.number, "comment-truncates-value", value=line.truncated_word)
        elif line.truncated_word:
            self.report.warning(line.number, "comment-truncates-value", value=line.truncated_word)
        if line.invalid or is_argument_truncated:
            self.is_invalid = True
            self.pending_line = line.number if line.raw.rstrip(BLANKS).endswith("\\") else 0
        elif line.body:
            self._add_words(line)
        elif self.pending_line and line.comment is not None:  # heartbeat would end the group here
            self.report.error(line.number, "continuation-comment-line", start=self.pending_line)
            self.is_invalid = True
        elif self.pending_line:
            if not self.is_invalid:
                self.report.warning(self.pending_line, "continuation-unterminated")
            self.pending_line = 0

    def _add_words(self, line: ConfigLine) -> None:
        starts_with_blank = line.raw[0] in BLANKS
        if not self.pending_line:
            self.is_indented = starts_with_blank
        body, continued, code = _strip_continuation(line)
        if code:
            self.report.error(line.number, code)
            self.is_invalid = True
        elif self.pending_line and self.ends_in_word and not starts_with_blank:  # ambiguous: one word or two
            self.report.error(self.pending_line, "continuation-no-space")
            self.is_invalid = True
        elif self.pending_line and line.comment is not None:
            self.report.warning(line.number, "continuation-comment")
        self.words += [ResourceToken(word, line.number) for word in split_words(body)]
        self.pending_line = line.number if continued else 0
        self.ends_in_word = body[-1:] not in BLANKS


def _strip_continuation(line: ConfigLine) -> tuple[str, bool, str]:
    """Remove a line's trailing backslash, and return (remaining text, whether the line continues, error code).

    The error code is "" unless a comment or whitespace follows the backslash.
    """
    if not line.body.endswith("\\"):
        return line.body, False, ""
    body = line.body[:-1]
    if line.comment is not None:
        return body, True, "continuation-then-comment"
    if not line.raw.endswith("\\"):
        return body, True, "continuation-then-blank"
    return body, True, ""


# -- Resources ---------------------------------------------------------------------------------------------------------


def _looks_like_resource(word: str) -> bool:
    return "::" in word or "/" in word or address.looks_like_ipv4(word) or address.looks_like_ipv6(word)


def _parse_group(words: list[ResourceToken], continued_line: int, report: ProblemReport) -> GroupLine | None:
    first = words[0]
    if _looks_like_resource(first.text):
        report.error(
            first.line,
            "group-missing-backslash" if continued_line else "group-no-node",
            value=first.text,
            previous_line=continued_line,
        )
        return None
    node = values.parse_node_name(first.text)
    if isinstance(node, ParseFailure):
        report.error(first.line, node.code, option="node", **dict(node.args))
        return None
    if len(words) == 1:
        report.error(
            first.line,
            "group-empty-continued" if continued_line else "group-empty",
            node=first.text,
            previous_line=continued_line,
        )
        return None
    resources: dict[Resource, None] = {}
    for word in words[1:]:
        resource = _parse_resource(word.text)
        if isinstance(resource, ParseFailure):
            report.error(word.line, resource.code, option="resource", **dict(resource.args))
            return None
        if resource in resources:
            report.error(word.line, "resource-duplicate", value=word.text)
            return None
        resources[resource] = None
        _warn_about_ignored_parts(word, resource, report)
    return GroupLine(
        node,
        _name_resources(list(resources)),
        first.line,
        tuple(w.line for w in words[1:]),
        name=_name_group(next(iter(resources))),
        continued_line=continued_line,
    )


def _warn_about_ignored_parts(word: ResourceToken, resource: Resource, report: ProblemReport) -> None:
    """Report the parts of a valid resource that heartbeat accepted too, but that are probably mistakes."""
    if resource.address is None:
        if any(re.search(r"""^(\w+=)?["'`]|["'`]$""", arg) for arg in resource.args):
            unquoted = re.sub("[\"'`]", "", word.text)
            report.refuse(word.line, "quotes", value=mask_secrets(word.text), suggestion=mask_secrets(unquoted))
        if "" in word.text.split("::"):
            report.warning(word.line, "args-empty-ignored", value=mask_secrets(word.text))
        return
    if ignored := address.find_ignored_fields(resource.args[0] if resource.args else word.text):
        report.warning(word.line, "ip-fields-ignored", value=ignored)
    if expected := address.find_expected_broadcast(resource.address):
        report.warning(word.line, "ip-broadcast-unusual", value=resource.address.broadcast, suggestion=expected)


@functools.lru_cache(maxsize=MAX_RESOURCES)  # the old and the new text of a change share nearly all words
def _parse_resource(word: str) -> Resource | ParseFailure:
    if word[0] in "\"'`" or word[-1] in "\"'`":
        return make_failure("quotes", value=word, suggestion=word.strip("\"'`") or "an unquoted value")
    kind, *args = word.split("::")
    built_in = next((k for k in ADDRESS_KINDS if k.lower() == kind.partition(":")[0].lower()), None)
    if built_in is not None:
        return _parse_built_in(built_in, word)
    if address.looks_like_ipv6(word):
        return _parse_address("IPv6addr", (), word)
    agent_class = kind.partition(":")[0]
    if agent_class.lower() in AGENT_CLASSES and (":" in kind or args):
        return _parse_class_resource(agent_class, word, kind, args)
    if kind.endswith(UNIT_SUFFIXES) and not args:
        return parse_unit(kind)
    args = [arg for arg in args if arg]  # heartbeat passes them unquoted, so the shell drops empty ones
    if failure := _find_syntax_error(word, kind, args):
        return failure
    if address.looks_like_ipv4(word):
        return _parse_address("IPaddr", (), word)
    if len(kind) > MAX_NAME or _SCRIPT_NAME.fullmatch(kind) is None:
        return (
            make_failure("script-name-is-path", value=kind)
            if "/" in kind
            else make_failure("script-name-bad", value=kind)
        )
    if len(word) > MAX_RESOURCE_CHARS:
        return make_failure("resource-long", limit=MAX_RESOURCE_CHARS)
    if kind == DRBD_AGENT and (len(args) != 1 or _DRBD_RESOURCE.fullmatch(args[0]) is None):
        return make_failure("drbddisk-argument", value=word, limit=MAX_NAME)
    return Resource(kind, "script", kind, tuple(args))


def _parse_built_in(kind: str, word: str) -> Resource | ParseFailure:
    """Parse an address resource, `kind::SPEC`. SPEC is a single argument, even if its IPv6 address contains `::`."""
    written_kind, _, rest = word.partition(":")
    spec = rest.removeprefix(":")
    if not spec:
        example = "2001:db8::5/64" if kind == "IPv6addr" else "192.168.1.100/24"
        return make_failure("ip-no-args", kind=kind, suggestion=f"{kind}::{example}")
    if spec[0] == ":":
        return make_failure("args-empty", value=word)
    if written_kind != kind or spec == rest:
        return make_failure("agent-misspelled", value=word, suggestion=f"{kind}::{spec}")
    ipv6 = address.is_ipv6(spec)
    if (kind == "IPaddr" and ipv6) or (kind == "IPv6addr" and address.looks_like_ipv4(spec)):
        return make_failure("ip-family", value=word, suggestion=f"IPv6addr::{spec}" if ipv6 else f"IPaddr2::{spec}")
    head, slash, tail = spec.partition("/") if ipv6 else ("", "", spec)
    if "::" in tail:
        return make_failure(
            "ip-colons", value=word, suggestion=f"{kind}::{head}{slash}{'/'.join(filter(None, tail.split('::')))}"
        )
    return _parse_address(kind, (spec,), spec)


def _parse_class_resource(agent_class: str, word: str, kind: str, args: list[str]) -> Resource | ParseFailure:
    """Parse `ocf:PROVIDER:TYPE::NAME=VALUE`, `systemd:UNIT` or `lsb:SCRIPT::ARG`."""
    name = kind.partition(":")[2]
    if agent_class == "OCF" and len(args) == 2 and not name:
        return make_failure("ocf-wrapper", value=word, agent=args[0], instance=args[1])
    if agent_class not in AGENT_CLASSES or not name:  # SYSTEMD:apache2, systemd::apache2
        return make_failure(
            "class-syntax", value=word, suggestion=":".join((agent_class.lower(), *filter(None, (name, *args))))
        )
    if len(word) > MAX_RESOURCE_CHARS:
        return make_failure("resource-long", limit=MAX_RESOURCE_CHARS)
    if agent_class == "systemd":
        return make_failure("unit-args", value=word, suggestion=f"systemd:{name}") if args else parse_unit(name)
    if agent_class == "lsb":
        return (
            Resource(name, "lsb", name, tuple(args))
            if _SCRIPT_NAME.fullmatch(name)
            else make_failure("script-name-bad", value=name)
        )
    agent_type = name.partition(":")[2]
    if _OCF_AGENT.fullmatch(name) is None:
        return make_failure(
            "ocf-bad", value=word, suggestion=f"ocf:heartbeat:{name.strip(':').rpartition(':')[2] or 'Filesystem'}"
        )
    if agent_type in OCF_ADDRESS_AGENTS:
        return make_failure("ocf-address", value=word)
    if bad_param := next((a for a in args if _OCF_PARAM.fullmatch(a) is None), None):
        return make_failure("ocf-param", value=bad_param)
    return Resource(agent_type, "ocf", name, tuple(args))


def parse_unit(name: str) -> Resource | ParseFailure:
    """Parse the name of a systemd unit. The resource's `kind` is the full name, by default that of a service."""
    unit = name if name.endswith(UNIT_SUFFIXES) else f"{name}.service"
    # systemd applies the drop-ins of a template (NAME@) or a prefix (NAME-), and so its gate, to many other units.
    if _UNIT_NAME.fullmatch(unit) is None or unit.rpartition(".")[0].endswith(("@", "-")):
        return make_failure("unit-bad", value=name)
    return Resource(unit.removesuffix(".service"), "systemd", unit)


def _find_syntax_error(word: str, kind: str, args: list[str]) -> ParseFailure | None:
    """Return a failure for a malformed resource or an unsupported agent class, or None."""
    if word == "\\":
        return make_failure("lone-backslash")
    if not kind or any(arg.startswith(":") for arg in args):
        return make_failure("args-empty", value=word)
    agent_class = kind.partition(":")[0].lower()
    if agent_class in UNSUPPORTED_CLASSES and (args or ":" in kind):
        name = kind.partition(":")[2] or (args[0] if args else "")
        return make_failure(
            "class-unsupported",
            value=word,
            cls=agent_class,
            suggestion=name if agent_class == "heartbeat" else f"systemd:{name}",
        )
    if address.looks_like_ipv4(kind) and args:
        return make_failure("ip-colons", value=word, suggestion="/".join([kind, *args]))
    if ":" in kind and kind[0].isdigit() and not address.looks_like_ipv4(kind):
        return make_failure("ipv6-bad", value=word)
    if ":" in kind and not address.looks_like_ipv4(kind):
        return make_failure("single-colon", value=word, suggestion=_double_colons(word))
    if "," in kind:
        return make_failure("resource-comma", value=word, suggestion=kind.replace(",", " "))
    return None


def _double_colons(word: str) -> str:
    return re.sub(r"(?<!:):(?!:)", "::", word)


def _parse_address(kind: str, args: tuple[str, ...], spec: str) -> Resource | ParseFailure:
    parsed = address.parse_ipv6(spec) if kind == "IPv6addr" else address.parse(spec)
    if isinstance(parsed, ParseFailure):
        return parsed
    if args and ":" in parsed.ip:  # normalize the spelling of the IPv6 address
        args = ("/".join([parsed.ip, *spec.split("/")[1:]]),)
    return Resource(parsed.ip, "address", kind, args, parsed)


# -- Names -------------------------------------------------------------------------------------------------------------


def format_resource(resource: Resource) -> str:
    """Format a resource and its arguments in haresources syntax."""
    return "::".join((_format_agent(resource), *resource.args))


def _format_agent(resource: Resource) -> str:
    return (f"{resource.agent}:" if resource.agent in AGENT_CLASSES else "") + resource.kind


def is_secret(argument: str) -> bool:
    """True if `argument` is a NAME=VALUE parameter whose name suggests a password or other secret."""
    name, equals, _ = argument.partition("=")
    return bool(equals) and is_secret_name(name)


def _name_group(first: Resource) -> str:
    """Name a group after its first resource: the address, or the agent and its first non-secret argument.

    The name identifies the running group, so it must not depend on other groups. Later arguments are left out, because
    they tend to be options or passwords. Notifiers keep them, because they often differ only in the subject.
    """
    if first.address is not None:
        return first.name
    args = [arg for arg in first.args if not is_secret(arg) and mask_secrets(arg) == arg]
    if not args:
        return first.kind
    if not first.is_notifier:
        args = args[:1]
    return _truncate_name("::".join((_format_agent(first), *args)))


def _name_resources(resources: list[Resource]) -> tuple[Resource, ...]:
    """Name each resource after its IP address or type, with as many arguments as it takes to be unique.

    Names are visible to all users and on the network. They therefore never include a secret NAME=VALUE parameter, and
    include other arguments only where necessary.
    """
    names = [resource.name for resource in resources]
    for duplicate in {base for base in names if names.count(base) > 1}:
        indexes = [n for n, base in enumerate(names) if base == duplicate and resources[n].agent != "address"]
        visible_args = [[arg for arg in resources[n].args if not is_secret(arg)] for n in indexes]
        for arg_count in range(1, max(map(len, visible_args), default=0) + 1):
            if len({tuple(args[:arg_count]) for args in visible_args}) == len(visible_args):
                break
        else:
            arg_count = 0
        for ordinal, (n, args) in enumerate(zip(indexes, visible_args, strict=True), 1):
            names[n] = _truncate_name("::".join((_format_agent(resources[n]), *(args[:arg_count] or [str(ordinal)]))))
    return tuple(replace(resource, name=name) for resource, name in zip(resources, names, strict=True))


def _truncate_name(name: str) -> str:
    """Shorten a name that is too long for a heartbeat packet (MAX_NAME bytes) to a prefix plus a hash."""
    if len(name.encode()) <= MAX_NAME:
        return name
    return name.encode()[: MAX_NAME - 9].decode("utf-8", "ignore") + "~" + hashlib.sha256(name.encode()).hexdigest()[:8]
