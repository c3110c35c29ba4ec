"""Messages about resource agents and the host facilities they use: addresses, scripts, files, real-time scheduling."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "address-up": "{address}",
    "address-adopted": "{address}, which was on this node already",
    "address-down": "{ip} was removed",
    "address-absent": "{ip} is not on this node",
    "address-present": "{address}",
    "address-late": "{ip} was not added: the start was delayed for too long, so this node first checks again whether "
    "the other node runs the group",
    "address-ungated": "{ip} was not added to {device}: the nftables rules that must protect it could not be set "
    "({why})",
    "address-refused": "the kernel refused to change {ip} on {device}: {why}",
    "address-ipv6-off": "IPv6 is switched off on {device}, so it takes no {ip}:"
    " sysctl -w net.ipv6.conf.{device}.disable_ipv6=0",
    "address-timeout": "the kernel did not answer in time about {ip}",
    "address-unknown": "the kernel could not be asked about {ip}: {why}",
    "address-no-device": "there is no network device {device} here (there are: {have})",
    "address-no-device-near": "there is no network device {device} here; did you mean {near}? (there are: {have})",
    "address-no-subnet": "no network device here has an address in the subnet of {ip} (subnets here: {subnets}); "
    "name the device: {ip}/{bits}/eth0",
    "address-no-prefix": "{ip} is written without its netmask, and {device} has no address in its subnet (subnets "
    "there: {subnets}); write it: {ip}/{bits}/{device}",
    "address-device-down": "the network device {device} for {ip} is down",
    "address-on-port": "{device} is a port of {whole}, so nothing arrives on it: write {whole} for {ip}",
    "resource-late": "{resource} was not started: the start was delayed for too long, so this node first checks "
    "again whether the other node runs the group",
    "script-done": "{path} {operation}: {said}",
    "director-serves": Plural(
        "{path}: balances, {healthy} of {servers} server is healthy",
        "{path}: balances, {healthy} of {servers} servers are healthy",
        by="servers",
    ),
    "director-rests": "{path}: does not balance here",
    "director-silent": "{path}: the process that checks its servers did not answer within {seconds} s",
    "director-hangs": "the process that checks the load balancer's servers stood still ({path}), so another one takes "
    "its place. What the kernel balances goes on",
    "director-copies": "the load balancer copies connections by itself",
    "director-file-missing": "there is no {path}, which ldirectord works by: write it, or correct the name",
    "script-running": "{path}: running",
    "script-unproved": "{path}: its exit code says that it runs, but it prints nothing that confirms it",
    "script-stopped": "{path}: stopped",
    "no-room": "no room is left on {places}",
    "script-failed": "{said} ({path} {operation}: exit code {exit})",
    "script-failed-silent": "{path} {operation} failed with exit code {exit} and printed nothing",
    "script-unclear": "{said} ({path} {operation}: exit code {exit}, which does not say whether it runs)",
    "script-unclear-silent": "{path} {operation} printed nothing, and its exit code {exit} does not say whether it "
    "runs",
    "script-ended": "{said} ({path} {operation} was ended by a signal: exit code {exit}. If it calls killall or pkill "
    "with its own name, it ends itself)",
    "script-ended-silent": "{path} {operation} was ended by a signal (exit code {exit}) and printed nothing. If it "
    "calls killall or pkill with its own name, it ends itself",
    "script-timeout": "{path} {operation} was killed after {seconds} s, so it is not known what it left. If it needs "
    "longer: `hbctl group edit {group} --care {resource}:{operation}=SECONDS`. It said: {said}",
    "script-timeout-silent": "{path} {operation} was killed after {seconds} s, so it is not known what it left. If it "
    "needs longer: `hbctl group edit {group} --care {resource}:{operation}=SECONDS`. It printed nothing",
    "script-killed-silent": "{path} {operation} was killed, so it is not known what it left. It printed nothing",
    "script-hung-silent": "{path} {operation} could not be ended: its process {pids} hangs in the kernel, so it is not "
    "known what it will have done",
    "script-killed": "{path} {operation} was killed, so it is not known what it left. It said: {said}",
    "script-hung": "{path} {operation} could not be ended: its process {pids} hangs in the kernel, so it is not "
    "known what it will have done. It said: {said}",
    "resource-hangs": "{resource}: {operation} was not begun, since process {pids} of its last {former} hangs in the "
    "kernel. It is not known whether it runs",
    "script-not-run": "{path} could not be run: {why}",
    "unit-job": "{unit}: {operation} {result}",
    "unit-failed": "{said} ({unit}: {operation} {result}; `journalctl -u {unit}` has more)",
    "unit-state": "{unit} is {state}",
    "unit-hangs": "{unit}: its process {pids} hangs in the kernel, so it is not known whether it runs",
    "unit-timeout": "{unit}: systemd did not {operation} it within {seconds} s, so its state is not known. If it needs "
    "longer: `hbctl group edit {group} --care {resource}:{operation}=SECONDS`",
    "unit-refused": "{unit}: systemd refused to {operation} it: {why}",
    "systemd-unreachable": "{unit}: systemd cannot be asked: {why}",
    "resource-without-script": "no script for {kind} can be run here (found: {path})",
    "agent-word": "{word} is not the name of an agent: write ocf:PROVIDER:TYPE, systemd:UNIT, lsb:SCRIPT, or a "
    "script's name",
    "agent-not-here": "there is no {word} on this node; `hbctl agents` lists what there is",
    "agent-not-here-near": "there is no {word} on this node; did you mean {near}?",
    "agent-unusable": "{path} is there, but it cannot be run as a program",
    "agent-silent": "{path} meta-data did not describe the agent (exit code {exit}, {why}). It said: {said}",
    "respawn-started": "{program} runs as {user} (process {pid})",
    "respawn-ended": "{program} ended ({how}) after {seconds} s and is started again. It said: {said}",
    "respawn-never": "{program} ended with exit code 100, so it is not started again. It said: {said}",
    "respawn-given-up": "{program} ended ({how}) more than {most} times in a row within {seconds} s of its start, so "
    "it is not started again before hbcored itself is. It said: {said}",
    "respawn-no-user-yet": "there is no user {user} here yet: {program} is started as soon as there is one",
    "respawn-not-run": "{program} could not be run as {user}: {error}",
    "state-newer-format": "{path} was written by a newer version of hbcored (format {found}, known here: {known}), "
    "so it is not read and not changed",
    "state-damaged": "{path} is damaged ({trouble}) and is kept as {kept}. This node has forgotten which groups it "
    "may run, the settings last agreed with the other node, orders that only it knew (standby, moved and stopped "
    "groups), and the counts of failbacks: look at `hbctl status`, and give missing orders again",
    "incarnation-damaged": "{path} is damaged ({trouble}) and is kept as {kept}. The number of this node's starts is "
    "taken from the clock instead",
    "state-unreadable": "{path} cannot be read: {why}",
    "realtime-refused": "the system refused real-time scheduling, so heartbeats may be late under load",
    "memlock-limit": "memory is not locked, since the limit for locked memory (RLIMIT_MEMLOCK) is too low. "
    "Heartbeats may be late when memory is short",
    "memlock-refused": "the system refused to lock memory, so heartbeats may be late when memory is short",
    "oom-refused": "the system refused protection from the out-of-memory killer, so it may end hbcored when memory "
    "is short",
}
