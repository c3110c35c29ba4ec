"""The load balancer process: checks the real servers and keeps the kernel's IPVS table up to date."""
