"""TLS connections between the daemons of a cluster, one for each pair of nodes."""
