"""The building blocks of hbctl's commands: Click classes with translated help, and the shared options.

A command is a function that takes an `Invocation` and its own parameters, and returns the exit code:

    @command
    @argument("server", help="help-lb-server")
    @option("--service", metavar="ADDRESS:PORT", default="", help="help-lb-service")
    @edit_options
    def drain(invocation: Invocation, server: str, service: str) -> int:
        return run_change(invocation, DrainServer(server=server, service=service))

`help` is a message code. The command's name and description come from its place in `hbcore.cli.tree`.
"""

from __future__ import annotations

import dataclasses
import math
import os
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, TypeVar

import click
from click.core import ParameterSource

from hbcore.api.command_support import describe_restriction
from hbcore.duration import parse_duration_ns
from hbcore.messages import CATALOG, format_message
from hbcore.messages.time_format import format_duration_option

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

    from hbcore.admin.channel import AdminChannel
    from hbcore.api.client.connection import ApiClient
    from hbcore.api.client.target import ConnectionTarget
    from hbcore.api.schema.status import ClusterStatus
    from hbcore.cli.help_page import HelpPage

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])
MAX_TIMEOUT_S = 3600
_NEW_NAME_HELP = ("help-group-resource", "help-group-add-resource")  # of parameters that name nothing existing


class DurationType(click.ParamType[float]):
    """A duration above zero and up to `limit_s`, which is converted to seconds."""

    name = "duration"

    def __init__(self, limit_s: int) -> None:
        self.limit_s = limit_s

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> float:
        seconds = (parse_duration_ns(str(value)) or 0) / 1e9
        if not 0 < seconds <= self.limit_s:
            limit = format_duration_option(self.limit_s)
            self.fail(format_message("usage-duration", value=value, limit=limit), param, ctx)
        return seconds


@dataclasses.dataclass
class Invocation:
    """The values of the shared options for one run of hbctl.

    Attributes:
        tool: The name under which hbctl was invoked, for messages and for the actor recorded in events.
        command: The path of the command. It is refused on connecting to a backend that lacks it.
        config: The configuration directory that was named, or None for the default.
        timeout_s: How long to wait for a command's effect, or None for the command's default.
        is_routine: Skip the ordinary questions, as --yes does, but give no consent; see `hbcore.cli.consent`.
        saved_targets: If --host has named a saved cluster, all of its nodes. `host` or `socket` is then the chosen one.
    """

    tool: str = "hbctl"
    command: str = ""
    json: bool = False
    host: str | None = None
    socket: str | None = None
    sudo: bool = False
    dry_run: bool = False
    yes: bool = False
    wait: bool = True
    timeout_s: float | None = None
    reason: str = ""
    config: str | None = None
    local: bool = False
    others_stopped: bool = False
    is_routine: bool = False
    saved_targets: Sequence[ConnectionTarget] = ()

    @property
    def can_ask(self) -> bool:
        """True if the user can be asked, and has not answered in advance with --yes."""
        from hbcore.cli.output import has_terminal

        return not self.yes and not self.json and has_terminal()

    @property
    def is_interactive(self) -> bool:
        """True if the user should be asked the ordinary questions too."""
        return self.can_ask and not self.is_routine

    @property
    def target(self) -> ConnectionTarget | None:
        """The target of --host, --socket and --sudo; None for this host and user. Raises ControlError if invalid."""
        from msgspec.structs import replace

        from hbcore.api.client.target import ConnectionTarget, parse_socket

        if self.host:
            return self.parse_host(self.host)
        target = parse_socket(self.socket) if self.socket else None
        if self.sudo and os.geteuid() != 0:
            return replace(target or ConnectionTarget(), sudo=True)
        return target

    def parse_host(self, text: str) -> ConnectionTarget:
        """Parse [USER@]HOST[:PORT] into a target to which --sudo applies. Raises ControlError if it is invalid."""
        from msgspec.structs import replace

        from hbcore.api.client.target import parse_host

        target = parse_host(text)
        return replace(target, sudo=self.sudo or target.sudo)

    def call_api(self, job: Callable[[ApiClient], Awaitable[T]]) -> T:
        """Connect to the daemon, and run `job` until it returns or the user presses Ctrl-C.

        Raises:
            ControlError: The connection or a call failed.
        """
        from hbcore.api.client.connection import connect
        from hbcore.cli.prompts import get_host_key_prompt

        async def run() -> T:
            async with connect(self.target, tool=self.tool, host_key_prompt=get_host_key_prompt()) as client:
                client.require_command(self.command)
                return await job(client)

        return self.run_until_interrupted(run())

    def query_api(self, request: Callable[[ApiClient], Awaitable[T]]) -> T:
        """Like `call_api`, for a request without side effects. It is repeated if a reload interrupts it."""
        from hbcore.api.client.connection import query_node
        from hbcore.cli.prompts import get_host_key_prompt

        async def run(client: ApiClient) -> T:
            client.require_command(self.command)
            return await request(client)

        query = query_node(run, self.target, tool=self.tool, host_key_prompt=get_host_key_prompt())
        return self.run_until_interrupted(query)

    @staticmethod
    def run_until_interrupted(job: Awaitable[T]) -> T:
        """Run a coroutine and return its result. Raises KeyboardInterrupt as soon as the user presses Ctrl-C."""
        import asyncio
        import signal

        async def run() -> T:
            # The handler of `asyncio.run` can miss a signal that arrives just before the loop blocks.
            task = asyncio.current_task()
            if task is not None and signal.getsignal(signal.SIGINT) is not signal.SIG_IGN:
                asyncio.get_running_loop().add_signal_handler(signal.SIGINT, task.cancel)
            return await job

        try:
            return asyncio.run(run())
        except asyncio.CancelledError:
            raise KeyboardInterrupt from None

    def open_channel(
        self, host: str | None = None, member_of: ClusterStatus | None = None, *, is_unattended: bool = False
    ) -> AbstractContextManager[AdminChannel]:
        """Open a channel for administrative requests to the target, or over SSH to `host` if it is given.

        A `host` that names no user is reached as the user in --host. See `connect` for `member_of`, and
        `LocalChannel` for `is_unattended`.
        """
        from hbcore.admin.channel import open_channel
        from hbcore.cli.prompts import get_host_key_prompt

        if host and "@" not in host and self.host and (user := self.parse_host(self.host).user):
            host = f"{user}@{host}"
        return open_channel(
            self.parse_host(host) if host else self.target,
            config_dir=None if host else self.config,
            local_only=self.local,
            command="" if host else self.command,
            is_unattended=is_unattended,
            member_of=member_of,
            host_key_prompt=get_host_key_prompt(),
        )


class TranslatedHelp:
    """A mixin that stores a message code as `help`, and translates it only when it is displayed."""

    help_code: str | None = None

    @property
    def help(self) -> str | None:
        return format_message(self.help_code) if self.help_code else None

    @help.setter
    def help(self, code: str | None) -> None:
        self.help_code = code


def explain_pasted(name: str, text: str) -> str:
    """Return why the value of the parameter `name` is refused (`hbcore.pasted_text`), or "" if it is not."""
    # Imported here, because every command loads this module, and few arguments need them.
    from hbcore.file_text import find_invalid
    from hbcore.pasted_text import find_in_value, is_free_text
    from hbcore.redact import is_secret_name

    if find_invalid(text) >= 0:
        return format_message("usage-not-utf8")
    key = text.partition("=")[0] if "=" in text else ""  # of NAME=VALUE
    if is_free_text(name) or is_free_text(key) or is_secret_name(key) or (pasted := find_in_value(text)) is None:
        return ""
    return format_message("usage-pasted", **pasted.args)


class HbctlParameter(TranslatedHelp, click.Parameter):
    """An argument or option that is completed with the values that its metavar names, such as NODE or DIR."""

    def type_cast_value(self, ctx: click.Context, value: Any) -> Any:
        """Refuse pasted characters before the type sees them, since `int` would accept a full-width digit."""
        for text in value if isinstance(value, list | tuple) else [value]:
            is_suspect = isinstance(text, str) and not text.isascii() and not self._names_local_file()
            if is_suspect and (reason := explain_pasted(self.name or "", text)):
                raise click.BadParameter(reason, ctx, self)
        return super().type_cast_value(ctx, value)

    def _names_local_file(self) -> bool:
        """True if the value is opened rather than stored. An existing file may have any name."""
        return isinstance(self.type, click.Path) or self.metavar in ("DIR", "FILE")

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem[str]]:
        from hbcore.cli.candidates import find_candidates

        if isinstance(self.type, click.Choice | click.Path) or self.help_code in _NEW_NAME_HELP:
            return super().shell_complete(ctx, incomplete)
        invocation = ctx.ensure_object(Invocation)
        return find_candidates(self.make_metavar(ctx), incomplete, is_local=not (invocation.host or invocation.socket))


class HbctlOption(HbctlParameter, click.Option):
    """An option. The help lists it in a section of its own if it is `pacemaker_only`."""

    def __init__(self, *args: Any, pacemaker_only: bool = False, **settings: Any) -> None:
        super().__init__(*args, **settings)
        self.pacemaker_only = pacemaker_only


class SharedOption(HbctlOption):
    """An option whose value is stored in the `Invocation`."""


class HbctlArgument(HbctlParameter, click.Argument):
    pass


class HbctlCommand(TranslatedHelp, click.Command):
    """A command whose callback takes the `Invocation` first.

    Attributes:
        path: Its place in the tree, such as "group move".
        example_code: The message code of its examples, if the catalog has it.
    """

    path = ""
    example_code = ""

    def describe(self) -> HelpPage:
        """Return the command's help in the current language."""
        from hbcore.cli.help_page import HelpPage

        ctx = click.Context(self)

        def list_rows(params: Iterable[click.Parameter]) -> list[tuple[str, str]]:
            rows = []
            for param in params:
                if isinstance(param, HbctlParameter) and (record := param.get_help_record(ctx)):
                    is_required = param.required and isinstance(param, click.Option)
                    text = param.help or ""
                    rows.append((record[0], format_message("option-required", text=text) if is_required else text))
            return rows

        options = [param for param in self.params if type(param) is HbctlOption]
        description = self.help or ""
        if not isinstance(self, click.Group) and (restriction := describe_restriction(self.path)):
            description += f"\n\n{restriction.text}"
        return HelpPage(
            usage=" ".join(["hbctl", *self.path.split(), *self.collect_usage_pieces(ctx)]),
            description=description,
            arguments=list_rows(param for param in self.params if isinstance(param, click.Argument)),
            options=list_rows(param for param in options if not param.pacemaker_only),
            pacemaker_options=list_rows(param for param in options if param.pacemaker_only),
            shared_options=list_rows(param for param in self.params if isinstance(param, SharedOption)),
            examples=format_message(self.example_code).splitlines() if self.example_code in CATALOG else [],
        )

    def describe_for(self, invocation: Invocation) -> HelpPage:
        """Like `describe`, without the commands that the target is known to lack."""
        return self.describe()

    def get_help(self, ctx: click.Context) -> str:
        from hbcore.cli.help_page import format_page

        return format_page(self.describe_for(ctx.ensure_object(Invocation)))

    def invoke(self, ctx: click.Context) -> Any:
        invocation = ctx.ensure_object(Invocation)
        if invocation.host and invocation.socket:
            raise click.UsageError(format_message("usage-socket-or-host"), ctx)
        invocation.command = self.path
        if invocation.host and any(param.name == "host" for param in self.params):  # a local command refuses it
            _resolve_saved_cluster(invocation, ctx.params)
        assert self.callback is not None, "a command is made from a function"
        return ctx.invoke(self.callback, invocation, **ctx.params)


def _resolve_saved_cluster(invocation: Invocation, params: Mapping[str, object]) -> None:
    """If --host names a saved cluster, replace it with one of its nodes. `params` are the command's own."""
    from hbcore.api.client.user_settings import load_saved_clusters

    name = invocation.host or ""
    if not (texts := load_saved_clusters().get(name)):
        return
    from hbcore.cli import saved_cluster

    targets = saved_cluster.parse_saved_targets(name, texts, sudo=invocation.sudo)
    if any(target.host == name for target in targets):  # a cluster that is named after a node must not hide that node
        return
    if invocation.local or invocation.config or saved_cluster.needs_one_node(invocation.command, params):
        raise click.UsageError(format_message("saved-cluster-needs-node", name=name, targets=", ".join(texts)))
    victim = str(params["node"]) if invocation.command == "node fence" else ""
    index = invocation.run_until_interrupted(saved_cluster.choose_target(targets, invocation.tool, victim))
    invocation.saved_targets = targets
    text = texts[index] or None
    invocation.host, invocation.socket = (None, text) if targets[index].is_local else (text, None)


def option(*names: str, help: str, **settings: Any) -> Callable[[F], F]:
    """Like `click.option`, with a message code as `help`, and the setting `pacemaker_only`."""
    return click.option(*names, cls=HbctlOption, help=help, **settings)


def argument(name: str, *, help: str, **settings: Any) -> Callable[[F], F]:
    """Like `click.argument`, with a message code as `help`."""
    return click.argument(name, cls=HbctlArgument, help=help, **settings)


def combine_decorators(*decorators: Callable[[Any], Any]) -> Callable[[F], F]:
    """Return one decorator for several arguments and options that commands share."""

    def decorate(function: F) -> F:
        for decorator in reversed(decorators):
            function = decorator(function)
        return function

    return decorate


def _store_in_invocation(ctx: click.Context, param: click.Parameter, value: object) -> None:
    assert param.name is not None, "an option has a name"
    # An unset shell variable must not redirect a command to this host. Click's ranges let "nan" through.
    if (value == "" and param.name != "reason") or (isinstance(value, float) and math.isnan(value)):
        raise click.BadParameter(format_message("usage-bad-value", value=repr(value)))
    if ctx.get_parameter_source(param.name) is not ParameterSource.DEFAULT:  # it may have preceded the command
        setattr(ctx.ensure_object(Invocation), param.name, value)


def _build_shared_option(*names: str, help: str, **settings: Any) -> SharedOption:
    return SharedOption(names, help=help, expose_value=False, callback=_store_in_invocation, **settings)


JSON = _build_shared_option("--json", is_flag=True, help="help-json")
CONNECTION_OPTIONS = (
    _build_shared_option("--host", metavar="[USER@]HOST|CLUSTER", help="help-host"),
    _build_shared_option("--socket", metavar="PATH", help="help-socket"),
    _build_shared_option("--sudo", is_flag=True, help="help-sudo"),
)
_CONFIRMATION_OPTIONS = (
    _build_shared_option("--dry-run", is_flag=True, help="help-dry-run"),
    _build_shared_option("--yes", "-y", is_flag=True, help="help-yes"),
)
_REASON = _build_shared_option("--reason", metavar="TEXT", help="help-reason")
_WAIT = _build_shared_option("--wait/--no-wait", default=True, help="help-wait")
_TIMEOUT = _build_shared_option(
    "--timeout",
    "timeout_s",
    metavar="DURATION",
    type=DurationType(MAX_TIMEOUT_S),
    help="help-timeout",
)
_CONFIG = _build_shared_option("--config", metavar="DIR", help="help-config-directory")
_LOCAL_OPTIONS = (
    _build_shared_option("--local", is_flag=True, help="help-local"),
    _build_shared_option("--others-stopped", is_flag=True, help="help-others-stopped"),
)


def _combine_options(*options: HbctlOption) -> Callable[[F], F]:
    def decorate(function: F) -> F:
        function.__dict__.setdefault("__click_params__", []).extend(reversed(options))
        return function

    return decorate


config_option = _combine_options(_CONFIG)  # for commands that read the configuration directory
timeout_option = _combine_options(_TIMEOUT)
confirmation_options = _combine_options(*_CONFIRMATION_OPTIONS)  # for changes to a host
action_options = _combine_options(*_CONFIRMATION_OPTIONS, _REASON, _WAIT, _TIMEOUT)  # for `Action` requests
job_options = _combine_options(*_CONFIRMATION_OPTIONS, _REASON, _WAIT)  # for changes to a running cluster's hosts
edit_options = _combine_options(*_CONFIRMATION_OPTIONS, _REASON, _WAIT, _CONFIG, *_LOCAL_OPTIONS)  # for the files


def command(function: Callable[..., int]) -> HbctlCommand:
    """Make a command that concerns a cluster, and therefore accepts --host, --socket, --sudo and --json."""
    return _build_command(function, (*CONNECTION_OPTIONS, JSON))


def local_command(function: Callable[..., int]) -> HbctlCommand:
    """Make a command that concerns only files on this machine. It accepts --json, and refuses a remote target."""

    def run(invocation: Invocation, /, **params: object) -> int:
        if invocation.host or invocation.socket:  # they were given before the command
            raise click.UsageError(format_message("only-local", command=click.get_current_context().command_path))
        return function(invocation, **params)

    made = _build_command(function, (JSON,))
    made.callback = run
    return made


def _build_command(function: Callable[..., int], shared: tuple[HbctlOption, ...]) -> HbctlCommand:
    params = [*reversed(function.__dict__.pop("__click_params__", [])), *shared]
    return HbctlCommand(function.__name__, callback=function, params=params)
