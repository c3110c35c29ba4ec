"""Convert between a resource as the user writes it (a spec) and the way that it is stored.

A spec is a resource in haresources syntax with all its parameters, whose values may be any text. It is stored as a word
in haresources, `params` in hbcore.yaml for what that word cannot hold, and a file for each secret. In a spec, `MASK`
stands for a value that is not shown and is to stay as it is.

A new secret always gets a new file. Changing one therefore changes hbcore.yaml, and is replicated, versioned and rolled
back like any other edit.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.config.parsers import haresources, params
from hbcore.config.parsers.params import PARAMETER_NAME, Parameter
from hbcore.model.config import SECRETS_DIR, Resource, is_shared_secret
from hbcore.redact import MASK, is_secret_name, mask_secrets, split_parameters

MAX_SHOWN_CHARS = 500  # a longer value would not survive a form field or an API string


class MaskedValueError(Exception):
    """The spec contains `MASK`, but the resource has no value for it to stand for."""


class ArgumentOrderError(Exception):
    """A script's argument belongs in hbcore.yaml, but it or a later one has no name."""


class ParameterError(Exception):
    """The resource cannot take a parameter. `code` and `message_args` identify the message."""

    def __init__(self, code: str, **args: object) -> None:
        super().__init__(code)
        self.code, self.message_args = code, args


class StoredResource(Struct, frozen=True):
    """A resource as it is stored.

    Attributes:
        word: Its text in haresources.
        params: Its parameters in hbcore.yaml.
        new_secrets: (path, value) pairs for the secret files that have yet to be written.
    """

    word: str
    params: tuple[Parameter, ...] = ()
    new_secrets: tuple[tuple[str, str], ...] = ()

    @property
    def agent(self) -> str:
        """The word without its arguments."""
        return self.word.partition("::")[0]


class _Argument(Struct, frozen=True):
    """One argument of a resource. `name` is "" if it has none, and such an argument can only be in haresources."""

    name: str
    value: str
    positional: bool = False
    from_file: bool = False
    in_environment: bool = False

    @property
    def text(self) -> str:
        return self.value if self.positional else f"{self.name}={self.value}"

    @property
    def is_secret(self) -> bool:
        has_secret_name = not self.positional and bool(self.value) and is_secret_name(self.name)
        return self.from_file or self.in_environment or has_secret_name


def format_spec(stored: StoredResource) -> str:
    """Return the spec of a stored resource. Secrets, and values that would be read back differently, are masked."""
    agent, arguments = _list_arguments(stored)
    texts = []
    for argument in arguments:
        is_shown = (
            not argument.is_secret
            and argument.value.isprintable()
            and argument.value == argument.value.strip()
            and len(argument.value) <= MAX_SHOWN_CHARS
            and len(_split_spec(f"{agent}::{argument.text}")[1]) == 1
        )
        texts.append(argument.text if is_shown else _Argument(argument.name, MASK, argument.positional).text)
    return "::".join((agent, *texts))


def store_spec(
    spec: str, previous: StoredResource | None = None, values: Mapping[str, str] | None = None
) -> StoredResource:
    """Decide where each argument of `spec` is stored. Whether the remaining word is valid is left to the caller.

    Args:
        spec: The resource with all its parameters.
        previous: The resource that it replaces. It supplies the masked values, and its `params` stay in hbcore.yaml.
        values: Further parameters by name, as for `update_params`.

    Raises:
        ParameterError: The resource cannot take one of `values`.
        MaskedValueError: A masked value cannot be supplied.
        ArgumentOrderError: The arguments cannot be stored in their order.
    """
    return _store_arguments(*_split_spec(spec), previous, values or {})


def update_params(stored: StoredResource, values: Mapping[str, str]) -> StoredResource:
    """Set some parameters of a resource to any text, or remove those whose value is "". Raises as `store_spec` does."""
    return _store_arguments(*_list_arguments(stored), stored, values)


def _merge_values(agent: str, arguments: Sequence[_Argument], values: Mapping[str, str]) -> list[_Argument]:
    resource = _parse_word(agent)
    if resource is None or not params.takes_params(resource):
        raise ParameterError("resource-no-params", resource=mask_secrets(agent))
    if positions := params.get_positional_names(resource):
        if unknown := next((name for name in values if name not in positions), None):
            raise ParameterError("param-not-in-wrapper", name=unknown, kind=resource.kind, known=", ".join(positions))
        merged = [
            _Argument(name, values.get(name, arguments[n].value if n < len(arguments) else ""), positional=True)
            for n, name in enumerate(positions)
        ] + list(arguments[len(positions) :])
        while merged and not merged[-1].value:
            merged.pop()
        if gap := next((argument.name for argument in merged if not argument.value), None):
            raise ParameterError("param-gap", name=merged[-1].name, kind=resource.kind, missing=gap)
        return merged
    given = {(new := _parse_argument(f"{name}={value}")).name: new for name, value in values.items()}
    merged = [given.get(argument.name, argument) for argument in arguments]
    merged += [argument for argument in given.values() if argument not in merged]
    return [argument for argument in merged if argument.value or argument.name not in given]


def _store_arguments(
    agent: str, arguments: list[_Argument], previous: StoredResource | None, values: Mapping[str, str]
) -> StoredResource:
    arguments = _merge_values(agent, arguments, values) if values else arguments
    old_agent, old_arguments = _list_arguments(previous) if previous else ("", [])
    old = {argument.name: argument for argument in old_arguments if argument.name and old_agent == agent}
    for index, argument in enumerate(arguments):
        if argument.value == MASK and argument.name in old:
            arguments[index] = old[argument.name]
        elif argument.value == MASK or f"={MASK}" in argument.text:
            raise MaskedValueError
        elif argument.value and argument.name in old and old[argument.name].is_secret:
            # The script expects its password where it has been.
            arguments[index] = replace(argument, in_environment=old[argument.name].in_environment)
        elif argument.is_secret and (resource := _parse_word(agent)) and params.takes_secrets(resource):
            arguments[index] = replace(argument, in_environment=True)
    arguments.sort(key=lambda argument: argument.in_environment)  # last, so that no argument has to follow them
    moved = _select_moved(agent, arguments, {parameter.name for parameter in previous.params} if previous else ())
    parameters = []
    new_secrets = []
    for argument in (arguments[index] for index in moved):
        value = argument.value
        if argument.is_secret and not argument.from_file:
            value = generate_secret_path(argument.name)
            new_secrets.append((value, argument.value))
        parameters.append(Parameter(argument.name, value, 0, argument.is_secret, argument.in_environment))
    word = "::".join((agent, *(argument.text for index, argument in enumerate(arguments) if index not in moved)))
    return StoredResource(word, tuple(parameters), tuple(new_secrets))


def generate_secret_path(label: str) -> str:
    """Return the path for a new shared secret. `label` says what it is for."""
    return f"{SECRETS_DIR}/{label[:60]}.{os.urandom(6).hex()}"


def _select_moved(agent: str, arguments: Sequence[_Argument], already_moved: Collection[str]) -> list[int]:
    """Return the indexes of the arguments that belong in hbcore.yaml, in order."""
    is_ocf = agent.startswith("ocf:")
    moved: list[int] = []
    length = len(agent)
    for index, argument in enumerate(arguments):
        fits = length + 2 + len(argument.text) <= haresources.MAX_RESOURCE_CHARS and _is_valid_word(agent, argument)
        must_move = argument.is_secret or argument.name in already_moved or not fits
        # A script's arguments must keep their order, so all that follow a moved one move too.
        if (must_move and argument.name and argument.text) or (moved and not is_ocf):
            moved.append(index)
        else:
            length += 2 + len(argument.text)
    if not all(arguments[index].name for index in moved):
        raise ArgumentOrderError
    return moved


def _is_valid_word(agent: str, argument: _Argument) -> bool:
    """True if haresources can hold the argument, both at the end of a resource and before another argument."""
    resources = [_parse_word("::".join((agent, argument.text, *rest))) for rest in ((), ("a=b",))]
    return all(resource is not None and resource.args[:1] == (argument.text,) for resource in resources)


def _parse_word(word: str) -> Resource | None:
    groups = haresources.parse(f"node {word}\n")[0]
    return groups[0].resources[0] if groups else None


def parse_kind(spec: str) -> Resource | None:
    """Return a resource that shows what kind `spec` is, even if its arguments are not valid in haresources."""
    return _parse_word(spec) or _parse_word(spec.partition("::")[0])


def _split_spec(spec: str) -> tuple[str, list[_Argument]]:
    """Return the agent and the arguments. A resource that takes no `params` is returned whole, without arguments."""
    agent = spec.partition("::")[0]
    resource = _parse_word(agent)
    if resource is None or not params.takes_params(resource):
        return spec, []
    head, *texts = split_parameters(spec) if resource.agent == "ocf" else spec.split("::")
    if head != agent:
        return spec, []
    if names := params.get_positional_names(resource):
        return agent, [_Argument(names[n] if n < len(names) else "", text, True) for n, text in enumerate(texts)]
    return agent, [_parse_argument(text) for text in texts]


def _parse_argument(text: str) -> _Argument:
    name, equals, value = text.partition("=")
    if not equals or PARAMETER_NAME.fullmatch(name) is None:
        return _Argument("", text, positional=True)
    if params.names_secret_file(name) and is_shared_secret(value):
        return _Argument(name.removesuffix(params.FILE_SUFFIX), value, from_file=True)
    return _Argument(name, value)


def _list_arguments(stored: StoredResource) -> tuple[str, list[_Argument]]:
    agent, arguments = _split_spec(stored.word)
    resource = _parse_word(agent) if stored.params else None
    names = params.get_positional_names(resource) if resource else ()
    parameters = sorted(stored.params, key=lambda item: names.index(item.name) if item.name in names else 0)
    added = [_Argument(p.name, p.value, bool(names), p.from_file, p.in_environment) for p in parameters]
    return agent, arguments + added
