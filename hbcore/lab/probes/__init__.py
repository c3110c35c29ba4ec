"""Probes that observe the lab from the client's side: UDP, HTTP, ARP and packet capture.

`udp`, `http` and `arp` each run as a separate process that probes the service address and prints its results as JSON
lines. `client` starts them and builds reports from their output, using `outages` to find gaps between replies and
`address_owners` to detect two owners of the address.

`capture` runs `pcap` on the switch and passes the captured frames to `address_owners` as well.
"""
