"""Messages about resource agents and the host facilities they use: addresses, scripts, files, real-time scheduling."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "address-up": "{address}",
    "address-adopted": "{address} (already present)",
    "address-down": "{ip} was removed",
    "address-absent": "{ip} is not present",
    "address-present": "{address}",
    "address-late": "{ip} was not added: the start was delayed too long, so ownership of the group is being rechecked",
    "address-ungated": "{ip} was not added to {device}: its nftables guard rules could not be installed ({why})",
    "address-refused": "the kernel refused to change {ip} on {device}: {why}",
    "address-ipv6-off": "cannot add {ip}: IPv6 is disabled on {device}. Run `sysctl -w "
    "net.ipv6.conf.{device}.disable_ipv6=0`",
    "address-timeout": "the kernel request for {ip} timed out",
    "address-unknown": "the kernel request for {ip} failed: {why}",
    "address-no-device": "interface {device} does not exist (available: {have})",
    "address-no-device-near": "interface {device} does not exist; did you mean {near}? (available: {have})",
    "address-no-subnet": "no interface has an address in the subnet of {ip} (local subnets: {subnets}); specify the "
    "interface: {ip}/{bits}/eth0",
    "address-no-prefix": "{ip} has no netmask, and {device} has no address in its subnet (found: {subnets}); specify "
    "the netmask: {ip}/{bits}/{device}",
    "address-device-down": "interface {device} for {ip} is down",
    "address-on-port": "{device} is a port of {whole} and receives no traffic itself: use {whole} for {ip}",
    "resource-late": "{resource} was not started: the start was delayed too long, so ownership of the group is being "
    "rechecked",
    "script-done": "{path} {operation}: {said}",
    "director-serves": Plural(
        "{path}: active, {healthy} of {servers} real server healthy",
        "{path}: active, {healthy} of {servers} real servers healthy",
        by="servers",
    ),
    "director-rests": "{path}: standby",
    "director-silent": "{path}: the health check process did not respond within {seconds} s",
    "director-hangs": "the load balancer's health check process hung ({path}) and is being restarted. The kernel "
    "continues to forward connections",
    "director-copies": "connection synchronization is built into the load balancer",
    "director-file-missing": "ldirectord configuration {path} not found: create it or correct the name",
    "script-running": "{path}: running",
    "script-unproved": "{path}: running according to its exit code, but its output does not confirm it",
    "script-stopped": "{path}: stopped",
    "no-room": "no space left on {places}",
    "script-failed": "{said} ({path} {operation}: exit code {exit})",
    "script-failed-silent": "{path} {operation} failed with exit code {exit} and no output",
    "script-unclear": "{said} ({path} {operation}: exit code {exit}, state unknown)",
    "script-unclear-silent": "{path} {operation} returned exit code {exit} and no output, so the state is unknown",
    "script-ended": "{said} ({path} {operation} was terminated by a signal: exit code {exit}. A script that calls "
    "killall or pkill with its own name kills itself)",
    "script-ended-silent": "{path} {operation} was terminated by a signal (exit code {exit}) with no output. A script "
    "that calls killall or pkill with its own name kills itself",
    "script-timeout": "{path} {operation} was killed after {seconds} s, so the state is unknown. To raise the "
    "timeout: `hbctl group edit {group} --policy {resource}:{operation}=SECONDS`. Output: {said}",
    "script-timeout-silent": "{path} {operation} was killed after {seconds} s, so the state is unknown. To raise the "
    "timeout: `hbctl group edit {group} --policy {resource}:{operation}=SECONDS`. No output",
    "script-killed-silent": "{path} {operation} was killed, so the state is unknown. No output",
    "script-hung-silent": "{path} {operation} could not be killed: process {pids} hangs in the kernel, so the state "
    "is unknown",
    "script-killed": "{path} {operation} was killed, so the state is unknown. Output: {said}",
    "script-hung": "{path} {operation} could not be killed: process {pids} hangs in the kernel, so the state is "
    "unknown. Output: {said}",
    "resource-hangs": "{resource}: {operation} was not run because process {pids} from the previous {former} hangs in "
    "the kernel. The state is unknown",
    "script-not-run": "{path} could not be run: {why}",
    "unit-job": "{unit}: {operation} {result}",
    "unit-failed": "{said} ({unit}: {operation} {result}; see `journalctl -u {unit}`)",
    "unit-state": "{unit} is {state}",
    "unit-hangs": "{unit}: process {pids} hangs in the kernel, so the state is unknown",
    "unit-timeout": "{unit}: {operation} timed out after {seconds} s, so the state is unknown. To raise the timeout: "
    "`hbctl group edit {group} --policy {resource}:{operation}=SECONDS`",
    "unit-refused": "{unit}: systemd refused the {operation} request: {why}",
    "systemd-unreachable": "{unit}: cannot connect to systemd: {why}",
    "resource-without-script": "no executable script for {kind} (found: {path})",
    "agent-word": "{word} is not a valid agent name: use ocf:PROVIDER:TYPE, systemd:UNIT, lsb:SCRIPT or a script name",
    "agent-not-here": "{word} is not installed on this node; `hbctl agents` lists the available agents",
    "agent-not-here-near": "{word} is not installed on this node; did you mean {near}?",
    "agent-unusable": "{path} exists but is not executable",
    "agent-silent": "{path} meta-data returned no valid metadata (exit code {exit}, {why}). Output: {said}",
    "respawn-started": "{program} started as {user} (PID {pid})",
    "respawn-ended": "{program} exited ({how}) after {seconds} s and is being restarted. Output: {said}",
    "respawn-never": "{program} exited with code 100 and will not be restarted. Output: {said}",
    "respawn-given-up": "{program} exited ({how}) within {seconds} s of starting more than {most} times in a row, and "
    "stays down until hbcored restarts. Output: {said}",
    "respawn-no-user-yet": "user {user} does not exist yet: {program} will start as soon as it does",
    "respawn-not-run": "{program} could not be run as {user}: {error}",
    "state-newer-format": "{path} was written by a newer version of hbcored (format {found}, supported: {known}) and "
    "will not be read or modified",
    "state-damaged": "{path} is corrupt ({trouble}) and was saved as {kept}. Group ownership, the settings last "
    "agreed with the peer, overrides stored only on this node (standby, moved and stopped groups) and failback counts "
    "were lost: check `hbctl status` and reapply missing overrides",
    "incarnation-damaged": "{path} is corrupt ({trouble}) and was saved as {kept}. The incarnation number (start "
    "counter) is derived from the clock instead",
    "state-unreadable": "{path} cannot be read: {why}",
    "realtime-refused": "real-time scheduling was denied, so heartbeats may be late under load",
    "memlock-limit": "memory is not locked because RLIMIT_MEMLOCK is too low. Heartbeats may be late under memory "
    "pressure",
    "memlock-refused": "memory locking was denied, so heartbeats may be late under memory pressure",
    "oom-refused": "protection from the OOM killer was denied, so hbcored may be killed when memory runs out",
}
