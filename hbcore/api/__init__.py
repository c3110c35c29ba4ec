"""The control API, through which hbctl, the TUI and other nodes query and control a node.

The API is JSON-RPC 2.0 on a Unix socket, the control socket. `schema` defines its messages, and `methods` its methods
and the role that each requires. docs/reference/api.json describes the stable ones.

A request travels from `client`, locally or over SSH, to `server`, which authorizes it and calls a
`backend.ClusterBackend`. hbcored has one backend and `hbcore.pacemaker` another. Both ends decode their input with
`sanitize`, and report failures as `errors.ControlError`. `analysis` derives health, split-brain alarms and history
deltas from the statuses that the API returns. `doctor` diagnoses the nodes' setup. `action_commands` renders an action
as an hbctl command line.
"""
