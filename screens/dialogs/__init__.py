"""Modal dialogs of the TUI.

`confirm` previews a command or a configuration change, waits for confirmation, sends it and shows its progress.
`command_options` supplies its choices of node, scope and duration.

`form` is a dialog that builds a request from input fields. `config_forms`, `fence_device`, `link` and `real_server`
define such forms, `loading` stands in for one until its data arrives, and `file_editor` edits a whole file.

`picker` selects an item from a short list, and `search` from a long one. `action_lists` has the action menu and the
help, and `palette` supplies the entries of the command palette. `host_key` prompts for an unknown SSH host key.
"""
