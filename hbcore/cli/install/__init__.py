"""hbctl commands that set up a host: service units, monitoring files, firewall rules, real servers."""
