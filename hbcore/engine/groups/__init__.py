"""State of one resource group: ownership, start and stop sequence, address probes, votes and failback."""
