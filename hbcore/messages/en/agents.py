"""Messages about resource agents and the host facilities they use: addresses, scripts, files, real-time scheduling."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "address-up": "{address}",
    "address-adopted": "{address} (already present)",
    "address-down": "{ip} was removed",
    "address-absent": "{ip} is not present",
    "address-present": "{address}",
    "address-start-expired": "{ip} was not added: the start was delayed so long that another node may have taken "
    "over. Rechecking ownership of the group",
    "address-guard-failed": "{ip} was not added to {device}: its nftables guard rules could not be installed "
    "({reason})",
    "address-refused": "the kernel refused to change {ip} on {device}: {reason}",
    "address-ipv6-off": "cannot add {ip}: IPv6 is disabled on {device}. Run `sysctl -w "
    "net.ipv6.conf.{device}.disable_ipv6=0`",
    "address-timeout": "the kernel request for {ip} timed out",
    "address-unknown": "the kernel request for {ip} failed: {reason}",
    "source-address-used": "{ip} is the source address for {destination}",
    "source-address-unused": "{ip} is not set as the source address for {destination}",
    "source-address-outdated": "the routes to {destination} have changed since {ip} was made their source address",
    "source-address-no-route": "this node does not route {destination} through the interface of {ip} alone: check "
    "`ip route` and `ip rule`, or set the parameter `destination`",
    "address-no-device": "interface {device} does not exist",
    "address-no-subnet": "no interface has an address in the subnet of {ip} (local subnets: {subnets}); specify the "
    "interface: {example}/eth0",
    "address-no-prefix": "{ip} has no netmask, and {device} has no address in its subnet (found: {subnets}); specify "
    "the netmask: {example}/{device}",
    "address-device-down": "interface {device} for {ip} is down",
    "address-on-port": "{device} is a member of the bridge or bond {master} and receives no traffic itself: use "
    "{master} for {ip}",
    "resource-start-expired": "{resource} was not started: the start was delayed so long that another node may have "
    "taken over. Rechecking ownership of the group",
    "script-done": "{path} {operation}: {output}",
    "director-active": Plural(
        "{path}: active, {healthy} of {servers} real server healthy",
        "{path}: active, {healthy} of {servers} real servers healthy",
        by="servers",
    ),
    "director-standby": "{path}: standby",
    "director-timeout": "{path}: the health check process did not respond within {seconds} s",
    "director-hangs": "the load balancer's health check process hung ({path}) and is being restarted. The kernel "
    "continues to forward connections",
    "director-sync-built-in": "connection synchronization is built into the load balancer",
    "director-file-missing": "ldirectord configuration {path} not found: create it or correct the name",
    "script-running": "{path}: running",
    "script-unconfirmed": "{path}: running according to its exit code, but its output does not confirm it",
    "script-stopped": "{path}: stopped",
    "script-not-running": "{path} status did not report the service as running (exit code {exit})",
    "script-no-status": "{path} printed its usage instead of a status",
    "no-disk-space": "no space left on {paths}",
    "script-failed": "{output} ({path} {operation}: exit code {exit})",
    "script-failed-silent": "{path} {operation} failed with exit code {exit} and no output (see also the logfile in "
    "ha.cf)",
    "script-unclear": "{output} ({path} {operation}: exit code {exit}, state unknown)",
    "script-unclear-silent": "{path} {operation} returned exit code {exit} and no output, so the state is unknown",
    "script-signaled": "{output} ({path} {operation} was terminated by a signal: exit code {exit}. A script that calls "
    "killall or pkill with its own name kills itself)",
    "script-signaled-silent": "{path} {operation} was terminated by a signal (exit code {exit}) with no output. A "
    "script that calls killall or pkill with its own name kills itself",
    "script-timeout": "{path} {operation} was killed after {seconds} s, so the state is unknown. To raise the "
    "timeout: `hbctl resource edit {resource} --group {group} --{action}-timeout DURATION`. Output: {output}",
    "script-timeout-silent": "{path} {operation} was killed after {seconds} s, so the state is unknown. To raise the "
    "timeout: `hbctl resource edit {resource} --group {group} --{action}-timeout DURATION`. No output",
    "script-killed-silent": "{path} {operation} was killed, so the state is unknown. No output",
    "script-hung-silent": "{path} {operation} could not be killed: process {pids} hangs in the kernel, so the state "
    "is unknown",
    "start-interrupted": "the start of {resource} was interrupted by a stop or by its timeout",
    "script-killed": "{path} {operation} was killed, so the state is unknown. Output: {output}",
    "script-hung": "{path} {operation} could not be killed: process {pids} hangs in the kernel, so the state is "
    "unknown. Output: {output}",
    "resource-hangs": "{resource}: {operation} was not run because process {pids} from the previous "
    "{previous_operation} operation hangs in the kernel. The state is unknown",
    "hook-exited": "{path}: exit code {exit}. Output: {output}",
    "hook-timeout": "{path} was killed after {seconds} s; raise its `timeout` in hbcore.yaml. Output: {output}",
    "hook-killed": "{path} was killed, because the group left the node. Output: {output}",
    "hook-unknown-user": "{path} could not be run: user {user} was not found",
    "script-not-run": "{path} could not be run: {reason}",
    "unit-job": "{unit}: {operation} {result}",
    "unit-failed": "{output} ({unit}: {operation} {result}; see `journalctl -u {unit}`)",
    "check-command-output": "{command} exited with status {status}: {output}",
    "check-command-hangs": "An earlier run of {command} (PID {pid}) cannot be killed.",
    "check-no-user": "User {user} does not exist.",
    "check-link-up": "{device} is up.",
    "check-link-down": "{device} is down.",
    "check-link-no-carrier": "{device} has no carrier.",
    "check-link-missing": "{device} does not exist.",
    "check-no-result": "No result yet.",
    "check-outdated": "No recent result. Last message: {output}",
    "check-no-checker": "The checker process is not running.",
    "checker-exited": "The checker process exited ({reason}); restarting it. Until then, the results of the health "
    "checks are unknown.",
    "checker-hangs": "it stopped responding",
    "unit-state": "{unit} is {state}",
    "unit-hangs": "{unit}: process {pids} hangs in the kernel, so the state is unknown",
    "unit-ignored-stop": "{unit} still has processes after its stop, and {path} reports that it is running. "
    "Repair that script, or set KillMode=mixed for the unit",
    "unit-survivors-ended": "{unit} left processes behind after its stop, so they were terminated",
    "unit-survives": "{unit} has failed, but its process {pids} is still running",
    "unit-timeout": "{unit}: {operation} timed out after {seconds} s, so the state is unknown. To raise the timeout: "
    "`hbctl resource edit {resource} --group {group} --{action}-timeout DURATION`",
    "unit-refused": "{unit}: systemd refused the {operation} request: {reason}",
    "systemd-unreachable": "{unit}: cannot connect to systemd: {reason}",
    "resource-without-script": "no executable script for {kind} (found: {path})",
    "agent-invalid-name": "{value} is not a valid agent name: use ocf:PROVIDER:TYPE, systemd:UNIT, lsb:SCRIPT or a "
    "script name",
    "agent-not-installed": "{value} is not installed on this node; `hbctl agent list` lists the available agents",
    "agent-not-installed-near": "{value} is not installed on this node; did you mean {closest}?",
    "agent-unusable": "{path} exists but is not executable",
    "agent-invalid-metadata": "{path} meta-data returned no valid metadata (exit code {exit}, {reason}). Output: "
    "{output}",
    "respawn-started": "{program} started as {user} (PID {pid})",
    "respawn-exited": "{program} exited ({exit_status}) after {seconds} s and is being restarted. Output: {output}",
    "respawn-disabled": "{program} exited with code 100 and will not be restarted. Output: {output}",
    "respawn-given-up": "{program} exited ({exit_status}) within {seconds} s of starting more than {max} times in a "
    "row, and stays down until hbcored restarts. Output: {output}",
    "respawn-no-user-yet": "user {user} does not exist yet: {program} will start as soon as it does",
    "respawn-not-run": "{program} could not be run as {user}: {error}",
    "state-newer-format": "{path} was written by a newer version of hbcored (format {found}, supported: {known}) and "
    "will not be read or modified. Install that version again",
    "state-undecodable": "{path} is intact, but this version of hbcored cannot decode it ({reason}). It will not be "
    "modified. Install the version that wrote it again",
    "state-damaged": "{path} is corrupt ({reason}) and was saved as {backup_path}. "
    "Group ownership, the settings last agreed with the peer, overrides that no other node has (standby, maintenance, "
    "moved and stopped groups) and failback counts were lost",
    "incarnation-damaged": "{path} is corrupt ({reason}) and was saved as {backup_path}. The incarnation number (start "
    "counter) is derived from the clock instead",
    "alarm-state-lost": "{node} has lost its stored state, and no peer has supplied it. It starts no exclusive group",
    "split-brain-damaged": "{path} is unusable ({reason}) and was saved as {backup_path}. It may have recorded that an "
    "exclusive group ran on two nodes",
    "last-served-damaged": "{path} is unusable ({reason}) and was saved as {backup_path}. The groups count as untested "
    "on that node",
    "key-holders-damaged": "{path} is unusable ({reason}) and was saved as {backup_path}. It may have recorded that a "
    "removed node still has the cluster's keys",
    "state-unreadable": "{path} cannot be read: {reason}",
    "realtime-refused": "real-time scheduling was denied, so heartbeats may be late under load",
    "memlock-limit": "memory is not locked because RLIMIT_MEMLOCK is too low. Heartbeats may be late under memory "
    "pressure",
    "memlock-refused": "memory locking was denied, so heartbeats may be late under memory pressure",
    "oom-refused": "protection from the OOM killer was denied, so hbcored may be killed when memory runs out",
}
