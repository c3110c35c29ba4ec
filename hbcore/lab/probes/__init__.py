"""Probes that observe the lab from the client's side: UDP, HTTP, ARP and packet capture."""
