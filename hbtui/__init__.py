"""The terminal user interface (TUI), built on Textual.

The TUI is a client of the daemon's API, locally or over SSH. `__main__` parses the command line and starts either
`screens.app` or, without a terminal, `text_mode`. No other module here imports `screens`.

Data flows one way. `state.feed` writes the nodes' status updates into `state.model.AppModel`, the functions in `views`
turn the model into rows and styled text, and the screens (in the top-level `screens` package) display these with
`widgets`. In the other direction, `screens.app` routes keys to actions. An action that changes the
cluster opens a preview, and the model sends the request once the user has confirmed it.

`wizard` holds the data of the group wizard, `terminal` the terminal handling that Textual lacks, `settings`, `keymap`
and `theme` the user's preferences, and `demo` the client of the demo lab, whose hints come from `demo_tour`.
"""
