"""The checker process: runs the health checks of groups and resources, as defined in hbcore.yaml.

The daemon starts one on each node that has checks (`hbcore.daemon.monitors.checks`), and tells it which checks to run
with the messages of `protocol`. `service` schedules them with `hbcore.checks` and reports their results. `local` has
the kinds of check that the load balancer lacks: commands, systemd units and network interfaces.
"""
