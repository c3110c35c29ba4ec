"""Wire format of heartbeats: the authenticated envelope, and the payloads for UDP and serial links."""
