"""`hbctl cluster roll` on a node: run a command there and reboot it, when its turn has come.

There is no coordinator. Each node has the plan on its disk (`storage`) and a process of its own (`worker`), which
`host` starts again after a reboot. A worker runs the command only on its own node, and reboots only that. It learns
from `signals` when the nodes before it are done. `planning` forecasts the turns with the backend's own planner, and
`readiness` decides from a status whether a step may begin.

`hbcore.api.client.roll` is the client's side. docs/design/administration.md#rolls explains why two nodes never have
their turns at once.
"""
