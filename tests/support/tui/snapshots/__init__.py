"""Snapshots of every screen of the TUI.

`scenes` opens the screens one after another, against the fake nodes of `cluster` and the fake hosts of `hosts`.
`recorder` runs the app in a fixed environment, on the event loop of `virtual_time`, and `text_format` converts each
screen to the text that is stored in tests/data/snapshots. `make snapshots` regenerates these files.
"""
