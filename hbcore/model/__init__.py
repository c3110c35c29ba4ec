"""Data types shared by all layers. Nothing in this package performs I/O.

The engine is a state machine. It is built from a `config.ClusterConfig`, consumes `events` and returns `effects`,
which the daemon executes. Nodes exchange their state in `heartbeat` messages, signed with the `keys` from authkeys.

    config          Validated cluster configuration, and the digests by which nodes compare it
    events          Inputs of the engine
    effects         Outputs of the engine, and the state that is stored on disk
    commands        Operator commands and their plans
    heartbeat       Contents and size limits of a heartbeat
    stored_format   Format numbers and migrations of stored data
    keys            Authentication keys
    timing          Timing profiles and lease arithmetic
    serial_timing   Capacity of serial links
    route_protocol  Protocol numbers of the routes that resources add
    tcp_flows       Client TCP connections, replicated for use after a takeover

Names that end in `_ns`, `_us`, `_ms` or `_s` give the unit. Timestamps are monotonic unless they are described as Unix
time. A message code and its arguments are turned into text by `hbcore.messages`.
"""
