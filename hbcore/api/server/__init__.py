"""The JSON-RPC server on the control socket.

`server.ApiServer` creates the socket with `listener` and accepts clients. `auth` derives each client's role from its
kernel credentials. A `connection.ClientConnection` then reads the client's requests, checks them against that role,
calls the backend and queues the responses. The server shares the daemon's event loop, so `fair_queue` limits the time
that clients can take from the engine. `change_signal` wakes the clients that wait for a change.
"""
