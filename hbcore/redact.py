"""Mask passwords, tokens and keys in process output, user input and configuration text.

Secrets are recognized in two ways: by value, if this process has read them (`KNOWN_SECRETS`), and by the text around
them, such as `password=`. Mask external text where it enters the program, because it may then reach logs, messages and
any user with read access. Mask it before it is shortened or reformatted. The running time must stay linear in the
length of the text, even for malicious input.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterable, Iterator, Sequence

MASK = "****"
MAX_KNOWN_SECRETS = 4096  # the oldest is forgotten first
MIN_SUBSTRING_BYTES = 4  # a shorter secret is masked only as a whole word, or it would make all output unreadable
MIN_TOKEN_CHARS = 8  # shorter text is masked only if it is known to be a secret
BMC_KEY = "hexadecimal_kg"  # fence_ipmilan(8)
_SECRET_WORD = f"pass|pwd|secret|token|community|access_key|api_?key|{BMC_KEY}"  # matches anywhere in a name
_SECRET_NAME = re.compile(_SECRET_WORD, re.IGNORECASE)
# Names that contain such a word, but whose value is a switch, a number or the location of a secret.
_HARMLESS_NAME = re.compile(r"passive|bypass|pass_?thr|(file|path|dir|script|timeout)$", re.IGNORECASE)
# Names that may hold a secret, but as often hold something else, such as a path or a method.
_AMBIGUOUS_NAME = re.compile(r"(?:key|auth|credentials?)$", re.IGNORECASE)
_URL_PASSWORD = re.compile(r"(://[^/\s:@]*:)([^/\s@]+)@")
# What follows the name of a secret's file in an error message, as in "ipmi.secret: Permission denied" (strerror(3)).
_FILE_ERRORS = "no such file|permission denied|operation not permitted|(?:is|not) a directory|input/output error"
_JSON_COLON = r'": ?(?=")'  # between a key and a string, as in a service's structured log
_SQL_PASSWORD = r"identified by\s{1,9}|\bpassword\s{1,9}e?(?=')"  # a database logs the statements that fail
_SECRET_ASSIGNMENT = re.compile(
    rf"((?:{_SECRET_WORD})[\w-]{{0,40}}(?:\s{{0,9}}(?:=|:(?!:))\s{{0,9}}|{_JSON_COLON})|{_SQL_PASSWORD})"
    rf"(?!{_FILE_ERRORS})"
    r"""("[^"]*"|(?:'[^']*')+|\S+)""",
    re.IGNORECASE,
)
_HEX_KEY = re.compile(r"\b[0-9a-fA-F]{32,}\b")
_PARAMETER_NAME = re.compile(r"(?<![\w-])([\w-]+)=")
_NEXT_PARAMETER = re.compile(r"::(?=[A-Za-z_][\w-]*=)")
_OPTION_VALUE = re.compile(r"[^\s,;&]*")  # within a list of options or a URL's query
_QUOTED = r""""(?:\\.|[^"\\])*"?|'(?:''|[^'])*'?"""
_CONFIG_KEY = re.compile(r"""(?<![\w-])([\w-]+)(?:[ \t]{0,9}(=)[ \t]{0,9}|["']?:[ \t]{1,9})""")
_CONFIG_WORD = re.compile(rf"{_QUOTED}|(?:(?!::[A-Za-z_][\w-]*=)\S)*")  # after "=" in haresources or ldirectord.cf
_YAML_VALUE = re.compile(rf"{_QUOTED}|(?![{{\[])(?:(?!,\s*[\w-]+:\s|\}}+\s*$).)*")
# Pairs of patterns: the first identifies the command, and the second captures the password that follows.
_COMMAND_PASSWORDS = [
    (re.compile(sign), re.compile(password))
    for sign, password in (
        ("", r"\s--(?:password|passwd|token|secret|api-key) (?![-/])(\S+)"),
        ("", r"(?i)\bauthorization: ?(?:basic|bearer) (\S+)"),
        (r"\b(?:mysql|mariadb)|\s-u|\s--user\b", r"\s-p(?!\d+\b)(\S{6,})"),  # not a port, nor flags as in `ss -plnt`
        (r"\bcurl\b", r"\s(?:-[a-zA-Z]{0,9}u|--user) [^\s:]*:(\S+)"),
        (r"\bredis-cli\b", r"\s(?:-a|--pass) (\S+)"),
    )
]
_SHARED_SECRET_PATH = re.compile(r"secrets/[\w.-]+\s*")  # the value under `secrets` names a file
_PLAIN_ARGUMENT = re.compile(r"[a-z_-]+|[\d.:]+")
_URL_PATH = re.compile(r"""(\bhttp: ['"]?)?(?<![\w+.-])[\w+.-]{1,32}://[^/\s]*/([^\s'"]*[^\s'",\]}])""")
_TOKEN = re.compile(rf"[\w-]{{{MIN_TOKEN_CHARS}}}")
_NOT_URL_SAFE = re.compile(rb"[^A-Za-z0-9_.~-]")


class SecretValues:
    """A set of secret values, and the means to mask them."""

    def __init__(self) -> None:
        self._spellings: dict[str, frozenset[bytes]] = {}  # by value; replaced as a whole, so threads can read it

    def add(self, *values: str) -> None:
        """Mask these values from now on, also quoted (`_quote`), percent-encoded and in base64."""
        for value in values:
            if value.strip() and value != MASK and value not in self._spellings:
                raw = value.strip().encode("utf-8", "replace")
                encoded = _NOT_URL_SAFE.sub(lambda match: b"%%%02X" % match[0][0], raw)
                spellings = frozenset((raw, *_quote(raw), b" ".join(raw.split()), encoded, *_encode_base64(raw)))
                self._spellings = dict([*self._spellings.items(), (value, spellings)][-MAX_KNOWN_SECRETS:])

    def clear(self) -> None:
        self._spellings = {}

    def mask_bytes(self, data: bytes, *, cut_start: bool = False, cut_end: bool = False) -> bytes:
        """Replace every secret in `data` with `MASK`.

        Args:
            data: The text to mask.
            cut_start: Text before `data` is missing, so it may begin with the end of a secret, which is masked too.
            cut_end: The same for text after `data`.
        """
        spans = [
            span
            for spellings in self._spellings.values()
            for secret in spellings
            for span in _find_spans(data, secret, cut_start, cut_end)
        ]
        pieces = []
        index = 0
        for start, end in sorted(spans):
            if start >= index:  # overlapping secrets share one mask
                pieces += [data[index:start], MASK.encode()]
            index = max(index, end)
        return b"".join([*pieces, data[index:]])

    def mask(self, text: str, *, cut_start: bool = False, cut_end: bool = False) -> str:
        """Like `mask_bytes`, for a string. A text without secrets is returned as the same object."""
        if not self._spellings:
            return text
        data = text.encode("utf-8", "replace")
        masked = self.mask_bytes(data, cut_start=cut_start, cut_end=cut_end)
        return text if masked == data else masked.decode("utf-8", "replace")


# The secrets that this process has read from files (`hbcore.host.storage.secret_files`) or found in its configuration.
KNOWN_SECRETS = SecretValues()


def _quote(secret: bytes) -> Iterator[bytes]:
    """Yield a secret as it appears between the quotes of a shell's trace, a structured log or a Python error."""
    yield secret.replace(b"'", rb"'\''")
    text = secret.decode()
    for quoted in (json.dumps(text), json.dumps(text, ensure_ascii=False), repr(text)):
        yield quoted[1:-1].encode()


def _encode_base64(secret: bytes) -> Iterator[bytes]:
    """Yield what the base64 form of any text with this secret contains, such as an Authorization header.

    Three bytes become four characters (RFC 4648), so there is one spelling for each offset. The characters at both ends
    also depend on the neighboring bytes, and are left out.
    """
    for offset in range(3) if len(secret) >= MIN_TOKEN_CHARS else ():
        yield base64.b64encode(bytes(offset) + secret)[(offset * 4 + 2) // 3 : (offset + len(secret)) * 4 // 3]


def _find_spans(data: bytes, secret: bytes, cut_start: bool, cut_end: bool) -> Iterator[tuple[int, int]]:
    start = data.find(secret)
    while start >= 0:
        end = start + len(secret)
        if len(secret) >= MIN_SUBSTRING_BYTES or not (
            data[start - 1 : start].isalnum() or data[end : end + 1].isalnum()
        ):
            yield start, end
        start = data.find(secret, end)
    lengths = range(min(len(secret), len(data)), 0, -1)
    if cut_start and (length := next((n for n in lengths if data.startswith(secret[-n:])), 0)):
        yield 0, length
    if cut_end and (length := next((n for n in lengths if data.endswith(secret[:n])), 0)):
        yield len(data) - length, len(data)


def redact_secrets(text: str) -> str:
    """Replace known secrets, URL passwords, values of secret parameters and long hexadecimal strings with `MASK`."""
    return redact_by_context(KNOWN_SECRETS.mask(text))


def redact_by_context(text: str) -> str:
    """Like `redact_secrets`, but without the known secrets.

    Use this for text that a client chooses and can read back. Masking it by value would confirm a guessed password.
    """
    text = _URL_PASSWORD.sub(rf"\1{MASK}@", text)
    return _HEX_KEY.sub(MASK, _SECRET_ASSIGNMENT.sub(rf"\1{MASK}", text))


def is_secret_name(name: str) -> bool:
    """True if the name of a parameter or option suggests that its value is a password or another secret."""
    return _SECRET_NAME.search(name) is not None and _HARMLESS_NAME.search(name) is None


def may_be_secret_name(name: str) -> bool:
    """Like `is_secret_name`, but also true for an ambiguous name. Use it where a false alarm is harmless."""
    return is_secret_name(name) or _AMBIGUOUS_NAME.search(name) is not None


def find_secrets(arguments: Iterable[str]) -> list[str]:
    """Return the secrets that are written out in the arguments of a resource or a command.

    They are the values of secret NAME=VALUE parameters, also within a list of options, and the passwords in URLs.
    """
    values = []
    for argument in arguments:
        values += [match[2] for match in _URL_PASSWORD.finditer(argument)]
        for name in _PARAMETER_NAME.finditer(argument):
            if is_secret_name(name[1]) and (option := _OPTION_VALUE.match(argument, name.end())):
                values += [option[0].strip("\"'"), argument[name.end() :] if name.start() == 0 else ""]
    return [value for value in dict.fromkeys(values) if value not in ("", MASK)]


def has_command_secret(argv: Sequence[str]) -> bool:
    """True if a command contains a password that `find_secrets` or a pattern in `_COMMAND_PASSWORDS` recognizes.

    A value that a shell will substitute does not count.
    """
    values = find_secrets(argv)
    command = " ".join(argv)
    for sign, password in _COMMAND_PASSWORDS:
        if match := sign.search(command):
            values += password.findall(command, match.end())
    return any(not value.lstrip("\"'").startswith(("$", "`")) for value in values)


def mask_arguments(argv: Sequence[str], output: str) -> str:
    """Mask a command's own arguments in its output, which users can read who cannot read the configuration.

    Programs quote their arguments in error messages, and any of them may be a token. Plain words, options, addresses
    and paths are kept, because the message would be of no use without them.
    """
    values = SecretValues()
    for argument in argv[1:]:
        parts = (argument, argument.partition("=")[2], *(match[2] for match in _URL_PATH.finditer(argument)))
        for part in parts:
            if len(part) >= MIN_TOKEN_CHARS and not part.startswith("/") and not _PLAIN_ARGUMENT.fullmatch(part):
                values.add(part)
    return values.mask(output)


def split_parameters(spec: str) -> list[str]:
    """Split `AGENT::NAME=VALUE::NAME=VALUE` before each name, so that a value may contain `::`."""
    return _NEXT_PARAMETER.split(spec)


def mask_secrets(spec: str) -> str:
    """Mask the secrets in a resource's text, for use in a command line or a log."""
    parts = split_parameters(spec)
    for index, part in enumerate(parts):
        name = next((name for name in _PARAMETER_NAME.finditer(part) if is_secret_name(name[1])), None)
        masked = part[: name.end()] + MASK if name and part[name.end() :] else part  # "password=" removes a password
        parts[index] = _URL_PASSWORD.sub(rf"\1{MASK}@", masked)
    return "::".join(parts)


def mask_parameter(name: str, value: str) -> str:
    """Return NAME=VALUE with a secret value masked as a whole. `mask_secrets` cannot tell where one with `::` ends."""
    return f"{name}={MASK if value and is_secret_name(name) else value}"


def mask_config_line(line: str) -> str:
    """Mask the secrets in a line of haresources, hbcore.yaml or ldirectord.cf, and keep the rest readable."""
    pieces = []
    index = 0
    for key in _CONFIG_KEY.finditer(line):
        ends_path = not key[2] and line.endswith(("/", "."), 0, key.start())  # as in "/etc/alerts.secret: not found"
        if key.start() >= index and is_secret_name(key[1]) and not ends_path:
            value = (_CONFIG_WORD if key[2] else _YAML_VALUE).match(line, key.end())
            if value and value[0] and (key[2] or not _SHARED_SECRET_PATH.fullmatch(value[0])):
                pieces += [line[index : key.end()], MASK]
                index = value.end()
    return _URL_PASSWORD.sub(rf"\1{MASK}@", "".join([*pieces, line[index:]]))


def mask_shown_line(line: str) -> str:
    """Like `mask_config_line`, but also mask each URL's path that is long enough to hold a token, as a webhook's does.

    The URL of an `http` check is kept, because its path is what the reader has to verify.
    """

    def mask_path(match: re.Match[str]) -> str:
        return match[0] if match[1] or not _TOKEN.search(match[2]) else match[0].removesuffix(match[2]) + MASK

    return _URL_PATH.sub(mask_path, mask_config_line(line))
