"""Persistent data and disk queries.

`atomic_file` replaces files atomically and detects damaged ones. Two modules build on it: `node_state` stores the
engine's state and the node's incarnation, and `config_versions` keeps the history of the configuration files.
`earlier_formats` converts what earlier releases have stored in both. `record_file` reads the daemon's smaller files.

`free_space` finds full file systems, and `scsi_reservations` reads the keys that are registered with a shared disk.
Both are read-only. `block_devices` claims a disk through `claim_helper`, and finds what else holds it.
"""
