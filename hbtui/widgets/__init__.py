"""Textual widgets shared by the screens.

The widgets display what `hbtui.views` produces and do not interpret it. `live_table.LiveTable` shows rows and
`text_pane.TextPane` shows wrapped text; both extend `line_view.LineView` and repaint only the lines that changed.
`bar.Bar` shows a few fixed lines, and `key_line.KeyLine` clickable key hints. `form.Form` is the list of input fields
in every form; `form_fields` has its validators.
"""
