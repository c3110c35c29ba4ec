"""The hbctl and hbcored commands: argument parsing, prompts and terminal output.

`hbcored` validates the configuration and then runs the pulse process. `hbctl` parses its command line with `parser` and
dispatches to a handler in one of these subpackages:

- `operate` inspects and operates a running cluster.
- `configure` creates and changes the configuration.
- `diagnose` explains, tests and reports on a cluster.
- `install` sets up a host, mostly from the templates in the `files` directory.

A handler takes the parsed arguments, calls the API or `hbcore.admin`, prints the result and returns the exit code. It
raises `ControlError` on failure, which `hbctl` turns into a message and an exit code. Handlers are imported on demand
to keep startup fast.

`render` formats output; `changes`, `prompts` and `passwords` prompt the user. `completion` and `manpages` are derived
from the argument parser. `compat` has the replacements for heartbeat's commands.
"""
