"""The load balancer process: checks the real servers and keeps the kernel's IPVS table up to date.

It replaces ldirectord and reads the same configuration file. hbcored runs one process per file on each node, also on
those that are not balancing, so that a node knows which servers are healthy when it takes over
(docs/design/resources.md#checks).

`__main__` starts the main loop, `director.LoadBalancer`, which connects these steps:

1. `config_watcher` loads the file whenever it changes, and `resolver` resolves its host names.
2. `hbcore.checks` runs the health checks periodically and tracks which real servers are up.
3. `desired_table` computes the IPVS entries from the configuration and the servers' health.
4. `ipvs_sync` applies the difference to the kernel.
5. `fallback_command` runs a configured command when a service loses its last healthy server or regains one.

Through `control_socket`, hbcored starts and stops balancing, follows the log, and fetches the `status`.
"""
