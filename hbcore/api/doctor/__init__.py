"""Diagnose a cluster from the facts of its nodes, for `hbctl doctor`, the TUI and the checks before a setup.

`examine` asks the nodes for their facts, which `hbcore.admin.doctor` collects there. The pure functions in `rules` turn
the facts of one node, or of a pair, into findings with suggested fixes. `owners` compares the accounts that own files
on shared disks, `service_files` compares the configuration files of known services, and `standbys` adds when each node
last ran its groups.

A rule that cannot decide is never silent: it yields a note that begins with "not checked".
"""
