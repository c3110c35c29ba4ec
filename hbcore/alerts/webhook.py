"""Post an alert as JSON to a URL that belongs to none of Apprise's services.

The path and query are sent byte for byte, because a receiver may verify a signature over them. That rules out Apprise's
JSON plugin, which takes the query for its own options, and the requests library beneath it, which normalizes escapes
and dot segments. The payload extends that plugin's, and the timeout is the same, so that a receiver works with both.
"""

from __future__ import annotations

import base64
import http.client
import json
import os
import ssl
import string
import urllib.error
import urllib.request
from collections.abc import Sequence
from urllib.parse import parse_qsl, quote, unquote_to_bytes, urljoin, urlsplit

import certifi
from msgspec import Struct
from msgspec.structs import asdict

from hbcore.alerts.compose import AlertFields, AlertKind

SCHEMES = ("http", "https")
TIMEOUT_S = 4.0  # for the connection, and for each read
MAX_REDIRECTS = 5
_RESEND_STATUSES = (301, 307, 308)  # the receiver has moved, and has not seen the alert
_RESULT_STATUSES = (302, 303)  # the receiver has the alert, and its answer is elsewhere
_FALSE_WORDS = ("no", "false", "off", "0")


class Webhook(Struct, frozen=True):
    """A receiver of alerts.

    Attributes:
        origin: Its scheme, host and port, which contain no secret.
        target: The path and query, as configured.
        authorization: The value of that header, or "" if the URL has no credentials.
        verifies: Its certificate must be valid; false if the query has `verify=no`, as in an Apprise URL.
    """

    origin: str
    target: str
    authorization: str
    verifies: bool

    def __repr__(self) -> str:
        return f"Webhook({self.origin})"


def parse_webhook(url: str) -> Webhook | None:
    """Return the webhook at an HTTP or HTTPS URL, or None if it is not such a URL."""
    try:
        parts = urlsplit(url)
        if parts.scheme not in SCHEMES or not parts.hostname or parts.port == 0 or not url.isprintable():
            return None
        credentials, _, address = parts.netloc.rpartition("@")
        host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname.encode("idna").decode()
    except ValueError:
        return None
    if " " in address:
        return None
    # The parts cannot be joined instead: they do not tell an empty query from none.
    target = url.partition("#")[0].partition("://")[2].removeprefix(parts.netloc)
    user, _, password = credentials.partition(":")
    token = base64.b64encode(unquote_to_bytes(f"{user}:{password}")).decode()
    return Webhook(
        origin=f"{parts.scheme}://{host}" + (f":{parts.port}" if parts.port else ""),
        target=quote(target, safe=string.punctuation),  # only what a request line cannot hold
        authorization=f"Basic {token}" if credentials else "",
        verifies=dict(parse_qsl(parts.query)).get("verify", "").lower() not in _FALSE_WORDS,
    )


def post_alert(webhook: Webhook, title: str, message: str, kind: AlertKind, fields: Sequence[AlertFields]) -> str:
    """Send an alert. Return "" if it was accepted, or else the reason, which may quote the receiver.

    `fields` has an entry for each of the messages that were merged into the alert. The title is that of the first.
    """
    payload = {"version": "1.0", "title": title, "message": message, "attachments": [], "type": kind}
    alerts = [asdict(item) for item in fields]
    data: bytes | None = json.dumps({**payload, **alerts[0], "alerts": alerts}).encode()
    current = webhook
    try:
        opener = _build_opener(verifies=webhook.verifies)
        for _ in range(MAX_REDIRECTS + 1):
            url = current.origin + current.target
            headers = {"User-Agent": "hbcored", "Accept": "*/*"}
            if data is not None:
                headers["Content-Type"] = "application/json"
            if webhook.authorization and _keeps_credentials(webhook, current):
                headers["Authorization"] = webhook.authorization
            request = urllib.request.Request(url, data, headers)  # noqa: S310 - the scheme is one of SCHEMES
            with opener.open(request, timeout=TIMEOUT_S) as response:
                status, reason, location = response.status, response.reason, response.headers["Location"]
                # A proxy that asks for a login redirects just like a receiver that has accepted the alert.
                if current is not webhook and status == 200 and response.headers.get_content_type() == "text/html":
                    return "HTTP redirect to a web page"
            moved = parse_webhook(urljoin(url, location)) if location else None
            if moved is None or status not in (*_RESEND_STATUSES, *_RESULT_STATUSES):
                break
            current = moved
            data = data if status in _RESEND_STATUSES else None
    except (OSError, http.client.HTTPException) as error:
        return _describe_error(error)
    return "" if 200 <= status < 300 else f"HTTP {status} {reason}"


def _keeps_credentials(configured: Webhook, redirected: Webhook) -> bool:
    """True if a redirect stays with the same receiver, at most changing from HTTP to HTTPS."""
    return redirected.origin in (configured.origin, configured.origin.replace("http://", "https://"))


def _build_opener(*, verifies: bool) -> urllib.request.OpenerDirector:
    """Return an opener that honors the proxy variables, and returns every response, whatever its status."""
    context = ssl.create_default_context()
    if verifies:  # trust what Apprise's services trust too: a portable Python may not find the system's authorities
        bundle = os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE") or certifi.where()
        context.load_verify_locations(*((None, bundle) if os.path.isdir(bundle) else (bundle,)))
    else:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    opener = urllib.request.OpenerDirector()
    opener.add_handler(urllib.request.ProxyHandler())
    opener.add_handler(urllib.request.HTTPHandler())
    opener.add_handler(urllib.request.HTTPSHandler(context=context))
    opener.add_handler(urllib.request.UnknownHandler())
    return opener


def _describe_error(error: BaseException) -> str:
    if isinstance(error, urllib.error.URLError) and isinstance(error.reason, OSError):
        error = error.reason
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"TLS, {error.verify_message}"
    if isinstance(error, OSError):
        return error.strerror or str(error)
    return type(error).__name__  # its text may quote the URL
