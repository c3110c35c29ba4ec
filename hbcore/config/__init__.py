"""Read, validate and edit the configuration files.

`load.load_config` is the entry point. It reads a configuration directory and passes the text of each file to its parser
in `parsers`; the parsers are built on `syntax`. `cluster` combines their results into a `ClusterConfig` and runs the
checks that span lines or files, using `members` (nodes), `timing` (timers), `exclusivity` and `mounts`. `lvs` parses
load balancer files, and `edit` changes configuration text while preserving its layout.

Invalid input does not raise an exception. It is collected as `Problem` records, each with a file, a line and a message
code. Only `load` reads the configuration files, and the only other I/O is the lookup of port names in /etc/services.
Checks that need the host are in `hbcore.admin.check`.
"""
