"""Functions that turn cluster state into rows and styled text.

Views perform no I/O and create no widgets. Their output is built from text runs, which are (text, tone) pairs; a tone
is a semantic style name that `hbtui.theme` resolves. A `Cell` is a tuple of runs and serves as either a table cell or a
whole line. Widths are in terminal cells.

`rows` defines the table types. `header` and `split_brain_banner` render the top of the screen, and `overview`, `events`
and `detail` the first two tabs. `formatting`, `glyphs`, `sparkline` and `wrap` are shared helpers. Each of the other
modules supplies one tab, page or dialog.
"""
