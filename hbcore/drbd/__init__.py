"""Read the state and the configuration of DRBD on this host, and change its roles, with the tools of drbd-utils."""
