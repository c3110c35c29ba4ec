"""Render the results of `make bench` as a page, which a release copies to docs/internals/measurements.md."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from hbcore import __version__
from tests.tools.bench import delay_line, interfaces, scenarios
from tests.tools.bench.results import BenchResults
from tests.tools.bench.setups import DEFAULT_PACEMAKER, EQUAL_RATES, HBTUI, SETUPS, Setup

PAGE, PLOT = "measurements.md", "measurements.svg"
MIN_ADVANTAGE = 0.1  # a smaller difference between medians does not count as a loss
DECIMALS = {"s": 2, "ms": 0, "%": 2, "MB": 0}


class Metric(Struct, frozen=True):
    """A figure for which less is better. Without a `unit`, it counts the samples in which an event happened."""

    key: str
    title: str
    unit: str = ""

    def summarize(self, results: BenchResults, setup: Setup) -> float | None:
        """Return the median, or the share of samples with the event. None if there are no samples."""
        samples = results.samples(setup, self.key)
        return sum(samples) / len(samples) if samples and not self.unit else results.median(setup, self.key)

    @property
    def heading(self) -> str:
        return f"{self.title} ({self.unit})"

    def format(self, results: BenchResults, setup: Setup, *, with_range: bool = False) -> str:
        """Format the summary without its unit, or return "" if there are no samples."""
        samples, decimals = results.samples(setup, self.key), DECIMALS.get(self.unit, 0)
        if not samples:
            return ""
        if not self.unit:
            return f"{sum(samples):.0f}/{len(samples)}"
        text = f"{results.median(setup, self.key):.{decimals}f}"
        extremes = f" ({min(samples):.{decimals}f}–{max(samples):.{decimals}f})"
        return text + extremes if with_range and len(samples) > 1 else text


ADDRESS_FAILOVER = Metric("address_failover", "Virtual IP failover", "s")
DATABASE_FAILOVER = Metric("database_failover", "Fenced database failover", "s")
SWITCHOVER = Metric("switchover", "Planned switchover", "ms")
MANY_ADDRESSES = Metric("many_addresses", "Failover of 500 virtual IPs", "s")
CPU = Metric("cpu", "Idle CPU, active node", "%")
MEMORY = Metric("memory", "Idle memory, active node", "MB")
MAIN_METRICS = (ADDRESS_FAILOVER, DATABASE_FAILOVER, SWITCHOVER, MANY_ADDRESSES, CPU, MEMORY)
IDLE_METRICS = (
    CPU,
    MEMORY,
    Metric("standby_cpu", "CPU, standby", "%"),
    Metric("standby_memory", "Memory, standby", "MB"),
)
OUTAGE = Metric("outage", "outage", "s")
STALL_EFFECTS = (
    Metric("moved", "moved"),
    Metric("two_owners", "on two nodes"),
    Metric("restarted", "restarted"),
    Metric("fenced", "fenced"),
    OUTAGE,
)

TEMPLATE = """# Measurements

`make bench` compares hbtui with keepalived and Pacemaker on the same two lab nodes, with the same client and faults,
and writes this page. Times are medians, with the range in parentheses. Less is better.

{conditions}

The setups have these timers:

{setups}

![A plot of the tables below]({plot})

## Where hbtui loses

A setup of keepalived or Pacemaker has a lower count, or a median over {advantage:.0%} better, in these figures
(the standby's are not compared):

{losses}

## Failover and switchover

{failover}

With the same heartbeat interval, virtual IP failover takes {equal_rates}.

- **Failover** follows a power loss of the active node ({power_losses} samples, spread over a heartbeat interval).
  For the virtual IP, it is the longest gap seen by a client that sends a request every 2 ms.
- **The database** has failed over when it writes on the other node. It needs no recovery, and the lab's fence device
  takes about 0.1 s, so add your own times for both. Pacemaker waits for fencing before it moves the virtual IP, too.
- **A switchover** moves the virtual IP by `hbctl group move`, `crm_resource --move` or a change of keepalived's
  priority ({switchovers} samples). The figure is the client's outage.
- **500 virtual IPs** form one group or VRRP instance, and must all answer a ping, sent every 40 ms
  ({many_runs} samples).

## Short stalls

All processes of the active node are stopped and its traffic is dropped; then it resumes. A cell has the client's
longest outage in seconds, which outlasts the stall if the client keeps the wrong MAC address. Any effects before the
recovery follow, with their share of the samples: the address *moved*, or was *on two nodes* (both answered one ARP
request, sent every 20 ms); the database *restarted*; a node was *fenced*.

{stalls}

The stalled node's kernel keeps time, so hbtui's lease expires on schedule. In a paused virtual machine it may not; see
[protection gap H5](../guide/limits.md#protection-gaps).

## Idle cost

{idle}

Figures include all processes and monitors, over {idle_s:g} s without traffic.
CPU is a share of one core, in steps of {cpu_step:.2f} %. Memory is PSS, which divides shared pages among both nodes and
the lab, so a node on its own machine uses more.

## Commands and the TUI

{interfaces}

Times are milliseconds, as local/SSH, from at least {interface_runs} runs. A change lasts until its effect, and is the
first for a minute. A screen of the TUI counts until its content is painted. SSH includes the login, over a round trip
of {round_trip_ms:g} ms.

The three-node cluster runs the demo. The nine-node cluster has 50 groups, 500 addresses, 30 days of history and
`profile: vm`. The Pacemaker cluster has three nodes and does not run hbtui's service. Its own tools are `crm`,
`crm_verify` and `crm_resource`.

Ratios of local times, with their targets in parentheses:

{targets}

## Method

The nodes are network namespaces that share the machine's cores and a bridge. Each setup has one virtual IP. hbtui is
configured by the README's `hbctl cluster setup` command, with the lab's web server in place of Apache. It and Pacemaker
also get fence devices and a test database with its own address, monitored every 10 s. The 500 virtual IPs have their
own configuration. See `tests/tools/bench/setups.py`.

The tuned setups are examples, not limits. The few samples show typical values, not the worst case.
"""


def stall_metric(stall_s: float, effect: Metric) -> Metric:
    return Metric(scenarios.stall_key(stall_s, effect.key), effect.title, effect.unit)


def find_losses(results: BenchResults, ours: Setup, metrics: Iterable[Metric]) -> Iterator[Metric]:
    """Yield each of the metrics in which a setup of another product is better than `ours`."""
    for metric in metrics:
        values = {setup: value for setup in SETUPS if (value := metric.summarize(results, setup)) is not None}
        if ours in values:
            limit = values[ours] * (1 - MIN_ADVANTAGE if metric.unit else 1)
            if any(setup.product != ours.product and value < limit for setup, value in values.items()):
                yield metric


def render_table(titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [f"| {' | '.join(cell or '–' for cell in row)} |" for row in (titles, *rows)]
    return "\n".join([lines[0], "|---" * len(titles) + "|", *lines[1:]])


def _render_metrics(results: BenchResults, metrics: Sequence[Metric]) -> str:
    rows = [[setup.name, *(metric.format(results, setup, with_range=True) for metric in metrics)] for setup in SETUPS]
    return render_table(["Setup", *(metric.heading for metric in metrics)], rows)


def _describe_stall(results: BenchResults, setup: Setup, stall_s: float) -> str:
    effects = (stall_metric(stall_s, effect) for effect in STALL_EFFECTS if effect is not OUTAGE)
    counts = (f"{one.title} {one.format(results, setup)}" for one in effects if one.summarize(results, setup))
    return ", ".join(filter(None, [stall_metric(stall_s, OUTAGE).format(results, setup, with_range=True), *counts]))


def _render_stalls(results: BenchResults) -> str:
    rows = [[setup.name, *(_describe_stall(results, setup, one) for one in scenarios.STALLS_S)] for setup in SETUPS]
    return render_table(["Setup", *(f"Stall of {stall_s:g} s" for stall_s in scenarios.STALLS_S)], rows)


def _render_losses(results: BenchResults, ours: Setup) -> str:
    titles = [metric.title for metric in find_losses(results, ours, MAIN_METRICS)]
    for stall_s in scenarios.STALLS_S:
        if lost := list(find_losses(results, ours, (stall_metric(stall_s, effect) for effect in STALL_EFFECTS))):
            titles.append(f"Stall of {stall_s:g} s: {', '.join(metric.title for metric in lost)}")
    return f"- **{ours.name}:** {'; '.join(titles) or 'None'}."


def _describe_equal_rates(results: BenchResults) -> str:
    texts = []
    for ours, theirs in EQUAL_RATES:
        own, reference = (results.median(setup, ADDRESS_FAILOVER.key) for setup in (ours, theirs))
        ratio = f"{own / reference:.1f}" if own and reference else "–"
        texts.append(f"{ratio} times keepalived's time at {ours.heartbeat_s:g} s")
    return ", and ".join(texts)


def _get_cell(results: BenchResults, column: str, row: str) -> float | None:
    key = interfaces.format_key(column, row)
    return results.median(HBTUI, key) or results.median(DEFAULT_PACEMAKER, key)


def _format_row_title(row: str) -> str:
    return row if row.startswith("TUI") else f"`{row}`"


def _format_times(results: BenchResults, columns: Sequence[str], row: str) -> str:
    values = [_get_cell(results, column, row) for column in columns]
    return "/".join(f"{value:.0f}" if value else "–" for value in values) if any(values) else ""


def _render_interfaces(results: BenchResults) -> str:
    cells = (key.partition(": ") for measurement in results.measurements for key in measurement.samples)
    measured = dict.fromkeys(row for column, _, row in cells if any(column in one for one in interfaces.COLUMNS))
    rows = (
        [_format_row_title(row), *(_format_times(results, columns, row) for columns in interfaces.COLUMNS)]
        for row in measured
    )
    return render_table(["Interface", *(columns[0] for columns in interfaces.COLUMNS)], rows)


def _render_targets(results: BenchResults) -> str:
    outcomes: dict[str, list[str]] = {}  # by reference
    for (column, row), reference, limit in interfaces.TARGETS:
        if (value := _get_cell(results, column, row)) and (reference_value := _get_cell(results, *reference)):
            ratio = value / reference_value
            compared = _format_row_title(reference[1])
            compared = f"Pacemaker's {compared}" if reference[0] == interfaces.PEER else compared
            outcome = f"{ratio:.2f}" if ratio <= limit else f"**{ratio:.2f}, missed**"
            text = f"{_format_row_title(row)} {outcome} ({round(limit, 2):g})"
            outcomes.setdefault(f"{column}, against {compared}", []).append(text)
    return "\n".join(f"- {title}: {'; '.join(texts)}." for title, texts in outcomes.items())


def _describe_conditions(results: BenchResults) -> Iterator[str]:
    measurements = results.measurements
    loads = [m.load for m in measurements]
    yield f"- Versions: hbtui {__version__}, {results.versions}"
    yield f"- Machine: {results.machine}"
    yield f"- Load average, including the lab: {min(loads)} to {max(loads)}"
    for m in measurements:
        if m.errors:
            outcome = "Repeated after a failure" if m.samples else "**Failed, so its figures are missing**"
            yield f"- {outcome}: {m.scenario} of {m.setup}: `{m.errors[-1].replace('`', '')}`"


def render_page(results: BenchResults) -> str:
    return TEMPLATE.format(
        conditions="\n".join(_describe_conditions(results)),
        plot=PLOT,
        setups="\n".join(f"- **{s.name}{'' if s.tuning else ', defaults'}:** {s.timers}" for s in SETUPS),
        advantage=MIN_ADVANTAGE,
        losses="\n".join(_render_losses(results, setup) for setup in SETUPS if setup.product == HBTUI.product),
        failover=_render_metrics(results, (ADDRESS_FAILOVER, DATABASE_FAILOVER, SWITCHOVER, MANY_ADDRESSES)),
        equal_rates=_describe_equal_rates(results),
        interfaces=_render_interfaces(results),
        interface_runs=interfaces.RUNS,
        round_trip_ms=1000 * delay_line.ROUND_TRIP_S,
        targets=_render_targets(results),
        power_losses=scenarios.POWER_LOSSES,
        switchovers=scenarios.SWITCHOVERS,
        many_runs=scenarios.MANY_ADDRESS_RUNS,
        stalls=_render_stalls(results),
        idle=_render_metrics(results, IDLE_METRICS),
        idle_s=scenarios.IDLE_S,
        cpu_step=1 / scenarios.IDLE_S,  # /proc counts CPU time in ticks of 10 ms
    )
