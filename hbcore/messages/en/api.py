"""Messages of the control API: its server, its clients and their transports."""

MESSAGES: dict[str, str] = {
    # Punctuation around other messages
    "reason-separator": "; ",
    "forecast-mismatch": "{node} runs another release or node list",
    "downtime-seconds": "{seconds} s",
    "downtime-milliseconds": "{ms} ms",
    "downtime-at-least": "at least {duration}",
    "downtime-unknown": "an unknown time",
    "downtime-last-time": "{duration} last time",
    "downtime-about": "about {duration}",
    "full-stop": "{text}.",
    "hint-and-output": "{hint} | {output}",
    "problem-at": "{location}: {text}",
    # The control socket
    "control-path-long": "The socket path {path} is {length} bytes long; the kernel's limit is {max}. Choose a "
    "shorter runtime directory (--runtime).",
    "control-path-taken": "{path} exists and is not a socket. Move or delete it.",
    "control-busy": "Another hbcored is already listening on {path}.",
    "control-no-socket": "Cannot create the control socket {path}: {error}.",
    "control-client-dropped": "A control client (pid {pid}, uid {uid}) stopped reading and was disconnected.",
    "control-internal": "Internal error while handling {method}. See the daemon's log.",
    "config-request-timeout": "The configuration request timed out after {seconds} s. Check `hbctl config history` "
    "before you try again.",
    # Jobs, which apply changes
    "job-continues": "Stopped waiting. The change continues; check it with `hbctl status` and `hbctl config history`.",
    "job-reconnecting": "Reconnecting to {target}. The change continues there.",
    "job-contact-lost": "Lost contact with {target} during the change. {reason} A change that has started continues "
    "there. Check `hbctl status` and `hbctl config history`, or repeat the command.",
    "job-killed": "The process that applied the change was killed, so the change may be incomplete. Check `hbctl "
    "status` and `hbctl config history`, then repeat the command.",
    "job-crashed": "Internal error while applying the change: {error}. It may be incomplete. Check `hbctl status` and "
    "`hbctl config history`.",
    "no-such-job": "The node has no record of the change; it may have rebooted. Check `hbctl status` and `hbctl config "
    "history`, then repeat the command.",
    "too-many-jobs": "The limit of {max} concurrent changes is reached. Wait for one to finish.",
    "too-many-tuis": "{node} has reached its limit of {max} open TUIs. Close one, or use hbctl.",
    "job-directory-unsafe": "{path} must be a directory that only you can access. Remove it, or add --sudo.",
    # Requests that the server refuses
    "unknown-request": "hbcore {version} on the node does not support the request {type}. Install the same version "
    "there as on the client.",
    "config-dir-not-accepted": "The daemon manages only its own configuration directory. Omit --config, or use it "
    "without --socket and without a forced SSH command.",
    "not-permitted": "Permission denied. Use sudo, or join the group {group}.",
    "journal-no-resource": "{group} has no resource {resource}.",
    "journal-unreadable": "Cannot read the journal on {node}: {reason}.",
    "journal-other-node": "With Pacemaker, this needs a connection to that node: use --host {node}.",
    "journal-missing": "The log of {resource} on {node} is not shown. {reason}",
    "journal-empty": "The journal of {resource} on {node} is empty.",
    "role-too-low": "Permission denied: this request ({method}) requires the role {required_role}, and your role is "
    "{role}. Members of haclient are operators; root is an admin (--sudo).",
    "too-many-clients": "The daemon has reached its limit of {max} clients. Close one and try again.",
    "too-many-commands": "The limit of {max} commands per minute is reached. Try again in a minute.",
    "too-many-requests": "The limit of {max} concurrent requests is reached. Wait for one to finish.",
    "line-too-long": "A message exceeded {max} bytes.",
    "bad-request": "Invalid request: {error}.",
    "command-needs-hbcored": "`hbctl {command}` requires hbcored. With Pacemaker, use `{alternative}`.",
    "command-needs-pacemaker": "`hbctl {command}` requires Pacemaker. With hbcored, use `{alternative}`.",
    "command-unsupported": "This cluster does not support the request `{command}`.",
    "no-such-method": "Unknown method {method}.",
    "bad-params": "Invalid parameters for {method}: {error}.",
    # Connecting to a node
    "bad-target": "{target} is not a valid target. Use a socket path or [USER@]HOST[:PORT].",
    "no-daemon": "hbcored is not running on this node (no response on {path}). Run `systemctl start hbcored`; if that "
    "fails, run `hbctl config check`.",
    "no-cluster": "hbcored is not running on this node, and no cluster is configured in {directory}. Create one with "
    "`hbctl cluster setup`, or connect to a node with --host.",
    "socket-not-permitted": "Permission denied for {path}. Use sudo, or join the group haclient (read-only: haviewer).",
    "socket-error": "Cannot connect to {path}: {error}.",
    "no-response": "{target} accepted the connection but did not respond within {seconds:g} s. hbcored may be "
    "suspended or hung.",
    "daemon-not-ready": "hbcored is running, but has not accepted a connection within {seconds:g} s. It may be "
    "starting or reloading. Try again, or see `journalctl -u hbcored`.",
    "no-remote-daemon": "hbcored is not running on {target}. Run `systemctl start hbcored` there.",
    "not-a-daemon": "The response from {target} does not come from hbcored.",
    "api-mismatch": "{target} runs hbcore {version} with control API {remote_api}, but this program requires API "
    "{local_api}. Use the same major version on both.",
    "lost": "The connection to {target} was lost.",
    "timeout": "{target} did not respond to {method} within {seconds} s.",
    "bad-response": "{target} sent an invalid message: {error}. If it runs a newer version of hbtui, upgrade this "
    "machine too.",
    # The tunnel between daemons
    "tunnel-not-a-server": "{node} has only a witness's credential, but this needs a server's. To turn a witness into"
    " a server, remove the node and add it again.",
    "tunnel-no-credential": "This node and {node} have no common tunnel key, which changes and other administration "
    "between nodes need. Run `hbctl cluster rotate-key` on a server to install one on all nodes.",
    "tunnel-no-heartbeat": "hbcored on {node} is unreachable: no heartbeats arrive from it over the network.",
    "tunnel-unreachable": (
        "hbcored on {node} is unreachable ({reason}). Run `hbctl system firewall` to see the required rules."
    ),
    "tunnel-full": "All {max} management connections to {node} are in use. Each TUI and command takes one, so close "
    "some on the node that you are connected to.",
    "tunnel-lost": "The management tunnel to {node} is down.",
    "tunnel-not-ready": "The management tunnel to {node} accepts no connections. Run `hbctl status` on both nodes.",
    "tunnel-no-socket": "No connection to {node}: no management tunnel listens on {path}. Give hbtui a target for each "
    "node.",
    "tunnel-listen-failed": "The management tunnel cannot listen on TCP port {port} on {device} ({error}), so other "
    "nodes cannot fetch this node's events.",
    "tunnel-process-exited": "The management tunnel process exited ({reason}); restarting it every few seconds.",
    # SSH
    "no-ssh": "Cannot connect to {host}: neither paramiko nor ssh is installed.",
    "ssh-required": "The built-in SSH client cannot apply {setting} for {host}. Install ssh, and unset HBCORE_SSH.",
    "host-key-too-short": "The RSA host key of {name} has fewer than {bits} bits (RequiredRSASize). Replace the key.",
    "ssh-logging-in": "Logging in to {host} with ssh. Ctrl+C cancels.",
    "ssh-failed": "SSH to {host} failed: {output}.",
    "ssh-host-key-unknown": "ssh does not trust the host key of {host} or of its jump host. Connect once with ssh, and "
    "verify the key.",
    "ssh-host-key-changed": "The host key of {host} or of its jump host has CHANGED: someone may be intercepting the "
    "connection. Connect with ssh to see which key.",
    "unknown-host": "Cannot resolve the host name {host}.",
    "unreachable": "Cannot connect to {host} port {port}: {error}.",
    "ssh-auth": "SSH authentication failed for {user}@{host} (keys tried: {tried}). Load the right key with ssh-add.",
    "host-key-unknown": "{name} is not in known_hosts; its {kind} key fingerprint is {fingerprint}. Verify it on the "
    "node (ssh-keygen -lf /etc/ssh/ssh_host_*_key.pub), then connect once with ssh.",
    "host-key-untrusted": "The host key of {name} is not in known_hosts. Press Ctrl+R to review it.",
    "host-key-refused": "The host key of {name} was not accepted.",
    "host-key-changed": "The host key of {name} has CHANGED to {fingerprint}: someone may be intercepting the "
    "connection. If the node was reinstalled, {fix}",
    "host-key-fix-remove": "run: {command}",
    "host-key-fix-restart": "restart hbtui.",
    "host-key-not-saved": "Cannot save the host key to {path}: {error}.",
    "too-many-jumps": "The route to {host} has more than {max} jump hosts.",
    "no-remote-hbctl": "Cannot run hbctl on {target} ({output}). Install it, or set HBCORE_REMOTE to its path.",
    "remote-not-permitted": "Permission denied on {target}. Add --sudo, or log in as root or as a member of haclient.",
    "sudo-failed": "Cannot run hbctl through sudo on {target} ({output}). Without a terminal or over SSH, sudo cannot "
    "ask for a password: allow hbctl with NOPASSWD in sudoers there, or log in as root.",
    "no-sudo": "sudo is not installed. Run the command as root, without --sudo.",
    "remote-stdio-failed": "hbctl stdio on {target} exited with code {status}: {output}.",
}

# States and similar API values that tables display. Like every label, each has the code "=" followed by its text.
STATES = """
online standby maintenance offline joining unclean fencing
self two-way one-way lost left never LOST ok no suspended none
up late down drained fallback
started starting stopped stopping failed blocked unknown running
auto manual off on
stop start move keep rule mode restart reload BLOCKED
pin ban override
info warning error critical
node link ping group resource alarm alarms event output servers protection
"""
MESSAGES |= {f"={word}": word for word in STATES.split()}
