"""The bar above the footer that shows what the demo's client sees, and the keys that inject faults."""

from __future__ import annotations

from textual import getters

from hbtui.widgets.bar import Bar
from screens.base import BaseApp


class DemoBar(Bar):
    app = getters.app(BaseApp)

    def __init__(self) -> None:
        super().__init__(id="demo")

    def paint(self) -> None:
        if self.app.demo is not None:
            self.show(self.app.demo.render_bar(self.app.size.width))
