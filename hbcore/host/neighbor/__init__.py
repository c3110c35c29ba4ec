"""ARP and IPv6 neighbor discovery: probing and announcing addresses."""
