"""The load balancer's process: it asks real servers how they are, and keeps the kernel's table to match."""
