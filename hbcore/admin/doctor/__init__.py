"""`hbctl doctor`: collect facts about a node and diagnose its problems.

`collect` inspects this host and returns a `facts.NodeFacts`, which can also be fetched from another node over SSH. The
pure functions in `rules` turn the facts of one node, or of a pair, into findings with suggested fixes.
"""
