"""`hbctl health`: a Nagios and Icinga plugin that reports the cluster's health as one line and an exit code.

`hbcore.api.analysis.health` evaluates the status. As the Monitoring Plugins guidelines require, the result always goes
to stdout, even on errors, and the line's only "|" introduces the performance data.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import Sequence
from functools import partial
from typing import Literal

import click
from msgspec import Struct, structs

from hbcore.api.analysis.health import MAX_STATUS_AGE_S
from hbcore.api.analysis.health import evaluate_health as evaluate_cluster_health
from hbcore.api.analysis.incidents import Incident
from hbcore.api.client.connection import ApiClient, StatusUpdate
from hbcore.api.client.peer_sessions import fetch_cluster_view, fetch_incidents
from hbcore.api.client.session import ClientSession, Disconnected
from hbcore.api.errors import INCONCLUSIVE_ERRORS, ControlError
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli.command import MAX_TIMEOUT_S, DurationType, Invocation, command, option
from hbcore.cli.operate.metrics import query_as_viewer
from hbcore.cli.output import EXIT_CODES, EXIT_NO_DAEMON, print_json, print_notice
from hbcore.cli.prompts import get_host_key_prompt
from hbcore.messages import format_message

OK, WARNING, CRITICAL, UNKNOWN = range(4)
STATE_NAMES = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
DEFAULT_WAIT_S = 300.0  # enough for a server to reboot
_FINAL_ERRORS = ("not-permitted", "api-mismatch")
_MAX_DENIALS = 10  # of access to the socket, whose directory is private for a moment while hbcored starts


class PerfDatum(Struct, frozen=True):
    """One value of the plugin's performance data.

    Attributes:
        name: The label.
        value: The measured value.
        unit: The unit of measurement, or "" for a count.
        critical: The critical threshold, if any.
        max: The maximum possible value, if any.
    """

    name: str
    value: float
    unit: Literal["", "s"] = ""
    critical: float | None = None
    max: int | None = None


class NagiosResult(Struct, frozen=True):
    """The result of the health check.

    Attributes:
        state: The plugin's exit code, which is also an index into `STATE_NAMES`.
        text: The one-line summary.
        incidents: The incidents, worst first.
        perfdata: The performance data.
        manual_failover: The groups that would not fail over automatically.
    """

    state: int
    text: str
    incidents: Sequence[Incident] = ()
    perfdata: Sequence[PerfDatum] = ()
    manual_failover: Sequence[str] = ()


@command
@option("--wait", is_flag=True, help="help-health-wait")
@option("--timeout", "timeout_s", metavar="DURATION", type=DurationType(MAX_TIMEOUT_S), help="help-health-timeout")
def health(invocation: Invocation, wait: bool, timeout_s: float | None) -> int:
    """Print the result of the check and return its state as the exit code.

    An unreachable daemon is CRITICAL; a usage or permission error is UNKNOWN. So is a daemon that has too many
    clients, and an answer that cannot be decoded, such as a state that a newer version has added.
    """
    if timeout_s is not None and not wait:
        raise click.UsageError(format_message("usage-timeout-needs-wait"))

    async def check() -> NagiosResult:
        if wait and (result := await _wait_until_ok(invocation, timeout_s or DEFAULT_WAIT_S)):
            return result
        return await query_as_viewer(invocation, partial(_check_health, invocation))  # says why the wait has failed

    try:
        result = invocation.run_until_interrupted(check())
    except ControlError as error:
        is_down = error.code not in INCONCLUSIVE_ERRORS and EXIT_CODES.get(error.code, EXIT_NO_DAEMON) == EXIT_NO_DAEMON
        result = NagiosResult(CRITICAL if is_down else UNKNOWN, str(error))
    if invocation.json:
        print_json({**structs.asdict(result), "state": STATE_NAMES[result.state]})
    else:
        print(format_plugin_output(result), flush=True)
    return result.state


async def _check_health(invocation: Invocation, client: ApiClient) -> NagiosResult:
    status = await fetch_cluster_view(client, invocation.target or "", invocation.tool)
    age_s = None if invocation.host else time.time() - status.at  # a remote host's clock may differ
    return build_result(status, await fetch_incidents(client, status), age_s)


async def _wait_until_ok(invocation: Invocation, timeout_s: float) -> NagiosResult | None:
    """Follow the node's status, and return the first result that is OK, or None at the timeout.

    The node may be booting, so a lost connection is reopened. The merged view is fetched only when the node's own
    status has no problem left, or other problems than before, since that view may explain them. The full check logs in
    to every node, and a refused login must not be repeated for minutes, so it only confirms a view that is OK.

    Raises:
        ControlError: Waiting cannot help, as with a refused login.
    """
    prompt = get_host_key_prompt()
    session = ClientSession(invocation.target, tool=invocation.tool, role="viewer", host_key_prompt=prompt)
    previous: set[tuple[str, str]] | None = None
    denials = 0
    shown = ""

    def report_progress(text: str) -> None:
        nonlocal shown
        if text != shown and sys.stderr.isatty() and not invocation.json:
            print_notice(format_message("health-waiting", text=text))
        shown = text

    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout_s), contextlib.aclosing(session.stream_updates()) as updates:
            async for update in updates:
                if isinstance(update, Disconnected):
                    denials = denials + 1 if update.code == "socket-not-permitted" else 0
                    if update.retry_in_s is None or update.code in _FINAL_ERRORS or denials > _MAX_DENIALS:
                        raise ControlError(update.code, update.text)
                    previous = None
                    report_progress(update.text)
                if not isinstance(update, StatusUpdate) or session.client is None:
                    continue
                problems = {(item.code, item.subject) for item in evaluate_cluster_health(update.status).problems}
                if problems and problems == previous:
                    continue
                with contextlib.suppress(ControlError):  # the session reports a lost connection
                    status = await session.client.get_full_status()
                    result = build_result(status, await fetch_incidents(session.client, status), None)
                    if result.state == OK and (result := await _check_health(invocation, session.client)).state == OK:
                        return result
                    previous = problems
                    report_progress(result.text)
    return None


def build_result(status: ClusterStatus, incidents: Sequence[Incident], age_s: float | None) -> NagiosResult:
    """Evaluate a status as a plugin result. `age_s` is the age of the status, or None if unknown."""
    is_stale = age_s is not None and age_s > MAX_STATUS_AGE_S
    verdict = evaluate_cluster_health(status, stale=is_stale)
    online = sum(1 for node in status.nodes if node.state == "online")
    started = sum(1 for group in status.groups if group.state == "started")
    perfdata = [
        *([PerfDatum("age", max(0.0, age_s), "s", critical=MAX_STATUS_AGE_S)] if age_s is not None else []),
        PerfDatum("nodes_online", online, max=len(status.nodes)),
        PerfDatum("groups_started", started, max=len(status.groups)),
        PerfDatum("alarms", len(status.all_alarms)),
    ]
    if is_stale:
        return NagiosResult(UNKNOWN, format_message("health-stale"), perfdata=perfdata)
    unresolved = [incident for incident in incidents if incident.state != "ok"]
    if unresolved:
        text = _summarize_incident(unresolved[0])
        if len(unresolved) > 1:
            text = format_message("health-more", first=text, count=len(unresolved) - 1)
    else:
        text = format_message(
            "health-ok", online=online, nodes=len(status.nodes), started=started, groups=len(status.groups)
        )
        if verdict.manual_failover:
            text += "; " + format_message("health-manual", groups=", ".join(verdict.manual_failover))
    return NagiosResult(STATE_NAMES.index(verdict.state.upper()), text, incidents, perfdata, verdict.manual_failover)


def _summarize_incident(incident: Incident) -> str:
    """Return the title, the most telling detail, and the next action with its command."""
    step = incident.action
    title = incident.title.text
    if incident.details and incident.details[0].text not in (step.text.text, incident.cause.text):
        title += f" ({incident.details[0].text.rstrip('.')})"
    text = format_message("health-incident", title=title, step=step.text.text)
    return f"{text} ({step.command})" if step.command and step.command not in text else text


def format_plugin_output(result: NagiosResult) -> str:
    """Return the plugin's output line, with any "|" in the text replaced."""
    text = f"HBTUI {STATE_NAMES[result.state]} - {result.text}".replace("|", "/")
    return f"{text} | {' '.join(map(_format_perfdata, result.perfdata))}" if result.perfdata else text


def _format_perfdata(datum: PerfDatum) -> str:
    """Format a value as `label=value[UOM];[warn];[crit];[min];[max]`."""
    critical, maximum = ("" if limit is None else f"{limit:g}" for limit in (datum.critical, datum.max))
    return f"{datum.name}={datum.value:.3f}".rstrip("0").rstrip(".") + f"{datum.unit};;{critical};0;{maximum}"
