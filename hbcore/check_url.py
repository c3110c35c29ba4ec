"""The URL of an HTTP health check, which may omit its host. The YAML parser and the TUI's forms share this."""

from __future__ import annotations

import re
from urllib.parse import urlsplit

_WITHOUT_HOST = re.compile(r"(?P<scheme>https?://)(?=[:/])|(?=/(?!/))")


def complete_url(url: str, host: str) -> str:
    """Insert `host` into a URL that has none, such as /health or https://:8443/. An IPv6 address needs its brackets."""
    match = _WITHOUT_HOST.match(url)
    if match is None:
        return url
    scheme = match["scheme"] or "http://"
    return scheme + host + url[match.end() :]


def is_check_url(text: str) -> bool:
    """True for an HTTP or HTTPS URL, and for what `complete_url` turns into one."""
    try:
        url = urlsplit(complete_url(text, "localhost"))
        return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0 and " " not in text
    except ValueError:
        return False
