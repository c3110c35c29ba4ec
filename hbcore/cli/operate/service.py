"""`hbctl cluster start`, `hbctl cluster stop` and `hbctl system reload`: control hbcored itself."""

from __future__ import annotations

import dataclasses

from hbcore.api.requests.host import ReloadDaemon, StartDaemon
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, command, confirmation_options, option
from hbcore.cli.output import EXIT_OK


@command
@option("--enable", is_flag=True, help="help-start-enable")
@confirmation_options
def start(invocation: Invocation, enable: bool) -> int:
    return run_change(dataclasses.replace(invocation, yes=True), StartDaemon(enable=enable))


@command
@option("--by-systemd", is_flag=True, hidden=True, help="help-by-systemd")
@confirmation_options
def reload(invocation: Invocation, by_systemd: bool) -> int:
    if by_systemd:
        from hbcore.admin import service

        service.handle_unit_stop()
        return EXIT_OK
    return run_change(dataclasses.replace(invocation, yes=True), ReloadDaemon())  # interrupts nothing, so do not ask
