"""The TUI's state, independent of any widget.

`feed` keeps a session open to every target (a node's control socket or SSH address) and writes its updates into
`hbtui.data.store`. `history_cursor` fetches past statuses.

`model.AppModel` combines these with the selection, the row filter and the `command_log`. Screens read from the model
and send all commands through it. `operation` takes one command or change from its preview to its outcome.
"""
