"""Load balancer configuration.

`load` reads a file and detects its format. `ldirectord` parses ldirectord.cf, and `ipvsadm` parses the output of
ipvsadm-save. Both produce a `DirectorConfig`, which is defined in `model` and used by the load balancer process,
`hbcore.lvs`.
"""
