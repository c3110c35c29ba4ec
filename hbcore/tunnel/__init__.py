"""How the daemons of a cluster talk to each other: one connection between two nodes, encrypted."""
