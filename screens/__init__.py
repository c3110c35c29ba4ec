"""Full screens of the TUI, one module per screen.

`dashboard` is the main screen. The app (`hbtui.app`) opens the others on top of it. Most of them extend a page class
from `base`, which provides the header, the footer and polling; `group_form` is a modal form.

Screens read cluster state from the `AppModel`, render it with `hbtui.views` and display it in `hbtui.widgets`. A key
that changes the cluster normally opens a confirmation dialog from `dialogs`, which sends the request through the model.
Screens do not import the app; those that call it declare the methods they need in a `Protocol`.
"""
