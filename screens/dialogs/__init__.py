"""Modal dialogs of the TUI.

`plan` confirms and runs an operator command, and `review_change` does the same for a configuration change. Both fetch a
preview, wait for confirmation, send the request and show its progress. `picker` selects an item from a list, `host_key`
prompts for an unknown SSH host key, and `palette` supplies the entries of the command palette.
"""
