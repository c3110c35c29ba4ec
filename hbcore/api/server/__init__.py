"""JSON-RPC server on the control socket: listener, client connections, authorization and fair scheduling."""
