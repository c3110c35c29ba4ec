"""Rules that hold for every administrative request, including those that are added later."""

from __future__ import annotations

import contextlib
import io
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NoReturn

import click
import msgspec
import pytest
from msgspec import inspect

from hbcore.api.errors import ControlError
from hbcore.api.requests.base import AdminRequest, ChangeRequest, QueryRequest
from hbcore.api.requests.load_balancer import DrainServer
from hbcore.api.requests.registry import decode_request, load_request_types
from hbcore.cli import command_group, tree
from hbcore.cli.command import Invocation

CHANGES = {tag: kind for tag, kind in load_request_types().items() if issubclass(kind, ChangeRequest)}
# A text field gets the first of these that its type allows.
TEXTS = ("word", "/word", "192.0.2.1", "5s", ".before")


def build_value(info: inspect.Type, default: object = None) -> Any:
    """Return a value of a type that differs from `default`, or None if there is no obvious one."""
    match info:
        case inspect.Metadata(type=inner):
            return build_value(inner, default)
        case inspect.UnionType(types=types):
            return next((value for kind in types if (value := build_value(kind, default)) is not None), None)
        case inspect.BoolType():
            return not default
        case inspect.IntType(ge=lowest) | inspect.FloatType(ge=lowest):
            return (lowest or 0) + 1
        case inspect.StrType(pattern=pattern):
            return next((text for text in TEXTS if text != default and re.search(pattern or "", text)), None)
        case inspect.LiteralType(values=values):
            return next((value for value in values if value != default), None)
        case inspect.ListType(item_type=inner):
            return None if (item := build_value(inner)) is None else [item]
        case inspect.TupleType(item_types=types):
            return None if None in (items := tuple(map(build_value, types))) else items
        case inspect.StructType():
            return next(build_variants(info), None)
    return None


def build_variants(info: inspect.StructType) -> Iterator[Any]:
    """Yield an instance with only the required fields, and then one for each optional field."""
    required = {field.name: build_value(field.type) for field in info.fields if field.required}
    yield (plain := info.cls(**required))
    for field in info.fields:
        if field.required:
            continue
        if isinstance(field.type, inspect.StructType):
            values = list(build_variants(field.type))
        else:
            values = [build_value(field.type, getattr(plain, field.name))]
        yield from (info.cls(**required, **{field.name: value}) for value in values if value is not None)


class CommandStoppedError(Exception):
    """The command has reached the point where it would contact a host. The argument is its request, if any."""


class StoppingInvocation(Invocation):
    """An invocation that is its own channel, and ends the command at its first call."""

    def open_channel(self, host: str | None = None, member_of: object = None, *, is_unattended: bool = False) -> Any:
        if host:
            raise CommandStoppedError(None)
        return contextlib.nullcontext(self)

    def preview(self, request: object) -> NoReturn:
        raise CommandStoppedError(request)

    query = call_api = query_api = preview  # type: ignore[assignment]


def parse_back(request: ChangeRequest) -> object:
    """Run the equivalent command and return the first request that it sends.

    The command line must be well-formed. The result is None if the command refuses the sample values, or if it works
    on several hosts.
    """
    path = request.COMMAND.partition(" -")[0]  # an option may select the request
    words = shlex.split(request.format_command())[1 + len(path.split()) :]
    command = command_group.load_command(path)
    _, surplus, _ = command.make_parser(click.Context(command)).parse_args(list(words))
    assert surplus == [], request.format_command()
    try:
        with command.make_context(path, words, obj=StoppingInvocation(yes=True)) as context:
            command.invoke(context)
    except CommandStoppedError as stopped:
        return stopped.args[0]
    except (click.UsageError, ControlError, OSError):
        pass
    return None


@pytest.mark.parametrize("tag", CHANGES)
def test_equivalent_command_parses_back_to_the_request(
    tag: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HBCORE_CONFIG", str(tmp_path))
    monkeypatch.setattr("sys.stdin", io.StringIO())
    info = inspect.type_info(CHANGES[tag])
    assert isinstance(info, inspect.StructType)
    if any(field.required and build_value(field.type) is None for field in info.fields):
        assert CHANGES[tag].COMMAND in tree.COMMANDS  # it carries file contents, which are not on a command line
        return
    for request in build_variants(info):
        sent = parse_back(request)
        if isinstance(sent, CHANGES[tag]):
            assert sent == request, request.format_command()


def test_parsing_back_reaches_the_request() -> None:
    request = DrainServer(server="web 1", service="192.0.2.1:80")
    assert parse_back(request) == request


def test_request_is_decoded_by_its_type() -> None:
    request = DrainServer(server="web1")
    assert decode_request(msgspec.json.encode(request), AdminRequest) == request


@pytest.mark.parametrize(
    ("data", "kind", "code"),
    [
        (b"null", ChangeRequest, "draft-invalid"),
        (b'{"server":"web1"}', ChangeRequest, "draft-invalid"),
        (b'{"type":"drain-server"}', ChangeRequest, "draft-invalid"),
        (b'{"type":"drain-server","server":"web1","newer_option":1}', ChangeRequest, "draft-invalid"),
        (b'{"type":"change-request"}', ChangeRequest, "unknown-request"),
        (b'{"type":"drain-server","server":"web1"}', QueryRequest, "unknown-request"),
    ],
)
def test_invalid_request_is_refused(data: bytes, kind: type[AdminRequest], code: str) -> None:
    with pytest.raises(ControlError) as error:
        decode_request(data, kind)
    assert error.value.code == code
