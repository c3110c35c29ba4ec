"""The Textual application and its screens, built from the parts in `hbtui`.

`app` owns the model, routes keys to actions and repaints the screens.

`dashboard` is the frame: the header, the tab bar, the current view and the footer. A view is either one of the
permanent `tabs`, or one of the `pages`, which covers the current tab until the user presses Esc. Modal `dialogs` open
on top of the frame.

Everything that a key, the footer, the action menu or the command palette can do is a `base.UiAction`. Those of one view
are declared in its class, and the others in `actions`. An action that changes the cluster only calls `BaseApp.confirm`,
which previews the change before it sends anything.

Views read cluster state from the `AppModel`, render it with `hbtui.views` and display it in `hbtui.widgets`.
"""
