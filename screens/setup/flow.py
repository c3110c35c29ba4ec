"""The frame of a flow: its steps at the top, the current one, a status line and the buttons.

All steps stay mounted, so going back loses nothing that was typed. At most one background task runs at a time, and
leaving a step cancels it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence

from textual import getters, work
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import HorizontalGroup, Vertical
from textual.screen import ModalScreen
from textual.widgets import Button, Static

from hbcore.api.client.public import SUDO_PREFIX, ControlError, parse_host
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.text_width import display_width
from hbtui import settings
from hbtui.terminal.typeahead import discard_typeahead
from hbtui.views.formatting import split_names
from hbtui.views.glyphs import StatusTone, Tone
from hbtui.widgets.bar import Bar, build_content
from hbtui.widgets.form import Form, FormField, MessageArea, set_label
from screens.base import BaseApp
from screens.dialogs.form import FieldError
from screens.setup.report import Report

SUDO_FIELD = FormField(
    "sudo", "Use sudo", "run hbctl as root through sudo", kind="toggle",
    help="For a user other than root. sudo must not ask for a password.",
)  # fmt: skip


def validate_hosts(text: str) -> str | None:
    """Accept SSH targets, separated by spaces or commas."""
    try:
        for host in split_names(text):
            parse_host(host)
    except ControlError as error:
        return error.text
    return None if split_names(text) else _("required")


def list_targets(text: str, sudo: str) -> list[str]:
    """Return the targets for the values of a hosts field and of `SUDO_FIELD`."""
    return [SUDO_PREFIX + host.removeprefix(SUDO_PREFIX) if sudo else host for host in split_names(text)]


def build_host_values(key: str, targets: Sequence[str]) -> dict[str, str]:
    """Return the initial values of the hosts field `key` and of `SUDO_FIELD`. This is the inverse of `list_targets`."""
    uses_sudo = any(target.startswith(SUDO_PREFIX) for target in targets)
    return {key: " ".join(target.removeprefix(SUDO_PREFIX) for target in targets), "sudo": str(uses_sudo)}


def remember_cluster(app: BaseApp, name: str, targets: Sequence[str]) -> None:
    """Save a cluster in the settings file, unless `name` is empty or belongs to a cluster with other nodes."""
    saved = settings.load(settings.default_path()).clusters.get(name)
    if saved and set(saved).isdisjoint(targets):  # `hbctl --host NAME` must not suddenly lead to another cluster
        app.notify(format_message("tui-create-not-saved", name=name), severity="warning")
    elif name:
        try:
            settings.save(settings.default_path(), ["cluster", name], targets)
        except OSError as error:
            app.notify(str(error), severity="warning")
        app.reload_settings()


class Step(Vertical):
    """One page of a flow.

    Attributes:
        label: Its name in the list of steps.
        next_label: The label of the button that advances to the next step.
        is_ready: Whether that button is enabled.
        is_skipped: Returns whether the step does not apply to what has been entered.
    """

    NEXT_KEY = "Enter"
    CAN_REPEAT = False  # offer to run `load` again
    IS_FINAL = False  # it changes the hosts

    def __init__(self, label: str, next_label: str = "") -> None:
        super().__init__()
        self.label = label
        self.next_label = next_label or _("Next")
        self.is_ready = True
        self.is_skipped: Callable[[], bool] = lambda: False
        self.display = False

    def take_focus(self) -> None:
        raise NotImplementedError

    async def load(self) -> None:
        """Fill the page when it is shown. A `ControlError` appears in the status line."""

    async def submit(self) -> bool:
        """Return whether the flow may advance. It may raise `ControlError` or `FieldError`."""
        return True


class FormStep(Step):
    """A step with a form. `on_submit` gets the valid values, and raises an error to stay on the step."""

    NEXT_KEY = "^N"

    def __init__(
        self,
        label: str,
        intro: str,
        fields: Sequence[FormField],
        values: Mapping[str, str] | None = None,
        *,
        next_label: str = "",
        on_submit: Callable[[dict[str, str]], Awaitable[None]] | None = None,
    ) -> None:
        super().__init__(label, next_label)
        self.intro = Static(intro, markup=False, classes="flow-intro")
        self.form = Form(fields, values)
        self._submit_values = on_submit

    def compose(self) -> ComposeResult:
        yield self.intro
        yield self.form

    def take_focus(self) -> None:
        self.form.focus_field()

    async def submit(self) -> bool:
        if not self.form.validate():
            return False
        if self._submit_values is not None:
            await self._submit_values(self.form.values)
        return True


class ReportStep(Step):
    """A step that shows what `load` has found. It is not ready until that sets `is_ready`."""

    def __init__(self, label: str, next_label: str = "") -> None:
        super().__init__(label, next_label)
        self.report = Report()

    def compose(self) -> ComposeResult:
        yield self.report

    def take_focus(self) -> None:
        self.is_ready = False
        self.report.focus()


class Flow(ModalScreen[None]):
    """A full-screen sequence of steps. A subclass sets `steps`, and implements `finish`."""

    DEFAULT_CSS = """
    Flow {
        &, &:ansi { align: center top; background: $background; }
        #flow-title { width: 100%; height: 1; background: $panel; text-wrap: nowrap; }
        #flow-body { width: 100%; height: 1fr; padding: 1 0 0 0; }
        Step { max-width: 110; }
        .flow-intro { padding: 0 2 1 2; color: $foreground 75%; }
        Form { height: 1fr; padding-right: 2; }
        Form HelpLine { background: $background; }
        Report { padding: 0 1 0 2; }
        #flow-status { min-height: 1; padding: 0 2; }
        MessageArea { border-top: solid $border-blurred; }
        &.-ascii MessageArea { border-top: ascii $border-blurred; }
        #flow-buttons { padding: 0 2; }
    }
    """
    AUTO_FOCUS = ""
    BINDINGS = [
        Binding("escape", "back", show=False),
        Binding("ctrl+n,enter", "next('Enter')", show=False),
        Binding("y", "next('y')", show=False),
        Binding("r", "repeat", show=False),
        Binding("up,left", "app.focus_previous", show=False),
        Binding("down,right", "app.focus_next", show=False),
    ]

    app = getters.app(BaseApp)

    def __init__(self, title: str) -> None:
        super().__init__()
        self.title_text = title
        self.steps: Sequence[Step] = ()
        self.index = 0
        self.is_busy = False
        self.submits_at_once = False  # the first step is already filled in
        self._leave_armed = False

    @property
    def step(self) -> Step:
        return self.steps[self.index]

    def finish(self) -> None:
        """Called after the last step."""
        self.dismiss()

    def compose(self) -> ComposeResult:
        self.title_bar, self.status = Bar(id="flow-title"), Static(markup=False, id="flow-status")
        self.buttons = {
            name: Button("", "primary" if name == "next" else "default", id=f"flow-{name}", compact=True)
            for name in ("next", "repeat", "back", "leave")
        }
        yield self.title_bar
        yield Vertical(*self.steps, id="flow-body")
        yield MessageArea(self.status)
        yield HorizontalGroup(*self.buttons.values(), id="flow-buttons", classes="button-row")

    def on_mount(self) -> None:
        self.set_class(self.app.model.glyphs.ascii, "-ascii")
        self.show_step(0)

    def on_resize(self) -> None:
        self.paint()

    # -- Painting ------------------------------------------------------------------------------------------------------

    def paint(self) -> None:
        step = self.step
        buttons = self.buttons
        steps = [other for other in self.steps if not other.is_skipped()]
        runs: list[tuple[str, Tone]] = [(f" {self.title_text}  ", "title")]
        for number, other in enumerate(steps if len(steps) > 1 else (), 1):
            is_done = self.steps.index(other) < self.index
            text = f" {self.app.model.glyphs.ok if is_done else number} {other.label} "
            if other is step:
                runs.append((text, "badge"))
            else:
                runs.append((text, "ok" if is_done else "muted"))
        if sum(display_width(text) for text, __ in runs) > self.size.width:  # name only the current step
            runs[1:] = [(text if tone == "badge" else text[:3], tone) for text, tone in runs[1:]]
        self.title_bar.show([tuple(runs)])
        set_label(buttons["next"], f"{step.NEXT_KEY} {step.next_label}")
        buttons["next"].disabled = self.is_busy or not step.is_ready
        buttons["repeat"].label = f"r {_('Check again')}"
        buttons["repeat"].display, buttons["repeat"].disabled = step.CAN_REPEAT, self.is_busy
        can_go_back = self.index > 0 and not (step.IS_FINAL and (self.is_busy or step.is_ready))
        buttons["back"].label = f"Esc {_('Back')}"
        buttons["back"].display = can_go_back
        set_label(buttons["leave"], _("Cancel") if can_go_back else f"Esc {_('Cancel')}")
        buttons["leave"].display = not (step.IS_FINAL and step.is_ready)

    def show_status(self, text: str = "", tone: StatusTone = "busy") -> None:
        self._leave_armed = False  # this replaces the warning
        runs = ((f"{self.app.model.glyphs[tone]} {text}", tone),) if text else ()
        self.status.update(build_content(runs, self.app.current_theme.ansi))

    # -- Moving between steps ------------------------------------------------------------------------------------------

    def show_step(self, index: int) -> None:
        self.step.display = False
        self.index = index
        self.step.display = True
        self.step.take_focus()
        self._start_task(self.step.load)

    def _start_task(self, task: Callable[[], Awaitable[None]]) -> None:
        self.is_busy = True
        self.show_status()
        self.paint()
        self._run_task(task)

    @work(exclusive=True, group="flow")
    async def _run_task(self, task: Callable[[], Awaitable[None]]) -> None:
        try:
            await task()
        except FieldError as error:
            assert isinstance(self.step, FormStep), "only a form has fields"
            self.show_status()
            self.step.form.show_errors({error.key: str(error)}, focus=True)
        except ControlError as error:
            self.show_status(error.text, "bad")
        self.is_busy = self._leave_armed = False
        self.paint()
        if isinstance(self.step, ReportStep):  # a key must not confirm what the user has not seen
            discard_typeahead(self)
        if self.submits_at_once:
            self.submits_at_once = False
            self.call_next(self.action_next)

    def _find_step(self, direction: int) -> int | None:
        indexes = range(self.index + direction, len(self.steps) if direction > 0 else -1, direction)
        return next((index for index in indexes if not self.steps[index].is_skipped()), None)

    def action_next(self, key: str = "") -> None:
        """Advance. A step that is confirmed with y does not accept Enter, which may be left over from the forms."""
        if self.is_busy or not self.step.is_ready or (key and (key == "y") != (self.step.NEXT_KEY == "y")):
            return

        async def submit() -> None:
            if not await self.step.submit():
                return
            if (index := self._find_step(1)) is None:
                self.call_next(self._finish)
            else:
                self.call_next(self.show_step, index)

        self._start_task(submit)

    def _finish(self) -> None:
        if self.is_current:
            self.finish()

    def action_repeat(self) -> None:
        if self.step.CAN_REPEAT and not self.is_busy:
            self.show_step(self.index)

    def action_back(self) -> None:
        if self.step.IS_FINAL and self.step.is_ready:
            self.action_next()
        elif self.buttons["back"].display and (index := self._find_step(-1)) is not None:
            self.show_step(index)
        else:
            self.leave(warn=any(isinstance(step, FormStep) and step.form.is_edited for step in self.steps))

    def leave(self, *, warn: bool) -> None:
        """Close the flow. With `warn`, or while hosts are being changed, that takes a second attempt."""
        is_changing = self.step.IS_FINAL and self.is_busy
        if (warn or is_changing) and not self._leave_armed:
            self.show_status(format_message("tui-flow-leave" if is_changing else "tui-field-discard"), "warn")
            self._leave_armed = True
        else:
            self.dismiss()

    def on_form_changed(self) -> None:
        self._leave_armed = False
        if not self.is_busy:
            self.show_status()
        self.paint()

    def on_form_submitted(self) -> None:
        self.action_next()

    def on_button_pressed(self, event: Button.Pressed) -> None:
        actions: dict[str | None, Callable[[], None]] = {
            "flow-next": self.action_next,
            "flow-repeat": self.action_repeat,
            "flow-back": self.action_back,
            "flow-leave": lambda: self.leave(warn=False),
        }
        actions[event.button.id]()
