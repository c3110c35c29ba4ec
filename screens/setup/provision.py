"""The steps that check hosts, review a plan and run it, shared by all flows that change hosts."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence

from hbcore.admin.provision.facade import (
    CheckedPlan,
    Checklist,
    CheckState,
    ProvisionOutcome,
    ProvisionSession,
)
from hbcore.api.client.public import ControlError
from hbcore.api.requests.adoption import AdoptServices
from hbcore.api.schema.base import Message
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.views.glyphs import GlyphName, Glyphs, Tone
from screens.setup.flow import Flow, ReportStep
from screens.setup.report import Line, build_heading, build_table

STATE_STYLES: dict[CheckState, tuple[GlyphName, Tone]] = {
    "ok": ("ok", "ok"),
    "planned": ("busy", "busy"),
    "unknown": ("unknown", "muted"),
    "warning": ("warn", "warn"),
    "error": ("bad", "bad"),
}
# The results that say what was left untested, and so must not get a check mark.
UNTESTED_CODES = (
    "fence-unchecked",
    "group-test-closed",
    "group-test-inconclusive",
    "group-test-moved",
    "group-test-no-address",
    "group-test-no-client",
    "group-test-no-port",
    "group-test-ports-unknown",
    "group-test-remaining",
    "group-test-skipped-node",
    "group-test-too-many",
    "group-test-unrelated",
)


class ProvisionFlow(Flow):
    """A flow that has connections to hosts until it is closed."""

    session: ProvisionSession

    def on_compose(self) -> None:
        self.session = ProvisionSession(self.app.prompt_host_key, self.show_progress)

    def on_unmount(self) -> None:
        self.session.close()

    def show_progress(self, message: Message) -> None:
        self.show_status(message.text)


def mark(glyphs: Glyphs, state: CheckState, text: str, node: str = "") -> Line:
    """Return a line that starts with the glyph of a state, and optionally with a node's name."""
    glyph, tone = STATE_STYLES[state]
    return Line(text, "text", ((f"{glyphs[glyph]} ", tone), (f"{node}  " if node else "", "strong")))


def render_checklist(checklist: Checklist, glyphs: Glyphs) -> Iterator[Line]:
    """Yield the matrix, and then each issue with its fix. Nodes with the same issue share its lines."""
    rows = [[(_("Checks").upper(), "muted"), *((node, "muted") for node in checklist.nodes)]]
    for subject in checklist.subjects:
        states = [checklist.get_state(subject, node) for node in checklist.nodes]
        cells = [
            (f"{glyphs[STATE_STYLES[state][0]]} {format_message(f'tui-setup-state-{state}')}", STATE_STYLES[state][1])
            for state in states
        ]
        rows.append([(format_message(f"tui-setup-check-{subject}"), "text"), *cells])
    yield from build_table(rows)
    nodes_by_issue: dict[tuple[CheckState, str, str], list[str]] = {}
    for issue in checklist.issues:
        fix = format_message("tui-setup-fix-sudo") if issue.code == "not-permitted" else issue.fix
        nodes_by_issue.setdefault((issue.state, issue.text, fix), []).append(issue.node)
    for (state, text, fix), nodes in nodes_by_issue.items():
        yield Line()
        yield mark(glyphs, state, text, ", ".join(nodes))
        if fix:
            yield Line(fix, "text", ((f"  {_('Fix')}  ", "title"),))


class CheckStep(ReportStep):
    """Run the preflight checks and show their matrix. `result` is None until they have completed."""

    CAN_REPEAT = True
    READY_CODE = "tui-setup-passed"

    def __init__(
        self, flow: Flow, check: Callable[[], Awaitable[CheckedPlan]], label: str, next_label: str = ""
    ) -> None:
        super().__init__(label, next_label)
        self.flow = flow
        self.check = check
        self.result: CheckedPlan | None = None

    async def load(self) -> None:
        self.result = None
        self.report.show(())
        self.result = result = await self.check()
        self.is_ready = result.plan is not None
        self.report.show(self.render_result(result))
        self.report.scroll_home(animate=False)
        if not self.is_ready:
            self.flow.show_status(format_message("tui-setup-failed"), "bad")
        elif any(issue.state == "warning" for issue in result.checklist.issues):
            self.flow.show_status(f"{format_message(self.READY_CODE)} {format_message('tui-setup-warnings')}", "warn")
        else:
            self.flow.show_status(format_message(self.READY_CODE), "ok")

    def render_result(self, result: CheckedPlan) -> Iterator[Line]:
        return render_checklist(result.checklist, self.flow.app.model.glyphs)


class ReviewStep(CheckStep):
    """Check again, and show what will be done. `describe` returns what follows the plan's own steps."""

    NEXT_KEY = "y"
    READY_CODE = "tui-setup-ready"

    def __init__(
        self,
        flow: Flow,
        check: Callable[[], Awaitable[CheckedPlan]],
        next_label: str,
        *,
        describe: Callable[[], Iterable[str]] = tuple,
        command: Callable[[], str] = str,
    ) -> None:
        super().__init__(flow, check, _("Review"), next_label)
        self.describe = describe
        self.command = command

    def render_result(self, result: CheckedPlan) -> Iterator[Line]:
        if (plan := result.plan) is not None:
            yield from (Line(message.text) for message in plan.summary)
            if units := plan.stopped_units:
                hosts = ", ".join(s.node for s in plan.steps if isinstance(s.request, AdoptServices) and s.request.stop)
                yield Line(format_message("tui-setup-stops", units=", ".join(units), nodes=hosts), "warn")
                yield Line()
            nodes_by_text: dict[str, list[str]] = {}
            for step in plan.steps:
                nodes_by_text.setdefault(step.text, []).append(step.node)
            rows = [[(", ".join(nodes), "strong"), (text, "text")] for text, nodes in nodes_by_text.items()]
            rows += [[("", "text"), (text, "text")] for text in self.describe()]
            yield build_heading(_("Steps"))
            yield from build_table(rows) if rows else [Line(format_message("show-nothing"))]
            if command := self.command():
                yield Line(command, "muted", (("$ ", "muted"),))
            yield Line()
        yield from super().render_result(result)
        for name, lines in plan.files.items() if plan is not None else ():
            yield Line()
            yield Line(name, "muted")
            yield from (Line(line.lstrip(), prefix=((line.removesuffix(line.lstrip()), "text"),)) for line in lines)


class RunStep(ReportStep):
    """Make the changes and show their progress. `job` does that, and returns the lines that describe its result."""

    IS_FINAL = True

    def __init__(
        self, flow: ProvisionFlow, job: Callable[[], Awaitable[Iterable[Line]]], label: str, next_label: str
    ) -> None:
        super().__init__(label, next_label)
        self.flow = flow
        self.job = job
        self.tasks: list[tuple[str, str]] = []  # the node and the description
        self.position = 0

    async def load(self) -> None:
        self.tasks = []
        self.show_task(0)
        try:
            lines = await self.job()
        except ControlError as error:
            self.show_task(self.position, "error")
            raise ControlError(error.code, format_message("tui-setup-resume", error=error.text.rstrip("."))) from None
        self.report.show(lines)
        self.report.scroll_home(animate=False)
        self.flow.show_status()
        self.is_ready = True

    async def run_plan(self, result: CheckedPlan | None, final_tasks: Sequence[str] = ()) -> ProvisionOutcome:
        """Run a reviewed plan. `final_tasks` describe its verification, and whatever the job does afterwards."""
        assert result is not None and result.plan is not None, "the review has passed"
        self.tasks = [*((step.node, step.text) for step in result.plan.steps), *(("", text) for text in final_tasks)]
        return await self.flow.session.run(result.plan, self.show_task)

    def show_task(self, position: int, state: CheckState = "planned") -> None:
        """Show the tasks before `position` as done, and the one at it in `state`."""
        self.position, glyphs = position, self.flow.app.model.glyphs
        lines = []
        for index, (node, text) in enumerate(self.tasks):
            if index > position:
                prefix = f"{glyphs.dot} {node}  " if node else f"{glyphs.dot} "
                lines.append(Line(text, "muted", ((prefix, "muted"),)))
            else:
                lines.append(mark(glyphs, state if index == position else "ok", text, node))
        self.report.show(lines)
        self.report.scroll_to(y=max(0, position + 3 - self.report.size.height), animate=False)

    def render_outcome(self, outcome: ProvisionOutcome) -> Iterator[Line]:
        glyphs = self.flow.app.model.glyphs
        for message in outcome.messages:
            yield mark(glyphs, "unknown" if message.code in UNTESTED_CODES else "ok", message.text)
        if outcome.missing:
            yield from (Line(), Line(format_message("setup-missing"), "strong"))
            yield from (mark(glyphs, "warning", message.text) for message in outcome.missing)
