"""Communication between the pulse process and the daemon.

`protocol` defines the messages, their encoding and `IpcChannel`, a non-blocking end of a socket pair. Pulse opens with
`PulseHello` and then forwards events such as received heartbeats. The daemon sends `DaemonReady`, followed by its node
reports, leases and addresses. During a hot restart, the running pulse uses the same protocol to hand its state over to
its successor.
"""
