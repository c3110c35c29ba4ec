"""hbctl commands that inspect and operate a running cluster.

Most are API clients. `status`, `listing`, `agents` and `lvs` show the cluster's state, and `health` and `metrics`
export it to monitoring systems. `actions` plans, confirms and executes commands, and `ack` acknowledges alarms.
`stdio` relays the control socket for remote clients.

`restart` and `stop` signal the local hbcored instead. `status` also has the output helpers that the other subpackages
use, `print_json` and `print_lines`.
"""
