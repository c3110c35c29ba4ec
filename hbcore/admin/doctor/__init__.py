"""`hbctl doctor`: collect facts about a node and diagnose its problems.

`collect` inspects this host and returns its `NodeFacts`. The pure functions in `rules` turn the facts of one node, or
of a pair, into findings with suggested fixes. `examine` runs in the client, and applies both to several nodes.
"""
