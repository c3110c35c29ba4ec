"""Messages of `hbctl config import`: its output, its problem reports, and the comments in the files that it writes."""

FILE_COMMENTS = {
    "file-import-header": "Cluster configuration for {nodes}, translated from keepalived.conf by `hbctl config "
    "import`. Use the same file on every node, and validate it with `hbctl config check`. All directives are "
    "described in docs/reference/ha.cf.md.",
    "file-import-deadtime": "keepalived's detection time, from advert_int. The short heartbeat interval lets the "
    "takeover follow promptly. Remove both lines to use the faster standard profile.",
    "file-import-ping": "Add `ping ADDRESS` with a host outside the cluster that is always reachable, usually the "
    "gateway. It lets a node distinguish its own network failure from a failure of the other node.",
    "file-import-no-address": "The instance has no virtual IP. This placeholder gives its checks and hooks a group.",
    "file-import-yaml": "Settings translated from keepalived.conf. All keys are described in "
    "docs/reference/hbcore.yaml.md.",
    "file-import-checks": "Health checks run on every node. A group avoids the nodes on which one of its checks fails.",
    "file-import-check-disabled": "This check never moved an address in keepalived. To use it, uncomment it and add "
    "it to the group's `checks`.",
    "file-import-all-fail-keep": "If the checks fail on all nodes, the group keeps running, as with a weighted check.",
    "file-import-all-fail-stop": "If the checks fail on all nodes, the group stops, as with keepalived's FAULT state.",
    "file-import-routes": "The Route agent passes the words after the table's name to ip-route(8). The protocol "
    "distinguishes these routes from the node's own.",
    "file-import-ldirectord": "The virtual services of group {group}, translated from virtual_server blocks. See "
    "docs/guide/load-balancer.md.",
}

COMMAND_OUTPUT = {
    "help-import": "translate the configuration of a keepalived cluster",
    "help-config-import": "Translate the configuration of a keepalived cluster. This reads each node's keepalived.conf "
    "from this machine, writes a new configuration to a directory, and lists what could not be translated.",
    "example-config-import": "hbctl config import keepalived lb1=lb1.conf lb2=lb2.conf --output ha.d\nhbctl config "
    "import keepalived lb1=/etc/keepalived/keepalived.conf --peer lb2 --output /etc/ha.d",
    "help-import-format": "the software whose configuration is read",
    "help-import-sources": "a node's name, as printed by its `uname -n`, and its keepalived.conf: a path, or "
    "[USER@]HOST:/PATH to read it over SSH",
    "help-import-output": "directory for the new configuration; existing files are never overwritten",
    "help-import-peer": "with a single file: the other node, which is assumed to have the same settings",
    "help-import-peer-priority": "the priority of the node named by --peer (default: one lower than in the file)",
    "import-usage-source": "{value} does not name both a node and a file. Use NODE=FILE, as in "
    "lb1=/etc/keepalived/keepalived.conf.",
    "import-usage-peer": "Give NODE=FILE for every node, or one NODE=FILE with --peer NODE and optionally "
    "--peer-priority N.",
    "import-usage-duplicate": "Node {node} is named twice.",
    "import-group": "group {group}: preferred node {node}, virtual IPs: {addresses}, checks: {checks}, hooks: "
    "{hooks}, virtual services: {services}",
    "import-other-hosts": "The configuration is for {nodes}, but the hosts are named {hosts}. Use the names that "
    "`uname -n` prints.",
    "import-host-configured": "{node} already has a different configuration, or runs hbcored, so nothing was changed. "
    "Move its files out of /etc/ha.d, or write the new ones to a directory.",
    "import-installed": "The configuration is installed on {nodes}. hbcored has not been started.",
    "import-failed": "Nothing was written. Correct these errors in a copy of the file, and import it again.",
    "import-next": "Review the files in {dir}, copy them to /etc/ha.d on every node, and run `hbctl config check` "
    "there. Then follow docs/guide/keepalived.md: the order in which keepalived stops and hbcored starts matters.",
}

PROBLEMS = {
    "import-subject-notify": "the notify script",
    "import-file-missing": "the file does not exist",
    "import-too-large": "too many lines, files or nesting levels: check for a file that includes itself",
    "import-template": "this line is part of a template: import the file that is generated from it",
    "import-preprocessor": "$PARAMETER, ~SEQ and ~LST are not supported: write out the values",
    "import-quote": "a quote is not closed, or the line ends in a backslash",
    "import-attached-brace": "keepalived does not recognize {keyword} without a space before the brace: insert one",
    "import-stray-brace": "this `{brace}` belongs to no block, and is ignored",
    "import-unclosed": "the {keyword} block has no closing brace, so it extends to the end of the file",
    "import-misplaced-block": "a {keyword} block is not valid inside {block}, so keepalived misreads what follows: "
    "check the spelling and the braces",
    "import-include-empty": "no file matches {pattern}, so nothing is included. If the node has such files, copy them "
    "here too",
    "import-include-local": "{pattern} was read from this machine. If it differs on {node}, include a copy by a "
    "relative path",
    "import-unknown": "{keyword} is ignored, as keepalived 2.2 does not accept it here",
    "import-repeated": "this {keyword} is ignored, as in keepalived, because of the one on line {other}",
    "import-extra-words": "extra words after {keyword} are ignored: each directive needs its own line",
    "import-unused": "{keyword} {name} has no effect, and is omitted",
    "import-no-name": "{keyword} needs exactly one name, or keepalived rejects it",
    "import-missing": "this block needs `{keyword}`",
    "import-bad-number": "{keyword}: `{value}` is not a number from {low} to {high}",
    "import-bad-address": "`{value}` is not an IP address",
    "import-bad-value": "{keyword}: `{value}` is invalid or not supported",
    "import-bad-command": "{keyword} needs a command, in quotes if it has arguments",
    "import-shell-syntax": "the command uses shell syntax, but neither keepalived 2 nor hbcored runs it in a shell: "
    "write \"/bin/sh -c 'COMMAND'\"",
    "import-unsupported": "{keyword} cannot be translated. Remove it if the cluster can do without it",
    "import-process-name": "process can be translated only with a name of at most {limit} bytes and no arguments. "
    "Use a vrrp_script that runs `pgrep -f` instead",
    "import-no-equivalent": "{keyword} has no equivalent, and is omitted",
    "import-not-needed": "{keyword} does not apply to hbcored, and is omitted",
    "import-authentication": "the VRRP password is not copied: heartbeats are signed with a new key in authkeys",
    "import-vmac": "{keyword}: hbcored has no virtual MAC address; it announces a move with gratuitous ARP. Remove "
    "{keyword} if your network accepts that",
    "import-static": "{keyword} would disappear with keepalived: move its entries to the host's network configuration",
    "import-tracker": "{keyword} cannot be translated: replace it with a vrrp_script that tests the same condition",
    "import-server-hook": "{keyword}: the load balancer runs no script when a real server changes state. If the "
    "script causes a failover, replace it with a vrrp_script; otherwise remove the line",
    "import-no-mail": "{keyword} is omitted: keepalived sends no mail without smtp_alert, a server and a recipient. "
    "See `alerts` in hbcore.yaml",
    "import-label": "the label {label} is not kept: update any firewall rule or script that uses it",
    "import-route": "the route to {destination} is added by ocf:heartbeat:Route, which fails if the node already has "
    "one with the same destination and metric: give it another `metric` in that case",
    "import-route-duplicate": "several routes to {destination} have the same table and metric, so the group could not "
    "start: give each its own `metric`",
    "import-route-option": "`{value}` cannot be translated: a route needs a destination and `dev` or `via`, and may "
    "have `table`, `metric`, `scope`, `protocol` and, for IPv4, `src`",
    "import-cleared-by-master": "keepalived ignores {keyword} with `state MASTER`, so it is omitted",
    "import-state": "keepalived takes the unknown state {value} for BACKUP, and so does the translation",
    "import-sync-member": "{name} is ignored, as in keepalived: it is undefined, or already in a sync group",
    "import-script-group": "the script will run with the groups of user {user}, not with group {group}",
    "import-script-security": "unlike keepalived, hbcored runs a script as root even if another user can replace it: "
    "run `hbctl config check` on every node, which warns about such checks and hooks",
    "import-script-unsafe": "keepalived refuses to run a script as root because other users can change {path}, but "
    "hbcored would run it: make that path writable only by root, or give the script another user",
    "import-script-root": "the script will run as root. If {node} has the user keepalived_script, keepalived runs it "
    "as that user instead: set script_user, or read the file from the node with {node}=HOST:/PATH",
    "import-script-user-assumed": "the script will run as keepalived_script. If {node} has no such user, keepalived "
    "ignores the script, but with hbcored it fails: create the user, or remove the script",
    "import-script-user-missing": "keepalived does not run this script, because {node} has no user keepalived_script: "
    "create that user, set script_user, or remove the script",
    "import-script-user-differs": "check {name} runs as different users on {node} and {other}, but all nodes share one "
    "configuration: set the same `user` in each file",
    "import-notify-user": "keepalived takes `{user}` for a user name, and this machine has no such user. If it is an "
    "argument, put the whole command in quotes",
    "import-notify-priority": "the script's last argument, the priority, will be {priority} on every node",
    "import-script-absent": "{path} is not on this machine, so it was not inspected: run `hbctl config check` on "
    "every node",
    "import-secret": "the command seems to contain a password, and hbcore.yaml is readable by all users: move the "
    "password into a file that the script reads",
    "import-hooks": "hooks give no mutual exclusion: the new owner runs `active` even if the old one has not finished "
    "`standby`, or cannot be reached. If they promote a database, make it a resource and configure fencing. hbcored "
    "ends a hook after 30 s unless it has a `timeout`",
    "import-dropped-undefined": "keepalived ignores check {name} because it is not defined, so it is omitted",
    "import-dropped-defined-later": "keepalived ignores check {name} because it is defined after its use. Enabling it "
    "changes the behavior",
    "import-dropped-weighted-at-priority-255": "keepalived ignores the weighted check {name} at priority 255. "
    "Enabling it changes the behavior",
    "import-dropped-weighted-in-sync-group": "keepalived ignores the weighted check {name} in a sync group. Enabling "
    "it changes the behavior",
    "import-weight-too-small": "check {name} never causes a failover: if it fails, {node} has priority {priority}, "
    "and the backup only {other}. It is written as a comment; enabling it changes the behavior",
    "import-weight-nopreempt": "check {name} never causes a failover: it has a weight, and the backup has nopreempt. "
    "It is written as a comment; enabling it changes the behavior",
    "import-weights-combined": "the checks {names} cause a failover only if several fail together, which hbcored "
    "cannot express: give one of them a larger weight, or combine them in one script",
    "import-weights-several": "keepalived adds up the weights of {names}, but for hbcored a node is either healthy or "
    "not. If different checks fail on different nodes, the two may choose different owners; while no node is healthy, "
    "hbcored leaves the group where it is",
    "import-failover-added": "if check {name} fails on {node}, hbcored can move the group to {other}. keepalived does "
    "not, because of that node's priority or nopreempt",
    "import-failover-lost": "if check {name} fails on {node}, keepalived can move the address to {other}, but hbcored "
    "will not, because the check is not enabled",
    "import-failover-earlier": "if check {name} fails on {node}, hbcored moves the group to {other} at once, whereas "
    "keepalived waits for preempt_delay",
    "import-check-not-run": "keepalived runs check {name}, but hbcored will not. If the script also does something, "
    "such as restarting a service, enable the check or run the script from a timer",
    "import-check-weight": "check {name} has a weight on only one of {node} and {other}. If it fails on all nodes, the "
    "setting of {other} decides whether the address stays up",
    "import-preemption-differs": "nopreempt or preempt_delay differs among the nodes or instances of {name}, but a "
    "group has one failback setting: the most restrictive one on {node} is used",
    "import-mixed-weights": "{name} has checks with and without a weight. If one without a weight fails on all nodes, "
    "keepalived releases the address, but hbcored keeps it; `all_fail: stop` would release it for any check",
    "import-check-state": "if check {name} fails, keepalived runs the notify scripts for {state}, but hbcored those "
    "for {other}, because `all_fail` applies to all checks of a group",
    "import-check-spreads": "check {name} will also run on {node}, where keepalived does not use it",
    "import-check-timers": "check {name} has other settings on {node}; those of {other} are used on all nodes",
    "import-twin": "assuming that {node} has the same settings, with priority {priority} instead of {other} for "
    "{name}. If it does not, use --peer-priority or give its file",
    "import-twin-conditional": "the file has @HOST lines, so --peer cannot derive the other node: give the file once "
    "for each node, as in {node}={path}",
    "import-tie": "{node} and {other} have the same priority for {name}; {node} becomes the preferred node. Change it "
    "in haresources if {other} has the address now",
    "import-sync-priorities": "the instances of sync group {name} prefer different nodes: give one node the highest "
    "priority in all of them",
    "import-no-instance": "there is no vrrp_instance, so there is no cluster to import: hbcored does not run a load "
    "balancer on a single node",
    "import-no-address": "{name} has no virtual IP, so its group contains ocf:heartbeat:Dummy from the "
    "resource agents (<package:resource-agents>). Without an address to probe, there is no takeover while the silent "
    "owner's host still answers",
    "import-same-addresses": "{name} duplicates {other}: remove one of them",
    "import-unit-missing": "{nodes}: no instance or sync group has the same virtual IPs as {name}. Make the files "
    "agree",
    "import-differs": "{keyword} differs between {node} and {other}, but all nodes share one configuration: make it "
    "the same. A script can tell the nodes apart with `uname -n`",
    "import-interface-differs": "{node} uses {device} instead of {other}: change the heartbeat link in its copy of "
    "ha.cf",
    "import-majority": "keepalived serves while any node is up, but hbcored needs {majority} of these {count} nodes; "
    "see docs/guide/quorum.md",
    "import-more-peers": "unicast_peer shows more than the {count} given nodes ({addresses}): give NODE=FILE for "
    "each. With three or more nodes, hbcored needs a majority, whereas keepalived's last node still serves",
    "import-fewer-peers": "unicast heartbeats need the addresses of all {count} nodes, but only these are known: "
    "{addresses}. Add unicast_src_ip, or give every node's file",
    "import-multicast": "VRRP over multicast does not list its nodes; the cluster will consist of {nodes}",
    "import-deadtime": "a failed node will be detected after {seconds} s instead of {other} s: the cluster has one "
    "deadtime, which is that of the slowest instance and at least {min} s. See ha.cf",
    "import-no-real-server": "keepalived ignores a virtual_server without a real_server, so it is omitted",
    "import-no-protocol": "without `protocol`, keepalived 2.2 uses UDP, and so does the translation: add `protocol "
    "TCP` if that was meant",
    "import-service-no-group": "this virtual_server is not on a virtual IP, so it is unclear which instance it "
    "belongs to: put the instances in one sync group",
    "import-checker-differs": "this real server is checked differently from the one on line {other}, but a virtual "
    "service has one check for all: make them the same",
    "import-checker-timers": "the check timers of the real server on line {other} are used for this one too",
    "import-inhibit-persistent": "with persistence, a failed real server is removed despite `inhibit_on_failure`, so "
    "that its clients move to another one. Its open connections end",
    "import-several-checkers": "a real server can have only one check: remove the others, or combine them in a "
    "MISC_CHECK",
    "import-several-urls": "only the first url is checked",
    "import-checker-quoting": "ldirectord.cf cannot hold a check that contains `#` or a double quote: move it into a "
    "script",
    "import-retry-delay": "{keyword} is omitted: a failed check is repeated after checkinterval, which is delay_loop",
}

MESSAGES: dict[str, str] = FILE_COMMENTS | COMMAND_OUTPUT | PROBLEMS
