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

    def format(self, results: BenchResults, setup: Setup, *, with_range: bool = False) -> str:
        """Format the summary, or return "" if there are no samples."""
        samples, decimals = results.samples(setup, self.key), DECIMALS.get(self.unit, 0)
        if not samples:
            return ""
        if not self.unit:
            return f"{sum(samples):.0f} of {len(samples)}"
        text = f"{results.median(setup, self.key):.{decimals}f} {self.unit}"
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
STALL_EFFECTS = (
    Metric("moved", "Address moved"),
    Metric("two_owners", "Address on two nodes"),
    Metric("restarted", "Database restarted"),
    Metric("fenced", "Node fenced"),
    Metric("outage", "Outage", "s"),
)

TEMPLATE = """# Measurements

hbtui beside keepalived and Pacemaker, with the same two lab nodes, client and faults. This page and its plot are the
output of `make bench`. Times are medians, with the range in parentheses. Less is better throughout.

{conditions}

![A plot of the tables below]({plot})

{setups}

## Where hbtui loses

These are all figures in which a setup of keepalived or Pacemaker is better: a median by more than {advantage:.0%}, or a
count by any amount. Of the idle figures, those of the active node are compared.

{losses}

## Failover and switchover

{failover}

With the same heartbeat interval, virtual IP failover takes {equal_rates}.

- **Failover** follows a power loss of the active node ({power_losses} samples, spread over a heartbeat interval).
  The figure for the virtual IP is the longest gap seen by a client that sends a request every 2 ms.
- **The database** has failed over when it writes on the other node. It needs no recovery, and the lab's fence device
  takes about 0.1 s, so add your own times for both. Pacemaker waits for fencing before it moves the virtual IP, too.
- **A switchover** moves the virtual IP by `hbctl group move`, `crm_resource --move` or a change of keepalived's
  priority ({switchovers} samples). The figure is the client's outage, not the duration of the command.
- **500 virtual IPs** are one group or VRRP instance. The figure is when the last of them answers a ping, which
  each gets every 40 ms ({many_runs} samples).

## Short stalls

All processes of the active node are stopped and its traffic is dropped; then it resumes. Each effect counts until the
cluster has recovered. An address is on two nodes if both answer the same ARP request, which is sent every 20 ms. The
outage is the client's longest; it outlasts the stall if the client is left with the wrong MAC address.

{stalls}

The stalled node's kernel keeps time, so hbtui's lease expires on schedule. In a paused virtual machine it may not; see
[protection gap H5](../guide/limits.md#protection-gaps).

## Idle cost

{idle}

The figures cover all processes of the cluster manager, including its monitors, over {idle_s:g} s without traffic.
CPU is a share of one core, in steps of {cpu_step:.2f} %. Memory is PSS, which divides shared pages among both nodes and
the lab, so a node on its own machine uses more.

## Commands and the TUI

{interfaces}

Times are milliseconds, the median of at least {interface_runs} runs. A change lasts until its effect, and is the first
for a minute. A screen of the TUI counts until its content is painted. SSH includes the login, over a round trip of
{round_trip_ms:g} ms.

The three-node cluster runs the demo. The nine-node cluster has 50 groups, 500 addresses, 30 days of history and
`profile: vm`. All nodes share the machine's cores. The Pacemaker cluster has three nodes and does not run hbtui's
service. Its own tools are `crm`, `crm_verify` and `crm_resource`.

{targets}

## Method

The nodes are network namespaces on one machine, joined by a bridge. Each setup has one virtual IP. hbtui and Pacemaker
also run a test database with its own address, monitor it every 10 s, and have a fence device. The configurations are in
`tests/tools/bench/setups.py`.

hbtui is configured by the README's `hbctl cluster setup` command, with the lab's web server in place of Apache. The
database and the fence devices are added to the files that it writes. The 500 virtual IPs have their own configuration.

The tuned setups are examples, not limits. With so few samples, the figures show typical values, not the worst case.
"""


def stall_metric(stall_s: float, effect: Metric) -> Metric:
    title = f"Stall of {stall_s:g} s: {effect.title.lower()}"
    return Metric(scenarios.stall_key(stall_s, effect.key), title, effect.unit)


def find_losses(results: BenchResults, ours: Setup) -> Iterator[Metric]:
    """Yield each metric in which a setup of another product is better than `ours`."""
    stalls = (stall_metric(stall_s, effect) for stall_s in scenarios.STALLS_S for effect in STALL_EFFECTS)
    for metric in (*MAIN_METRICS, *stalls):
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
    return render_table(["Setup", *(metric.title for metric in metrics)], rows)


def _render_stalls(results: BenchResults) -> str:
    rows = [
        [f"{stall_s:g} s", setup.name]
        + [stall_metric(stall_s, effect).format(results, setup, with_range=True) for effect in STALL_EFFECTS]
        for stall_s in scenarios.STALLS_S
        for setup in SETUPS
    ]
    return render_table(["Stall", "Setup", *(effect.title for effect in STALL_EFFECTS)], rows)


def _render_losses(results: BenchResults, ours: Setup) -> str:
    titles = "; ".join(metric.title for metric in find_losses(results, ours))
    return f"- **{ours.name}:** {titles or 'None'}."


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


def _render_interfaces(results: BenchResults) -> str:
    cells = (key.partition(": ") for measurement in results.measurements for key in measurement.samples)
    rows = []
    for row in dict.fromkeys(row for column, _, row in cells if column in interfaces.COLUMNS):
        values = (_get_cell(results, column, row) for column in interfaces.COLUMNS)
        rows.append([_format_row_title(row), *(f"{value:.0f}" if value else "" for value in values)])
    return render_table(["Interface", *interfaces.COLUMNS], rows)


def _render_targets(results: BenchResults) -> str:
    rows = []
    for (column, row), reference, limit in interfaces.TARGETS:
        if (value := _get_cell(results, column, row)) and (reference_value := _get_cell(results, *reference)):
            ratio = value / reference_value
            compared = _format_row_title(reference[1])
            compared = f"Pacemaker's own {compared}" if reference[0] == interfaces.PEER else compared
            outcome = f"{ratio:.2f}" if ratio <= limit else f"**{ratio:.2f}, missed**"
            rows.append([f"{column}: {_format_row_title(row)}", compared, f"{round(limit, 2):g}", outcome])
    return render_table(["Figure", "Relative to", "Target", "Ratio"], rows)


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
        setups=render_table(
            ["Setup", "Timers"], ([s.name, s.timers if s.tuning else f"Defaults: {s.timers}"] for s in SETUPS)
        ),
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
