"""The status history and engine recordings that a node keeps on disk.

`store` writes status changes and events, which the API method "history" returns to hbctl and the TUI.

`recorder` captures the input and output of every engine step for `hbctl replay` (docs/decisions/0029).
`recording_format` encodes and decodes those files, and `recording_retention` decides which of them to keep.

`quota` divides disk space between the two. Both write from background threads, so a slow or full disk causes gaps in
the records but never delays the daemon.
"""
