"""Messages of the control API: its server, its clients and their transports."""

MESSAGES: dict[str, str] = {
    # Punctuation around other messages
    "reason-separator": "; ",
    "full-stop": "{text}.",
    "hint-and-output": "{hint} | {output}",
    "problem-at": "{place}: {text}",
    # The control socket
    "control-path-long": "The socket path {path} has {length} bytes; the kernel takes at most {most}. "
    "Choose a shorter runtime directory (--runtime).",
    "control-path-taken": "{path} exists and is not a socket. hbcored does not remove it: move it away.",
    "control-busy": "Another hbcored already answers on {path}.",
    "control-no-socket": "The control socket {path} cannot be made: {error}.",
    "control-dropped": "A control client (pid {pid}, uid {uid}) did not read for too long and was dropped.",
    "control-internal": "The daemon failed while answering {method}; its log has the details.",
    "files-late": "This node did not answer within {seconds} s about its files. Nothing was changed: try again.",
    # Requests that the server refuses
    "not-permitted": "Only root and members of the group {group} may talk to this daemon.",
    "role-too-low": "{method} needs the role {least}; you are {role}.",
    "too-many-clients": "The daemon already has {most} clients; close one.",
    "too-many-requests": "{most} requests of yours are already under way; wait for one to end.",
    "line-too-long": "A message was longer than {most} bytes.",
    "bad-request": "That line is not a request: {error}.",
    "no-such-method": "There is no method {method}.",
    "bad-params": "The parameters of {method} do not fit: {error}.",
    # Connecting to a node
    "bad-target": "{target} names no machine: write the path of a socket, or [USER@]HOST[:PORT].",
    "no-daemon": "hbcored does not run on this machine (nothing answers on {path}). Start it: systemctl start "
    "hbcored. If it does not start, `hbctl check` says why.",
    "socket-not-permitted": "You may not open {path}. Root may, members of haclient, and those of haviewer, who "
    "only look.",
    "socket-error": "{path} cannot be reached: {error}.",
    "no-answer": "{where} accepted the connection but has said nothing for {seconds:g} s: hbcored may be stopped or "
    "hang there.",
    "no-daemon-there": "hbcored does not run on {where}. Start it there: systemctl start hbcored.",
    "not-a-daemon": "{where} answers, but not as hbcored does.",
    "api-mismatch": "{where} runs hbcore {version} with control API {theirs}, which this program (API {ours}) does not "
    "speak: use the same major version on both.",
    "lost": "The connection to {where} was lost.",
    "timeout": "{where} did not answer {method} within {seconds} s.",
    "bad-answer": "{where} sent a message that this program does not understand: {error}.",
    # The tunnel between daemons
    "channel-crc": "The daemons of the nodes do not talk to each other, since authkeys has only crc, which protects "
    "nothing. Write a sha256 key there.",
    "channel-unheard": "No heartbeat of {node} arrives over a network, so its daemon cannot be asked.",
    "channel-unreachable": "The daemon of {node} cannot be reached ({why}). "
    "`hbctl firewall` prints the rules that it needs.",
    "channel-lost": "There is no connection to the daemon of {node} now.",
    "channel-no-port": "The other nodes cannot ask this one for its events: TCP port {port} on {device} cannot be "
    "opened ({error}).",
    "channel-ended": "The process that talks to the other nodes ended ({reason}); it is started again every few "
    "seconds.",
    # SSH
    "no-ssh": "{host} cannot be reached: neither paramiko nor the ssh program is installed.",
    "ssh-failed": "SSH to {host} failed: {said}.",
    "unknown-host": "There is no host {host}.",
    "unreachable": "{host} port {port} cannot be reached: {error}.",
    "ssh-auth": "{user}@{host} accepted none of these keys: {tried}. Load the right one with ssh-add.",
    "host-key-unknown": "{name} is not in known_hosts; its {kind} key is {fingerprint}. Compare it on the node "
    "(ssh-keygen -lf /etc/ssh/ssh_host_*_key.pub), then connect once with ssh.",
    "host-key-refused": "The host key of {name} was not accepted.",
    "host-key-changed": "The host key of {name} has CHANGED to {fingerprint}: somebody may be listening. "
    "If the node was reinstalled, run: ssh-keygen -R '{name}'",
    "host-key-not-saved": "The host key cannot be written to {path}: {error}.",
    "too-many-jumps": "More than {most} jump hosts lead to {host}.",
    "no-hbctl-there": "There is no hbctl to run on {where} ({said}); install it, or name it with HBCORE_REMOTE.",
    "not-permitted-there": "Your user on {where} may not talk to hbcored: it takes root or a member of haclient.",
    "bridge-failed": "hbctl stdio on {where} ended with code {status}: {said}.",
}

# States and similar API values that tables display. Like every label, each has the code "=" followed by its text.
STATES = """
online standby maintenance offline joining unclean fencing
self two-way one-way lost left never LOST ok no suspended none
up late down drained fallback
started starting stopped stopping failed blocked unknown running
auto manual off on
stop start move keep rule mode restart BLOCKED
pin ban
info warning error critical
node link ping group resource alarm alarms event output servers protection
"""
MESSAGES |= {f"={word}": word for word in STATES.split()}
