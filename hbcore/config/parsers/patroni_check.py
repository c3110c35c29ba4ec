"""Parse the settings that only a `patroni` check has.

pg-patroni: {patroni: "https://localhost:8008", user: patroni, password_file: secrets/patroni, ca: /etc/ssl/ca.pem}
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import ip_address
from typing import Any
from urllib.parse import urlsplit

from hbcore.check_url import is_check_url
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.values import ParseFailure, make_failure
from hbcore.model.config import SECOND, CheckDef, CheckKind, SourceLocation

KEYS = ("password_file", "ca", "cert")
# Patroni has decided already, so one result suffices, and each further one would lengthen the outage.
DEFAULTS: Mapping[str, Any] = {"interval_ns": SECOND, "timeout_ns": 3 * SECOND, "rise": 1, "fall": 1, "leader": True}


def parse_setting(key: str, word: str) -> tuple[str, str | ParseFailure]:
    """Return the field of `CheckDef` that `patroni`, `user`, `ca` or `cert` sets, and its value."""
    if key == "user":
        return key, make_failure("patroni-user-bad") if ":" in word else word  # RFC 7617, section 2
    if key in KEYS:
        return key, word if word.startswith("/") else make_failure("patroni-file-bad")
    if "@" in word:
        return key, make_failure("check-url-credentials")
    url = urlsplit(word) if is_check_url(word) else None
    if url is None or not url.hostname or word.removesuffix("/") != f"{url.scheme}://{url.netloc}":
        return key, make_failure("patroni-url-bad")
    return "target", word.removesuffix("/")


def build_definition(
    name: str, fields: Mapping[str, Any], location: SourceLocation, report: ProblemReport
) -> CheckDef | None:
    """Return the check with these fields of `CheckDef`, or None if they conflict, which is reported."""
    check = CheckDef(name, CheckKind.PATRONI, **{**DEFAULTS, **fields}, location=location)
    url = urlsplit(check.target)
    if not check.leader:
        report.error(location.line, "patroni-is-leader-check")
    elif bool(check.user) != bool(check.secrets):
        report.error(location.line, "patroni-login-incomplete")
    elif url.scheme == "http" and (check.ca or check.cert):
        report.error(location.line, "patroni-needs-tls", key="ca" if check.ca else "cert")
    elif url.scheme == "http" and check.secrets and not _is_loopback(url.hostname or ""):
        report.error(location.line, "patroni-password-exposed")
    else:
        return check
    return None


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
