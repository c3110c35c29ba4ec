"""Health checks, shared by the load balancer (`hbcore.lvs`) and the checker (`hbcore.checker`).

`health_monitor.HealthMonitor` runs each check periodically, and decides from consecutive results whether it passes.
The design is in docs/design/resources.md#checks.

`runner.CheckRunner` takes a `base.HealthCheck`, selects the implementation for its kind, and returns a
`base.CheckResult`. It enforces the timeout and turns exceptions into results, so an implementation lets network errors
propagate, and can raise `base.CheckFailedError` to fail with a specific message.

There is one module per protocol or family of protocols. `stream` and `datagram` provide the TCP, TLS and UDP
transports. No check examines more than `base.MAX_BODY_BYTES` of a response body, and `memory_limit` bounds the load
balancer's memory in case a library does.
"""
