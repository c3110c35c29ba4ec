"""List all request types, and decode a request whose type is not known in advance.

The daemon does not import this module: it passes requests to a worker process undecoded.
"""

from __future__ import annotations

import functools
import importlib
import pkgutil
from collections.abc import Mapping
from typing import TypeVar

import msgspec

from hbcore import __version__
from hbcore.api import requests
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import AdminRequest, ChangeRequest, QueryRequest
from hbcore.api.sanitize import MalformedMessageError, decode, decode_envelope, sanitize_text

RequestT = TypeVar("RequestT", bound=AdminRequest)


class _RequestTag(msgspec.Struct):
    type: str


@functools.cache
def load_request_types() -> Mapping[str, type[AdminRequest]]:
    """Return every request class by the value of its field "type". Base classes, public or private, are left out."""
    found: dict[str, type[AdminRequest]] = {}
    for entry in pkgutil.iter_modules(requests.__path__):
        module = importlib.import_module(f"{requests.__name__}.{entry.name}")
        for name, value in vars(module).items():
            if not isinstance(value, type) or value.__module__ != module.__name__ or name.startswith("_"):
                continue
            if (issubclass(value, QueryRequest) and value is not QueryRequest) or (
                issubclass(value, ChangeRequest) and value.COMMAND
            ):
                tag = str(value.__struct_config__.tag)
                assert found.setdefault(tag, value) is value, f"two requests have the type {tag}"
    return dict(sorted(found.items()))


def decode_request(data: bytes, kind: type[RequestT]) -> RequestT:
    """Decode and sanitize a request, which must be a subclass of `kind`.

    Raises:
        ControlError: The request is invalid, or this release does not know its type.
    """
    try:
        tag = decode_envelope(data, _RequestTag).type
        request_type = load_request_types().get(tag)
        if request_type is None or not issubclass(request_type, kind):
            raise ControlError("unknown-request", type=sanitize_text(tag, 64), version=__version__)
        return decode(data, request_type)
    except MalformedMessageError as error:
        raise ControlError("draft-invalid", reason=error) from None
