"""Messages of `hbctl doctor`. Codes that start with "dr-" describe a problem, and "fix-" its solution."""

MESSAGES: dict[str, str] = {
    "help-doctor": "look for what keeps this node, or both together, from working; each finding comes with the line "
    "that corrects it",
    "help-doctor-peer": "look at the other nodes too, over SSH (default: all that ha.cf names)",
    "help-facts": "the other end of doctor --peer: what is true on this machine, as JSON",
    "doctor-good": "{node}: nothing is wrong with its files, name, devices, services, ports and firewall, and hbcored "
    "reports nothing.",
    "doctor-good-off": "{node}: nothing is wrong with its files, name, devices, services, ports and firewall.",
    "doctor-alone": "{others}: not looked at. `hbctl doctor --peer` compares the nodes over SSH.",
    "doctor-all-good": "{nodes}: nothing is wrong with their files, keys, names, clocks, users, devices, "
    "services, ports and firewalls, nor with what hbcored reports.",
    "doctor-line": "{node}: {severity}: {text}",
    "doctor-fix": "  fix: {text}",
    "doctor-unlike": "{where}: hbctl there gives no usable answer; is its version older than this one?",
    "doctor-no-peer": "ha.cf names no other node to look at; name it: hbctl doctor --peer [USER@]HOST.",
    # Problems
    "dr-name": "hbcored is told to be {node} (HBCORE_NODE), but `uname -n` prints {uname}",
    "dr-loopback": "the name {node} has the address {ip} here, so a service that binds to the name cannot be reached "
    "from other machines",
    "dr-unresolved": "the name {node} has no address here",
    "dr-enabled": "the system starts {unit} of group {group} at boot, so it would run here even while the other node "
    "has the group",
    "dr-enabled-runs": "the system started {unit} of group {group} at boot, and it runs here beside the cluster",
    "dr-runs": "{unit} of group {group} runs here, though the group is not on this node",
    "dr-runs-before": "{unit} of group {group} runs here, and hbcored did not start it",
    "dr-manager-runs": "another cluster manager, {name}, runs here: both would fight over the same addresses",
    "dr-manager-enabled": "another cluster manager, {name}, does not run now, but is started at boot",
    "dr-port-taken": "UDP port {port} of the heartbeats is used by {program}",
    "dr-audited": "auditd logs each renewal of hbcored's nftables rules. This fills the audit log, so records older "
    "than some hours are lost",
    "dr-channel-shut": "the firewall drops connections by {device} to TCP port {port} (chain {chain}), so the other "
    "node cannot ask this one for its events and the output of its scripts",
    "dr-port-shut": "the firewall drops the heartbeats that come by {device} to port {port} (chain {chain})",
    "dr-folder": "the mount point {path} of group {group} is not there",
    "dr-peer-is-self": "the address of the other node leads to this machine: {node} has the same network cards",
    "dr-namesake": "two machines have the node name {node}: the one with the hardware address {here} and the one "
    "with {there}",
    "dr-off": "hbcored does not run here, so nothing monitors the services on this node, and it cannot take over any",
    "dr-not-at-boot": "the system does not start hbcored at boot, so this node stays out after a restart",
    "dr-down": "group {group} does not run anywhere: {why}",
    "dr-files": "{name} here differs from the one on {node}: after a takeover a service may run with other settings, "
    "or not start",
    "dr-keys": "authkeys here differs from the one on {node}: with different keys the nodes do not hear each other",
    "dr-owner": "files in {path} (group {group}) belong to user id {uid}, which no user here has",
    "dr-unseen-daemon": "hbcored could not be asked",
    "dr-stranger": "that machine is called {node}, but ha.cf names {nodes}",
    "dr-ahead": "ahead of",
    "dr-behind": "behind",
    "dr-clock": "the clock of {node} is {seconds} s {word} that of {other}, so their logs cannot be compared",
    "dr-user": "{user} has uid {uid} and gid {gid} on {node}, but uid {other_uid} and gid {other_gid} on {other}: on "
    "a shared disk each would find its files owned by somebody else",
    "dr-ping-member": "the ping node {ping} is an address of {node}: it must be a third machine",
    "dr-link": "hbcored runs on both nodes, but heartbeats of {other} do not arrive by {link} ({state})",
    "dr-peer-unseen": "the other node could not be looked at ({why}), so its names, clock, users, services, scripts "
    "and ports were not compared",
    "dr-unseen-firewall": "the rules of the firewall could not be read, so it is not known whether it lets heartbeats "
    "in",
    # Fixes
    "fix-place": "edit {place}, then: hbctl check {config}",
    "fix-device": "nothing, if the device appears by itself later (`ip link` lists what is there); otherwise edit "
    "{place}",
    "fix-init": "copy it from the other node; or for a first configuration: hbctl init {config} --peer NAME",
    "fix-root": "look again as root",
    "fix-as-there": "{other} has it: install the same package here, or copy {kind} from there",
    "fix-name": "hostnamectl set-hostname NAME, with a name from the `node` lines of ha.cf; or write this machine's "
    "name there",
    "fix-uname": "hostnamectl set-hostname {node}; or unset HBCORE_NODE",
    "fix-key": "hbctl key renew",
    "fix-mode": "chmod 600 {place}",
    "fix-guard": "modprobe nf_tables; or write `guard: auto` in hbcore.yaml",
    "fix-realtime": "start hbcored as root, by hbctl install-service",
    "fix-hosts": "write in /etc/hosts: {address} {node}",
    "fix-disable": "systemctl disable {unit}",
    "fix-disable-now": "systemctl disable --now {unit}",
    "fix-rc": "update-rc.d {unit} disable (chkconfig {unit} off); and stop it",
    "fix-stop": "systemctl stop {unit}",
    "fix-kill": "stop {unit} in the way it was started",
    "fix-manager": "systemctl disable --now {name}",
    "fix-manager-enabled": "if you do not use it: systemctl disable {name}",
    "fix-port-taken": "stop {program}, or write another udpport in ha.cf on both nodes",
    "fix-audited": "echo '-a never,exclude -F msgtype=NETFILTER_CFG' >/etc/audit/rules.d/hb.rules; augenrules --load",
    "fix-last-life": "reinstall hbtui with the Python that this machine has now, then: hbctl restart",
    "fix-port-shut": "hbctl firewall prints the rules that let them in",
    "fix-off": "systemctl enable --now hbcored (once before: hbctl install-service)",
    "fix-not-at-boot": "systemctl enable hbcored (once before: hbctl install-service)",
    "fix-down": "`hbctl status` shows the group; `hbctl output RESOURCE` shows what its scripts printed",
    "fix-files": "on the node whose files are right: hbctl config copy; then `hbctl restart` on both",
    "fix-keys": "on the node whose key is right: hbctl config copy; then on the other: systemctl reload hbcored",
    "fix-owner": "give the service's user the same id on both nodes, and: chown -R USER {path}",
    "fix-unseen-daemon": "run as root, or as a member of the group haclient",
    "fix-folder": "mkdir -p {path}",
    "fix-folder-as-there": "mkdir -p {path} (it is there on {other})",
    "fix-peer-is-self": "in /etc/hosts (or DNS) give each node's name its own address",
    "fix-namesake": "hostnamectl set-hostname NAME on one of them, then restart hbcored there, and here",
    "fix-stranger": "hostnamectl set-hostname there, or write {node} in ha.cf on both nodes",
    "fix-clock": "on both: systemctl enable --now chronyd (or systemd-timesyncd)",
    "fix-user": "stop the services of {user} on {other}; there: groupmod -g {gid} its group, usermod -u {uid} "
    "{user}, and chown the files that it owned",
    "fix-ping-member": "write `ping` with the router's address in ha.cf",
    "fix-link": "run `hbctl firewall` on both nodes for the rules that are needed; then look at the cable and the "
    "switch",
    "fix-peer-unseen": "connect to it once with ssh; then hbctl doctor --peer [USER@]HOST, or hbctl doctor on that "
    "node",
    "fix-unseen-firewall": "run `nft list ruleset` as root: it says why. Where the kernel has no nf_tables, nothing "
    "is dropped",
}
