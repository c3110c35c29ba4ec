"""The daemon's implementation of the API: status, commands, agent information and access to peers.

`hbcore.api.server` handles connections and roles, and passes each request to `backend`. The backend has the engine plan
and execute commands, and relies on these modules for the rest:

- `status` builds the cluster status from the engine's state and the `status_inputs`. `reasons` explains each group.
- `alarms` raises the alarms, and `alarm_summary` condenses them for heartbeats.
- `replicas` builds the part of both that concerns DRBD.
- `peer_clients` fetches events, script output, history and load balancer status from other nodes through the tunnel.
- `config_worker` reads and changes the configuration in helper processes.
- `agent_info` converts resource agent metadata.
"""
