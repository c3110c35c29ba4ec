"""Parse authkeys, which lists the keys that authenticate heartbeats and selects the signing key.

The file has one `auth N` line, followed by `N METHOD [KEY]` lines. A `#` within a word does not start a comment.
As in heartbeat, a key is the first word after its method, taken literally, and the last of two definitions counts.
Messages never reveal any part of a key: they quote a word from the file only if it cannot be a key.
`hbcore.config.load` checks the file's permissions.
"""

from __future__ import annotations

import re

from hbcore.config.syntax.lines import ConfigLine, ProblemReport, iter_lines
from hbcore.model.config import Problem
from hbcore.model.keys import MIN_STRONG_KEY_BITS, AuthKey, AuthMethod, Keyring
from hbcore.suggestions import find_closest

MAX_KEY_ID = 15  # heartbeat accepts IDs from 0 to 15
MAX_KEY_CHARS = 256
METHODS = tuple(m.value for m in AuthMethod)


def parse(text: str, file: str = "authkeys") -> tuple[Keyring | None, tuple[Problem, ...]]:
    """Parse authkeys, and return the keyring (None if there is any error) and the problems, sorted by line."""
    report = ProblemReport(file)
    parser = _AuthkeysParser(report)
    for line in iter_lines(text, report, inline_comments=False, secret=True):
        if line.body:
            parser.parse_line(line)
    return parser.finish(), report.finish()


class _AuthkeysParser:
    def __init__(self, report: ProblemReport) -> None:
        self.report = report
        self.keys: dict[int, AuthKey] = {}
        self.line_by_key: dict[int, int] = {}
        self.signing_id: int | None = None
        self.auth_line = 0

    def finish(self) -> Keyring | None:
        """Run the whole-file checks after the last line, and return the keyring, or None if there is any error.

        A missing `auth` line or signing key is reported only if there is no other error, which could be its cause.
        """
        if not self.report.has_errors:
            if self.signing_id is None:
                first_id = min(self.keys, default=1)
                self.report.error(0, "auth-missing", id=first_id)
            elif self.signing_id not in self.keys:
                listed = ", ".join(str(i) for i in sorted(self.keys)) or "none"
                self.report.error(self.auth_line, "auth-no-key", id=self.signing_id, ids=listed)
        if self.report.has_errors or self.signing_id is None:
            return None
        for key in self.keys.values():
            # Whether a guessable key is acceptable depends on the links; see `hbcore.config.credentials`.
            if not key.is_guessable and key.bits < MIN_STRONG_KEY_BITS:
                args = {"id": key.id, "method": key.method, "bits": key.bits, "min_bits": MIN_STRONG_KEY_BITS}
                self.report.warning(self.line_by_key[key.id], "key-weak", **args)
        return Keyring(self.signing_id, tuple(self.keys[i] for i in sorted(self.keys)))

    def parse_line(self, line: ConfigLine) -> None:
        words = line.words
        if words[0] == "auth":
            self.parse_auth(line.number, words[1:])
        elif re.fullmatch(r"[0-9]{1,9}", words[0]):
            self.parse_key(line.number, int(words[0]), words[1:])
        elif misspelled := re.fullmatch(r"(?i)auth[:=]?([0-9]{1,2})?", words[0]):
            self.report.error(line.number, "auth-malformed", id=misspelled[1] or "1")
        elif find_closest(words[0], METHODS, 0.8):
            self.report.error(line.number, "key-no-id", method=find_closest(words[0], METHODS, 0.8))
        else:
            self.report.error(line.number, "authkeys-line")

    def parse_auth(self, line: int, words: list[str]) -> None:
        if not words:
            self.report.error(line, "auth-no-number")
            return
        if re.fullmatch(r"[0-9]{1,9}", words[0]) is None or int(words[0]) > MAX_KEY_ID:
            self.report.error(line, "auth-number", limit=MAX_KEY_ID)
            return
        if len(words) > 1 and not words[1].startswith("#"):
            self.report.warning(line, "auth-extra-field")
        if self.signing_id is not None:
            self.report.warning(line, "repeated", option="auth", other=self.auth_line)
        unchanged = self.signing_id == int(words[0])
        self.signing_id = int(words[0])
        self.auth_line = line
        if self.signing_id in self.keys and not unchanged:  # heartbeat cannot find a key that precedes `auth`
            self.report.error(line, "auth-after-key", id=self.signing_id, key=self.line_by_key[self.signing_id])

    def parse_key(self, line: int, key_id: int, words: list[str]) -> None:
        if key_id > MAX_KEY_ID:
            self.report.error(line, "key-id", limit=MAX_KEY_ID)
        elif not words:
            self.report.error(line, "key-no-method", id=key_id)
        elif words[0] not in METHODS:
            self._report_unknown_method(line, key_id, words)
        elif (secret := self._parse_secret(line, key_id, AuthMethod(words[0]), words[1:])) is not None:
            if key_id in self.keys:
                self.report.warning(line, "key-duplicate", id=key_id, other=self.line_by_key[key_id])
            self.keys[key_id] = AuthKey(key_id, AuthMethod(words[0]), secret)
            self.line_by_key[key_id] = line

    def _parse_secret(self, line: int, key_id: int, method: AuthMethod, words: list[str]) -> bytes | None:
        if method is AuthMethod.CRC:
            if words and not words[0].startswith("#"):
                self.report.error(line, "crc-with-key", id=key_id)
                return None
            return b""
        if not words:
            self.report.error(line, "key-missing", id=key_id, method=method)
            return None
        if len(words[0]) > MAX_KEY_CHARS:
            self.report.error(line, "key-long", id=key_id, limit=MAX_KEY_CHARS)
            return None
        if words[0].startswith("#"):
            self.report.warning(line, "key-comment", id=key_id, method=method)
        elif len(words) > 1 and not words[1].startswith("#"):
            self.report.warning(line, "key-contains-space", id=key_id)
        elif words[0][0] in "\"'`" or words[0][-1] in "\"'`":
            self.report.warning(line, "key-quotes", id=key_id)
        return words[0].encode("ascii")

    def _report_unknown_method(self, line: int, key_id: int, words: list[str]) -> None:
        """Report an unknown method without quoting it: if the method was omitted, the word is the key."""
        word = words[0].lower().replace("-", "").replace("_", "").removeprefix("hmac")
        suggestion: str | None = None
        if word in METHODS:
            suggestion = word
        elif re.fullmatch(r"sha[0-9]{1,4}", word):
            suggestion = AuthMethod.SHA256.value
        elif len(word) <= 12 and len(words) > 1:
            suggestion = find_closest(word, METHODS, 0.6)
        if suggestion is None:
            self.report.error(line, "key-method", id=key_id, methods=", ".join(METHODS))
        else:
            self.report.error(line, "key-method-near", id=key_id, closest=suggestion, methods=", ".join(METHODS))
