"""The message types of the control API, which `hbctl --json` prints and the TUI displays.

The protocol is JSON-RPC 2.0 with one message per line. The server's first line is a `ServerHello`. A request looks like
this:

    {"jsonrpc": "2.0", "id": 1, "method": "status", "params": {}}

`hbcore.api.methods` lists the methods. After "subscribe", the server also sends two kinds of notification: "status"
with a `ClusterStatus`, on every change and at least once a second, and "event" with a `ClusterEvent`.

docs/reference/stability.md says which methods are stable. Unknown fields are ignored. A message with an unknown value
of an enumeration is rejected as a whole, so that a state of a newer version is never mistaken for a known one.

Texts are English. A field such as `text_ref` has the code and arguments of the text beside it; see `TextStruct`.

The class docstrings are exported to docs/reference/api.json, so they use JSON's null, true and false. "Unix time" is in
seconds, and "the responding node" is the node to which the client is connected.
"""
