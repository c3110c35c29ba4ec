"""The control API used by hbctl and the TUI: its schema, methods and roles, the server and the client."""
