"""The base classes of administrative requests, and the rendering of their equivalent command line."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import Any, ClassVar, Generic, TypeVar, get_args, get_origin

import msgspec

from hbcore.api.schema.base import ApiStruct
from hbcore.redact import mask_secrets

ResultT = TypeVar("ResultT")


def _build_tag(class_name: str) -> str:
    return re.sub(r"(?<!^)(?=[A-Z])", "-", class_name).lower()


class AdminRequest(ApiStruct, frozen=True, kw_only=True, tag_field="type", tag=_build_tag, forbid_unknown_fields=True):
    """Base of all administrative requests. The field "type" names the request: "drain-server" for `DrainServer`.

    Unlike other messages, a request with an unknown field is refused: an older node must not ignore part of a change.

    `COMMAND` is the hbctl command that sends it. The request is refused on a backend that lacks this command.
    """

    COMMAND: ClassVar[str] = ""


class OptionSet(ApiStruct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Base of a structure within a request. On the command line, each of its fields is an option of its own."""


class QueryRequest(AdminRequest, Generic[ResultT], frozen=True, kw_only=True):
    """A request that changes nothing. Its type argument is the type of its result."""

    @classmethod
    def get_result_type(cls) -> Any:
        bases = cls.__orig_bases__  # type: ignore[attr-defined]
        return next(get_args(base)[0] for base in bases if get_origin(base) is QueryRequest)


class ChangeRequest(AdminRequest, frozen=True, kw_only=True):
    """A request that changes the configuration or a host.

    `ARGUMENTS` are the fields that are positional arguments of its command. Every other field is the option of the same
    name.
    """

    ARGUMENTS: ClassVar[tuple[str, ...]] = ()

    def format_command(self) -> str:
        """Return the equivalent command line, quoted and with secrets masked, for display and history."""
        return shlex.join(["hbctl", *self.COMMAND.split(), *map(mask_secrets, self.list_arguments())])

    def with_exclusive(self, value: str) -> ChangeRequest:
        """Return this request with its group's `exclusive` set, which answers `DraftResult.overlap`.

        Only the requests that add resources implement this, because only their previews ask.
        """
        raise NotImplementedError

    def list_arguments(self) -> Iterator[str]:
        """Yield the words that follow `COMMAND`, leaving out the fields that have their default value."""
        return self._format_struct(self, self.ARGUMENTS)

    def _format_struct(self, struct: msgspec.Struct, first: tuple[str, ...] = ()) -> Iterator[str]:
        fields = {field.name: field for field in msgspec.structs.fields(struct)}
        for name in (*first, *(name for name in fields if name not in first)):
            field, value = fields[name], getattr(struct, name)
            if value != (field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()):
                yield from self.format_field(name, value)

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        """Yield the words for one field. Override this for a field that the rules below do not fit.

        A list repeats its option, and a tuple gives several values to one. Each item of a dictionary is an option of
        its own. `bytes` hold secrets and file contents, which are never on a command line.
        """
        option = name.replace("_", "-")
        if isinstance(value, bool):
            yield f"--{option}" if value else f"--no-{option}"
        elif isinstance(value, OptionSet):
            yield from self._format_struct(value)
        elif isinstance(value, dict):
            for key, item in value.items():
                yield from self.format_field(key, item)
        elif isinstance(value, list):
            for item in value or [""]:  # an empty list that is not the default clears a setting
                yield from self.format_field(name, item)
        elif not isinstance(value, bytes):
            if name not in self.ARGUMENTS:
                yield f"--{option}"
            yield from map(str, value if isinstance(value, tuple) else (value,))
