"""Health checks of real servers, with one module per protocol or family of protocols (docs/decisions/0026).

`runner.CheckRunner` takes a `base.HealthCheck`, selects the implementation for its kind, and returns a
`base.CheckResult`. It enforces the timeout and turns exceptions into results, so an implementation lets network errors
propagate, and can raise `base.CheckFailedError` to fail with a specific message.

`stream` and `datagram` provide the TCP, TLS and UDP transports. No check examines more than `base.MAX_BODY_BYTES` of a
response body.
"""
