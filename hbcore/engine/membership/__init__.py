"""This node's view of its peers and of its own connectivity.

- `peer`: one `PeerView` per other node, built from its heartbeats. It determines whether the peer is heard two-way,
  heard one-way, lost or has left, and holds the peer's latest report.
- `connectivity`: one `ConnectivityCheck` per ping node or gateway, built from ping replies. It determines whether this
  node's own network works.
- `reports` answers questions about a group from all peers' reports.
- `quorum` counts votes, and `grace` measures how long a peer has been unreachable.
- `off` answers whether a peer is off, from a table of what each kind of proof permits.

The views and checks are updated from the events that pulse sends and are read by `hbcore.engine.policy`, which makes
the decisions. While nothing changes ("steady state"), pulse does not forward routine heartbeats and ping replies; the
`assume_*` methods then advance the timestamps.

Timestamps ending in `_ns` are nanoseconds on the engine's clock, and 0 means "never" or "not set".
"""
