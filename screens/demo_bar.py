"""The demo's two lines above the footer: what its client sees beside the fault keys, and what to try next."""

from __future__ import annotations

from functools import partial

from textual import events, getters
from textual.app import ComposeResult
from textual.containers import Horizontal, Vertical

from hbcore.messages import CATALOG, format_message
from hbcore.messages.i18n import _
from hbtui.demo import Demo
from hbtui.demo_tour import Tour, TourState, TourStep
from hbtui.keymap import resolve_keys
from hbtui.views.rows import Cell
from hbtui.views.sparkline import TextRun
from hbtui.views.wrap import wrap_runs
from hbtui.widgets.bar import Bar
from hbtui.widgets.key_line import KeyHint, KeyLine
from screens.base import BaseApp, UiAction

KEY_MARK = "\0"  # stands for the key in a hint, which is styled separately


def format_outage(ms: float) -> str:
    return f"{ms:.0f} ms" if ms < 1000 else f"{ms / 1000:.1f} s"


def render_client(demo: Demo) -> Cell:
    """Return the progress of the start or, after that, whether the client gets the web page."""
    stats = demo.client_stats
    gap = demo.client_stats.page_gap
    runs: list[TextRun] = [(f" {_('DEMO')} ", "badge"), (" ", "text")]
    if demo.exit_reason is not None:
        runs.append((format_message("tui-demo-ended"), "bad"))
    elif not demo.booted:
        started, total = demo.boot_progress
        code = "tui-demo-starting-nodes" if total else "tui-demo-starting"
        runs.append((format_message(code, started=started, total=total), "busy"))
    elif stats.two_owners:
        runs.append((format_message("tui-demo-two-owners"), "alarm"))
    elif gap is not None and gap.open and gap.is_outage:
        runs.append((format_message("tui-demo-down", duration=format_outage(gap.ms)), "bad"))
    elif stats.page is None:
        runs.append((format_message("tui-demo-no-page"), "muted"))
    else:
        runs.append((format_message("tui-demo-served", node=stats.page), "ok"))
        if demo.last_outage_ms is not None:
            runs.append((f"  {format_message('tui-demo-outage', duration=format_outage(demo.last_outage_ms))}", "text"))
    return tuple(runs)


class DemoBar(Vertical):
    """The bar, which is hidden outside the demo. Clicking the hint does what it suggests."""

    DEFAULT_CSS = """
    DemoBar { display: none; height: auto; background: $surface; }
    DemoBar Horizontal { height: 1; }
    DemoBar #demo-client { max-width: 40; }
    """

    app = getters.app(BaseApp)

    def __init__(self) -> None:
        super().__init__()
        self.client_line = Bar(id="demo-client")
        self.keys = KeyLine()
        self.hint_line = Bar(id="demo-hint")
        self.tour = Tour()
        self.suggestion: tuple[UiAction, str] | None = None  # the action that the hint names, and the row it needs

    def compose(self) -> ComposeResult:
        yield Horizontal(self.client_line, self.keys)
        yield self.hint_line

    def paint(self) -> None:
        demo = self.app.shown_demo
        self.display = demo is not None
        if demo is None:
            return
        self.client_line.show([render_client(demo)])
        faults = (action for action in self.app.all_actions if action.section == "demo")
        offered = [a for a in faults if a.is_offered(self.app) and (demo.has_faults or a.id != "demo.heal")]
        self.keys.show([self.build_key_hint(action) for action in offered])
        hint = ((" ", "text"), *self.render_hint(demo))
        self.hint_line.show([hint] if demo.exit_reason is None else wrap_runs(hint, self.app.size.width))

    def build_key_hint(self, action: UiAction) -> KeyHint:
        app = self.app
        enabled = action.find_blocker(app) is None
        essential = action.id in ("demo.cut", "demo.restore", "demo.heal")
        return KeyHint(action.format_key(app), _(action.label), partial(app.perform, action), enabled, essential)

    def render_hint(self, demo: Demo) -> Cell:
        model = self.app.model
        tab = self.app.view.ID
        self.suggestion = None
        if demo.exit_reason is not None:
            return () if model.status is None else ((demo.exit_reason, "bad"),)  # otherwise it is below the tabs
        if model.status is None:
            return ((format_message("tui-demo-about"), "muted"),)
        state = TourState(demo, model.status, tab, model.history_point is not None, not model.is_pacemaker)
        actions = {
            action.id: action
            for action in self.app.all_actions
            if model.source.supports(action.requires) and resolve_keys(action.id, action.keys, model.keymap)
        }
        step = self.tour.advance(state, actions)
        if (tip := f"tui-demo-tip-{tab}") in CATALOG and state.is_hbcore:
            return ((format_message("tui-demo-tip"), "title"), (format_message(tip), "text"))
        return () if step is None else self.render_step(step, actions[step.action_id], step.find_row(state))

    def render_step(self, step: TourStep, action: UiAction, row: str) -> Cell:
        self.suggestion = action, row
        name = row.partition(":")[2]
        name = self.app.model.display_names.get(name, name)
        before, __, after = format_message(f"tui-demo-try-{step.name}", key=KEY_MARK, name=name).partition(KEY_MARK)
        return (
            (format_message("tui-demo-try"), "title"),
            (before, "text"),
            (action.format_key(self.app), "key"),
            (after, "text"),
        )

    def on_click(self, event: events.Click) -> None:
        if event.widget is self.hint_line and self.suggestion is not None:
            action, row = self.suggestion
            if row:
                self.app.show_object(row)
            self.call_after_refresh(self.perform_if_offered, action)

    def perform_if_offered(self, action: UiAction) -> None:
        if action in self.app.list_offered_actions():
            self.app.perform(action)
