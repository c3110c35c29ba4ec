"""The event log, and the status history and engine recordings that a node keeps on disk.

Both backends use `event_log` and `store`. `event_log` has the recent events and writes them to the log.
`store` writes status changes and events to `segments`, which the API method "history" returns to the TUI. It then
copies the events to an `archive`, which lasts longer and which the method "archive" returns. `records` has the format
of both.

`recorder` captures the input and output of every engine step for `hbctl replay`.
`recording_format` encodes and decodes those files, and `recording_retention` decides which of them to keep.

`journal` reads the logs of services on request, through `log_file_helper` and `checked_service`. They are not stored.

`quota` divides disk space between history and recordings. Both write from background threads, so a slow or full disk
causes gaps in the records but never delays the daemon.
"""
