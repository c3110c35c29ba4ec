"""The hbctl and hbcored commands: argument parsing, prompts and terminal output.

`hbcored` validates the configuration and then runs the pulse process. `hbctl` runs a Click command from `tree`, which
imports it on demand from one of these subpackages:

- `operate` inspects and operates a running cluster.
- `configure` creates and changes the configuration.
- `diagnose` explains, tests and reports on a cluster.
- `install` sets up a host.

A command builds a request, sends it to the API or to `hbcore.admin`, prints the result and returns the exit code. It
raises `ControlError` on failure, which `run` turns into a message and an exit code. `command` has the decorators and
shared options, and `changes` previews, confirms and applies a change.

`output` and `render` print and format; `consent`, `prompts` and `passwords` prompt the user. `help_page`, `usage`,
`completion` and `manpages` derive the help, usage errors, shell completion and manual pages from the tree. `compat` has
the replacements for heartbeat's commands.
"""
