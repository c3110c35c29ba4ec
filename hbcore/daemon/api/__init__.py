"""The daemon's implementation of the API: status, commands, agent information and access to peers."""
