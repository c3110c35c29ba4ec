"""A deterministic simulator that runs the real engine with simulated networks, hosts, scripts and faults."""
