"""Modal dialogs of the TUI.

`confirm` previews a command or a configuration change, waits for confirmation, sends it and shows its progress.
`picker` selects an item from a list, and the menu and help in `action_lists` an action.
 `host_key`
prompts for an unknown SSH host key, and `palette` supplies the entries of the command palette.
"""
