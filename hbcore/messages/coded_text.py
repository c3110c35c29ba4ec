"""Messages that keep their code and arguments, so that another process can translate them.

`format_message` returns plain text, for output in this process. `coded` returns the same text as a `CodedText`, which
also has a `MessageRef`: the code and the arguments. The API sends the reference next to the English text (`TextStruct`
in `hbcore.api.schema`), and the client renders it from its own catalog, regardless of the sender's wording.

String operations on a `CodedText` return a plain `str`, which can no longer be translated. To keep the reference, pass
the text as an argument of another `coded` message, or use the functions here that join and shorten messages. msgspec
does not encode subclasses of `str`, so call `str` on one before storing it in anything but a `TextStruct`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from string import Formatter
from typing import Literal, TypedDict, get_args

from hbcore.messages import CATALOG, format_message, i18n

MAX_DEPTH = 12  # of nested messages; an alert about a failed load balancer reaches 9
MAX_SIZE = 8192  # characters in a reference, and in each text that is rendered from one
_CLAUSE_END = re.compile(r"\. |; |。|；")
_ARGUMENT_SIZE = 8  # counted for each argument, so that empty ones are limited too

# The arguments that code may read back with `get_argument`. A message keeps them even if its template does not mention
# them, so that rewording a text cannot change behavior.
DataArgument = Literal[
    "action",
    "address",
    "alternative",
    "by",
    "cause",
    "detail",
    "device",
    "error",
    "group",
    "identity",
    "last",
    "node",
    "nodes",
    "peer",
    "reason",
    "repair",
    "replica_node",
    "resource",
    "seconds",
    "state",
    "task",
    "to",
    "why",
]
_DATA_ARGUMENTS = frozenset(get_args(DataArgument))


class MessageRef(TypedDict):
    """The catalog code and arguments of a message, from which another process can format it in its own language.

    Each argument is literal text or a nested `MessageRef`.
    """

    code: str
    args: dict[str, str | MessageRef]


class CodedText(str):
    """A formatted message that remembers its code and arguments."""

    __slots__ = ("ref",)
    ref: MessageRef


def coded(code: str, /, **args: object) -> str:
    """Format a message as a `CodedText`, a string that keeps its code and arguments for later translation.

    An argument is kept as a nested message if it is a `CodedText`, or has one as its attribute `coded`.
    """
    if code not in CATALOG:
        return format_message(code, **args)
    args = {name: getattr(value, "coded", value) for name, value in args.items()}
    used = {
        name: ref_of(args[name]) or field.format(args[name]) for name, field in _fields(CATALOG[code]) if name in args
    }
    text = format_message(code, **args)
    if text in used.values():  # the template adds nothing to translate, as in the status of thousands of addresses
        return text
    for name, value in args.items():
        if name in _DATA_ARGUMENTS and name not in used and value is not None:
            used[name] = ref_of(value) or str(value)
    return with_ref(text, {"code": code, "args": used})


def with_ref(text: str, ref: MessageRef | None) -> str:
    """Return `text` as a translatable `CodedText` that carries the code and arguments in `ref`.

    If `ref` is None, the text is returned unchanged.
    """
    if ref is None:
        return text
    result = CodedText(text)
    result.ref = ref
    return result


def ref_of(text: object) -> MessageRef | None:
    """Return the message code and arguments that a `CodedText` carries, or None for any other value."""
    return text.ref if isinstance(text, CodedText) else None


def is_within_limits(ref: MessageRef) -> bool:
    """True if a message's code and arguments are nested at most MAX_DEPTH deep and are no larger than MAX_SIZE."""
    size = 0
    level = [ref]
    for _ in range(MAX_DEPTH):
        nested = []
        for message in level:
            size += len(message["code"])
            for name, value in message["args"].items():
                size += _ARGUMENT_SIZE + len(name)
                if isinstance(value, str):
                    size += len(value)
                else:
                    nested.append(value)
                if size > MAX_SIZE:
                    return False
        if not nested:
            return size <= MAX_SIZE
        level = nested
    return False


def render(ref: MessageRef) -> str | None:
    """Format a message from its code and arguments, in the current language. The result is not sanitized.

    The reference may come from another host. It only selects local templates, and its arguments are inserted literally.

    Returns:
        The text, or None if a code is unknown, an argument is missing or the reference is too large.
    """
    try:
        return _render(ref) if is_within_limits(ref) else None
    except KeyError:
        return None


def localize(text: str) -> str:
    """Translate a `CodedText` into the current language. Plain or untranslatable text is returned unchanged."""
    ref = ref_of(text)
    translated = render(ref) if ref and i18n.is_translating() else None
    return text if translated is None else with_ref(translated, ref)


def get_argument(text: str, name: DataArgument) -> str | None:
    """Return an argument of a `CodedText`, or None if it is not available."""
    value = text.ref["args"].get(name) if isinstance(text, CodedText) else None
    if value is None or isinstance(value, str):
        return value
    rendered = render(value)
    return None if rendered is None else with_ref(rendered, value)


def find_remedy(text: str) -> str:
    """Return what to do about the problem that a `CodedText` states, or "" if the catalog has no remedy for it."""
    ref = ref_of(text)
    if ref is None:
        return ""
    remedy: MessageRef = {"code": f"remedy-{ref['code']}", "args": ref["args"]}
    rendered = render(remedy)
    return "" if rendered is None else with_ref(rendered, remedy)


def add_remedy(text: str) -> str:
    """Append its remedy to a message that is shown without an incident, such as the reason for a refusal."""
    remedy = find_remedy(text)
    if remedy and text.endswith("."):
        return join_sentences([text, remedy])
    return coded("with-remedy", text=text, remedy=remedy) if remedy else text


def join_reasons(texts: Iterable[str]) -> str:
    """Join messages with semicolons."""
    return _join("@reasons", list(texts))


def join_sentences(texts: Iterable[str]) -> str:
    """Join messages with spaces."""
    return _join("@sentences", list(texts))


def split_first_sentence(text: str) -> tuple[str, str]:
    """Split a message into its first sentence, without the period, and the rest, which may be empty."""
    rest = _apply("@rest", text=text)
    return (_apply("@first", text=text), rest) if rest else (text, "")


def remove_subject(text: str, subject: str) -> str:
    """Remove a leading "subject: " from a message."""
    return _apply("@without-subject", text=text, subject=subject)


def cut_before_command(text: str) -> str:
    """Return the sentences or clauses of a message that precede the one with its first hbctl command; "" if none do."""
    return _apply("@before-command", text=text)


def cut_from_command(text: str) -> str:
    """Return the part of a message that `cut_before_command` leaves out."""
    return _apply("@from-command", text=text)


def _from_command(args: Mapping[str, str]) -> str:
    return args["text"].removeprefix(_before_command(args)).lstrip(".;。； ")


def _before_command(args: Mapping[str, str]) -> str:
    head = args["text"].partition("`hbctl ")[0]
    return head[: max((match.start() for match in _CLAUSE_END.finditer(head)), default=0)]


def _after_first_sentence(args: Mapping[str, str]) -> str:
    text = args["text"]
    return text[len(i18n.first_sentence(text)) + 1 :].removeprefix(" ")


def _without_subject(args: Mapping[str, str]) -> str:
    return args["text"].removeprefix(f"{args['subject']}: ").removeprefix(f"{args['subject']}：")


# Codes that have no template. They are applied to their arguments after those have been translated.
_OPERATIONS: dict[str, Callable[[Mapping[str, str]], str]] = {
    "@reasons": lambda args: format_message("reason-separator").join(args.values()),
    "@sentences": lambda args: " ".join(args.values()),
    "@first": lambda args: i18n.first_sentence(args["text"]),
    "@rest": _after_first_sentence,
    "@without-subject": _without_subject,
    "@before-command": _before_command,
    "@from-command": _from_command,
}


def _apply(operation: str, **args: str) -> str:
    ref: MessageRef = {"code": operation, "args": {name: ref_of(text) or text for name, text in args.items()}}
    return with_ref(_OPERATIONS[operation](args), ref if any(map(ref_of, args.values())) else None)


def _join(operation: str, texts: list[str]) -> str:
    return texts[0] if len(texts) == 1 else _apply(operation, **{str(i): text for i, text in enumerate(texts)})


def _render(ref: MessageRef) -> str:
    code = ref["code"]
    args = {name: value if isinstance(value, str) else _render(value) for name, value in ref["args"].items()}
    if code in _OPERATIONS:
        return _OPERATIONS[code](args)[:MAX_SIZE]
    template = i18n.translate_template(code, CATALOG[code], args)
    # The sender has applied the format specifications. The cut is needed because a template may repeat an argument.
    return "".join(text + (args[name] if name else "") for text, name, _, _ in Formatter().parse(template))[:MAX_SIZE]


@lru_cache(256)
def _fields(template: str) -> tuple[tuple[str, str], ...]:
    """Return the name of each placeholder with a format string for it alone, such as ("seconds", "{:g}")."""
    return tuple(
        (name, "{" + (f"!{conversion}" if conversion else "") + f":{specification}}}")
        for _, name, specification, conversion in Formatter().parse(template)
        if name
    )
