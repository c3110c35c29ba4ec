"""Administrative logic shared by hbctl and the daemon's helper processes.

hbctl and the TUI send the typed requests of `hbcore.api.requests`. A `channel` carries a request to this host, over SSH
or to a daemon, and `dispatch` passes it to its function in `handlers`. Nothing here parses arguments, prompts or
prints. The other subpackages do the work:

- `check` validates a configuration against this host.
- `change` validates a configuration change and applies it to all nodes.
- `groups` edits groups and their resources.
- `install` installs the systemd units and other files on a host.
- `provision` turns hosts into the nodes of a new or a running cluster.
- `doctor` diagnoses a node, or a pair of nodes.
- `keepalived` translates keepalived.conf into a configuration.
- `export` translates a configuration for Pacemaker.
- `migration` hands a running cluster to Pacemaker.
- `report` collects the recorded events of all nodes.
- `metrics` exports the status to Prometheus.

The top-level modules are shared helpers. `local_daemon` talks to the local hbcored, and `channel` carries requests to
any host, `load_config` loads a configuration or fails with its first error, and `name_matching` resolves
abbreviated names. `inventory` and `offline_agents` list the services, disks and agents of this node.
`first_config` generates and `new_config` creates the files of a new configuration.

`service` and `shutdown` start, reload and stop the local hbcored. `whole_cluster` and `key_rotation` run in the client,
with the channels from `cluster_nodes`; `group_suspension` stops and restores the groups for the former.
"""
