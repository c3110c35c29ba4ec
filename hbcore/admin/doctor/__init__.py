"""`hbctl doctor`: collect facts about a node and diagnose its problems.

`collect` inspects this host and returns its `NodeFacts`. The pure functions in `rules` turn the facts of one node, or
of a pair, into findings with suggested fixes. `owners` does both for the accounts that own files on shared disks.
`examine` runs in the client, and applies all of them to several nodes. `standbys` adds when each node last ran its
groups.

A rule that cannot decide is never silent: it yields a note that begins with "not checked".
"""
