"""Functions that turn cluster state into rows and styled text.

Views perform no I/O and create no widgets. Their output is built from text runs, which are (text, tone) pairs; a tone
is a semantic style name that `hbtui.theme` resolves. A `Cell` is a tuple of runs and serves as either a table cell or a
whole line. Widths are in terminal cells.

`rows` defines the table types and builds the dashboard's tables; `header`, `detail`, `footer` and `split_brain_banner`
render the rest of the dashboard. `alarm_list`, `clusters`, `link_matrix`, `overrides` and `real_servers` each supply
one page, and `impact` and `validation` supply the confirmation dialogs. `formatting`, `glyphs`, `sparkline` and `wrap`
are shared helpers.
"""
