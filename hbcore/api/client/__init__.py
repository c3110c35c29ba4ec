"""The API client, for a local socket or over SSH. The TUI imports it only through `public`.

`target` parses where to connect. `connection.connect` opens a transport to that target and yields an `ApiClient`, which
has a method for each API call. The transport is a Unix socket (`transport`), or `hbctl stdio` run over SSH (`ssh`): by
`ssh_paramiko`, with `ssh_config` and `known_hosts`, or by `ssh_program` if `ssh_handover` finds that the former cannot
log in. `ssh_login` lets ssh ask for a password. On a Pacemaker host, `pacemaker_launcher` starts a backend process in
place of the missing daemon. Responses are sanitized, and `translate` renders their messages in the user's language.

`session` adds automatic reconnection for long-running clients, and `peer_sessions` polls the other nodes to detect a
split brain. `history` merges what the nodes have recorded. `relay` opens the control socket on behalf of a remote
client.
"""
