"""Terminal handling that Textual does not provide.

`typeahead` is the app's base class; it delivers keys in order and discards those typed before a dialog was visible.
`hangup` ends the process when the terminal disappears, `job_control` suspends the TUI, and `clipboard`
copies text. The modules are independent of each other and of the cluster's state.
"""
