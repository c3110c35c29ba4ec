"""Wire formats: convert heartbeats and TCP connection lists to bytes and back, without any I/O.

On UDP links, `envelope` signs and verifies each datagram. Its payload is a heartbeat (`udp_payload`) or one page of a
connection list (`tcp_flows`). Serial links carry a more compact signed heartbeat (`serial_payload`), framed by `cobs`.
`fields` has the encodings that the payloads share.

A payload is parsed only after its signature has been verified. Invalid input yields an `envelope.RejectReason`.
"""
