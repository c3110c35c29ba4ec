"""Messages of the hbctl commands that edit groups, resources, health checks and constraints."""

from __future__ import annotations

MESSAGES: dict[str, str] = {
    # Groups
    "help-group-add": "Add a resource group and start it. Its resources run on one node, start in the given order and "
    "fail over together.",
    "example-group-add": "hbctl group add 192.168.100.100/24 systemd:apache2 --name web\n"
    "hbctl group add 192.168.100.101/24 Filesystem::/dev/sdb1::/var/lib/mysql::ext4 systemd:mariadb --name db",
    "help-group-edit": "Change the settings or resources of a group. Everything else in the configuration is kept. An "
    "empty value, as in --runs-with '', removes a setting.",
    "example-group-edit": "hbctl group edit web --prefer node2 --failback manual\n"
    "hbctl group edit web --set 192.168.100.100 192.168.100.110/24",
    "help-group-remove": "Stop a group and remove it. Its comments, and the constraints that refer to it, are removed "
    "too.",
    "example-group-remove": "hbctl group remove web",
    "help-group-full-name": "the group's full name or address, as in `hbctl group list`",
    # The options in `hbcore.group_options`
    "group-option-all-fail": "If all nodes fail",
    "help-group-all-fail": "whether the group keeps running or stops while no node passes its checks",
    "group-option-failback": "Failback",
    "help-group-failback": "whether the group returns to its preferred node by itself, which restarts it, or how long "
    "that node must first be healthy. A new group that has a service or is exclusive gets manual",
    "group-option-failover": "Failover",
    "help-group-failover": "when another node starts the group after its node is lost: as soon as that is safe, only "
    "on command, or after a delay",
    "group-option-exclusive": "Exclusive",
    "help-group-exclusive": "whether the group must never run on two nodes at once, as any that writes data. By "
    "default, its resources decide",
    "group-option-stale-data": "Stale data",
    "help-group-stale-data": "whether a DRBD replica that may be stale is promoted only after a confirmation, or "
    "automatically, which can lose data",
    "group-option-hidden-files": "Hidden files",
    "help-group-hidden-files": "whether a new disk must have the files that are on its mount point, or may hide them",
    "group-option-late-mount": "Late mount",
    "help-group-late-mount": "whether every mount must precede the services, or may follow one that attaches the disk "
    "or does not use it",
    "group-option-disk-claim": "Disk claim",
    "help-group-disk-claim": "whether a standby holds the group's disks, so that mount, fsck and mkfs fail there",
    "group-option-unfenced-disk": "Unfenced disk",
    "help-group-unfenced-disk": "whether a pair without fencing waits for proof that the lost node of an exclusive "
    "group is off, or accepts a takeover after a timeout, which can corrupt the group's data",
    "group-option-local-data": "Local data",
    "help-group-local-data": "whether a known database must have its data on the group's storage, or may use that of "
    "each node, as one that replicates itself does",
    "storage-needs-position": "At the end of the group, this storage would start after {service} and stop before it. "
    "Add `--after {after}` to start it earlier, or `--after {last}` if no service of the group uses it.",
    "group-option-guard": "Guard",
    "help-group-guard": "whether the kernel blocks the addresses of a non-exclusive group when its node's lease "
    "expires. By default, the cluster's setting applies",
    # What each choice does, in at most 34 characters beside it
    "group-effect-all-fail-keep": "it keeps running where it is",
    "group-effect-all-fail-stop": "it stops until a node passes",
    "group-effect-failback-auto": "moves back, with a second outage",
    "group-effect-failback-manual": "stays where a failover has put it",
    "group-effect-failback-after": "moves back after a delay",
    "group-effect-failover-auto": "as soon as that is safe",
    "group-effect-failover-manual": "down until you move it",
    "group-effect-failover-after": "first waits for its node to return",
    "group-effect-exclusive-true": "waits until its lost node is off",
    "group-effect-exclusive-false": "fails over at once; may overlap",
    "group-effect-stale-data-confirm": "waits for you if writes may be lost",
    "group-effect-stale-data-allow": "fails over even if writes are lost",
    "group-effect-disk-claim-auto": "a standby cannot mount the disk",
    "group-effect-disk-claim-off": "a standby can mount it by mistake",
    "group-effect-guard-auto": "a hung node loses the address",
    "group-effect-hidden-files-refuse": "a new disk must have the files",
    "group-effect-hidden-files-accept": "a new disk may hide files",
    "group-effect-late-mount-refuse": "mounts precede all services",
    "group-effect-late-mount-accept": "a service may precede a mount",
    "group-effect-guard-required": "runs only on a node with the guard",
    "group-effect-guard-off": "waits for the address to expire",
    "group-effect-unfenced-disk-refuse": "a pair waits for proof",
    "group-effect-unfenced-disk-accept": "timed takeover; may corrupt data",
    "group-effect-local-data-refuse": "a database needs storage",
    "group-effect-local-data-accept": "each node has its own data",
    "group-option-delay": "{option} delay",
    # Other options of `hbctl group`
    "help-group-starts-after": "groups that must be running before this one starts, separated by commas",
    "help-group-runs-with": "the group whose node this one follows; it does not start without it",
    "help-group-prefers-apart": "groups whose node it avoids if another node is available",
    "group-exists": "Group {group} already has this name, this address or these resources. Choose others, or change "
    "it with `hbctl group edit {group}`.",
    "group-already-renamed": "There is no group {old}, but {group} already has the requested name and settings.",
    "group-not-moved": "The configuration is loaded, but {group} is still running on {node}. {reason}",
    "nothing-to-remove": "Nothing to remove. {reason}",
    "option-choice": "{option} must be one of: {allowed}.",
    "options-conflict": "Use only one of these options: {options}.",
    "resource-control-character": "A resource cannot contain control characters or exceed {limit} bytes here. Set such "
    "a parameter with `hbctl resource edit RESOURCE NAME=VALUE`.",
    # Resources
    "help-resource-add": "Add a resource to a group. A virtual IP goes after the group's other addresses, and any "
    "other resource at the end. Storage needs --after if it would follow a service. "
    "`hbctl agent list` shows the available agents.",
    "example-resource-add": "hbctl resource add web systemd:nginx\n"
    "hbctl resource add db ocf:heartbeat:pgsql pgdata=/srv/data/pg 'start_opt=-p 5433' --stop-timeout 5m",
    "help-resource-edit": "Change a resource's parameters, monitoring or timeouts. Whatever you do not name is kept. A "
    "duration is in seconds or has a unit, as in 500ms or 2m. An empty value restores the default.",
    "example-resource-edit": "hbctl resource edit apache2 --monitor-interval 30s --stop-timeout 2m\n"
    "hbctl resource edit pgsql 'start_opt=-p 5433' monitor_password=-\n"
    "hbctl resource edit pgsql --on-fail move",
    "help-resource-remove": "Remove a resource from its group. It is stopped, and the services that follow it are "
    "restarted.",
    "example-resource-remove": "hbctl resource remove nginx\nhbctl resource remove Filesystem --group db",
    "help-resource-disable": "Keep a resource stopped while its group runs. The resources that follow it stay stopped "
    "too, while those before it keep running. To work on a service without stopping it, use `hbctl maintenance` "
    "instead.",
    "example-resource-disable": "hbctl resource disable backup-agent",
    "help-resource-enable": "Start a disabled resource again. The rest of its group keeps running.",
    "example-resource-enable": "hbctl resource enable backup-agent",
    "disable-address": "{resource} is a virtual IP, which cannot be disabled: stop its group, or remove the address.",
    "help-resource-full-name": "the resource's full name, as in `hbctl resource list`",
    "help-resource-of-group": "the resource's group; required only if several groups have a resource of this name",
    "help-resource-params": "parameters of its agent, with any value; NAME= removes one, and password=- prompts for a "
    "password",
    "help-resource-after": "start it directly after this resource",
    "help-resource-monitor-interval": "time between monitor operations, or never (default: 10s)",
    "help-resource-monitor-timeout": "timeout of the monitor operation",
    "help-resource-start-timeout": "timeout of the start operation",
    "help-resource-stop-timeout": "timeout of the stop operation",
    "help-resource-on-fail": "after a failure, restart it in place (default), move its group, or only report it",
    "help-resource-restarts": "number of restarts on one node before the next failure moves the group",
    "help-resource-failure-timeout": "how long a failure counts toward --restarts",
    "help-resource-kill-after": "kill a failed systemd service that has not stopped in this time (hbcored only)",
    "help-resource-settle": "how long its status may still say stopped after a start (default: 10s; hbcored only)",
    "help-resource-has-status": "false for a script without a status action: it is never probed or monitored (hbcored "
    "only)",
    "help-resource-per-node": "true if every node may run its own instance, so that several exclusive groups may "
    "contain it (hbcored only)",
    "usage-parameter": "parameter {position} is not written as NAME=VALUE",
    "usage-resource-edit": "specify a parameter as NAME=VALUE, or an option such as --monitor-interval",
    "resource-exists": "{group} already has resource {resource}, with other settings or in another position. Use "
    "`hbctl resource edit {resource}`, or reorder it with `hbctl group edit`.",
    "resource-second-instance": "{group} already has {resource}, and this adds another instance of the same agent. To "
    "change the existing one instead, use `hbctl resource edit {resource} --group {group}`.",
    "group-address-first": "{resource} identifies the group, so adding {address} in front of it would restart the "
    "group. Add the address after it. If the order matters, change it afterward.",
    "group-address-later": "{resource} stays first and starts before {address}, so that the group does not restart. If "
    "it needs the address, change the start order, which restarts the group.",
    "resource-no-params": "{resource} takes no parameters. To replace it, run `hbctl group edit GROUP --set OLD NEW`.",
    # Health checks
    "help-resource-check": "Set or remove a resource's health check. It runs where the resource runs. If it fails, the "
    "resource is restarted or its group moves. Settings that you do not name are kept.",
    "example-resource-check": "hbctl resource check apache2 --http /health --interval 5s --fall 3\n"
    "hbctl resource check redis-server --tcp 127.0.0.1:6379\n"
    "hbctl resource check apache2 --remove",
    "help-group-check": "Set or remove a check that a group's node must pass. It runs on every node, and the group "
    "moves to one that passes. For a service that the cluster starts, use `hbctl resource check` instead.",
    "example-group-check": "hbctl group check web --http http://127.0.0.1:8404/health\n"
    "hbctl group check web --name uplink --link eth1 --all-fail stop\n"
    "hbctl group check web --name uplink --remove",
    "help-health-check-http": "pass if this URL answers with a success status. Without a host, as in /health, a "
    "resource is checked on its virtual IP, and a group on 127.0.0.1",
    "help-health-check-tcp": "pass if this port accepts a connection (default host: as for --http)",
    "help-health-check-run": "pass if this command exits with 0; it runs without a shell",
    "help-health-check-systemd": "pass if this systemd unit is active",
    "help-health-check-link": "pass if this network interface has a carrier",
    "help-health-check-interval": "time between two runs (default: 2s)",
    "help-health-check-timeout": "time after which a run fails (default: the interval)",
    "help-health-check-fall": "consecutive failures before the check fails (default: 2)",
    "help-health-check-rise": "consecutive successes before it passes again (default: 2)",
    "help-health-check-user": "run the command of --run as this user, or log in to Patroni with this name",
    "help-health-check-remove": "remove the check",
    "help-health-check-force": "do not try a new health check first; if it fails, its service is restarted or moved",
    "help-health-check-name": "name of the check (default: GROUP-KIND); needed for several checks of one kind, or to "
    "use another group's check",
    "help-health-check-leader": "the check passes only on the leader of a service such as Patroni; needs --all-fail "
    "stop",
    "check-trial": "Run check {check} once on {nodes}, and change nothing if it fails",
    "check-trying": "Trying check {check}",
    "check-not-tried": "check {check} cannot be tried first, because its service or address is not running yet, is "
    "restarted or is in maintenance",
    "check-trial-failed": "Check {check} fails on {node}, so nothing was changed. Repair the service or correct "
    "the check, or use hbctl with --force, which may restart or move the service. The result: {output}",
    "check-trial-impossible": "Check {check} could not be tried on {node}, so nothing was changed. Repeat the command, "
    "or use hbctl with --force to skip the trial. The cause: {reason}",
    "check-no-target": "Specify what to check, with one of: {options}.",
    "check-ambiguous": "{group} has several checks: select one of {known} with --name.",
    "check-not-in-group": "The checks of {group} are: {known}.",
    "overlap-question": "Can two copies of {resources} safely run at once, on two nodes, for a moment?",
    "overlap-advice": "That is safe for a service that keeps no data, such as a proxy or a DNS cache. It is not for a "
    "database or a queue. If in doubt, answer no.",
    "overlap-if-no": "No: {outcome}.",
    "overlap-if-yes": "Yes: {outcome}.",
    "overlap-prompt": "Allow two copies for a moment? [y/N]",
    "tui-overlap-title": "Two copies at once?",
    "overlap-assumed": "two copies of {resources} are assumed to be unsafe, so {group} is exclusive and needs fencing "
    "to fail over by itself. Choose with `--exclusive true|false`, now or in `hbctl group edit {group}`",
    "overlap-share": "{group} is exclusive and needs fencing to fail over by itself, because a node that loses the "
    "share of {resources} could write to it late. To avoid that, mount it with `ro`, or use `--exclusive false`",
    "overlap-storage": "{group} becomes exclusive, because its `exclusive: false` was set without {resources}",
    "review-fenced": "{group} is exclusive and fenced",
    "review-unfenced": "{group} is exclusive, but not fenced: there is no fence device for {nodes}",
    "review-fencing-enabled": "{group} is exclusive, and fencing is enabled",
    "review-fencing-disabled": "{group} is exclusive, but fencing is disabled",
    "group-storage-needed": "{dependent} depends on the storage of {group}. Remove {dependent} first, or remove its "
    "constraints with `hbctl constraint remove`",
    "service-storage-needed": "{resource} would start without {storage}, and could write its data to the root disk. "
    "If neither it nor a later service needs that storage, run `hbctl resource disable {resource} --group {group}`, "
    "change the storage, and enable the service again",
    "constraint-not-strict": "If no other node is available, {group} and {other} still run on the same node.",
    "check-dropped": "The health check of {old} is removed with it. To set one for {new}, run `hbctl resource check "
    "{new}`.",
    "check-shared": "Check {name} is shared, so this also changes it for {groups}. To change only this group, remove "
    "the check from it and add one with another --name.",
    "check-name-used": "A different check is already named {name}. Choose another --name, or give only --name to use "
    "that check.",
    # Constraints
    "help-constraint-list": "List the constraints between groups.",
    "example-constraint-list": "hbctl constraint list",
    "help-constraint-add": "Add a colocation, ordering or location constraint. Resources within one group need none: "
    "they already run together and start in order. With Pacemaker, this also changes the score of an existing one.",
    "example-constraint-add": "hbctl constraint add web runs-with db\n"
    "hbctl constraint add web starts-after db\n"
    "hbctl constraint add dns2 prefers-apart dns1\n"
    "hbctl constraint add db-clone prefers node1 --role promoted --score 50",
    "help-constraint-remove": "Remove a constraint.",
    "example-constraint-remove": "hbctl constraint remove web runs-with db",
    "help-constraint-kind": "runs-with: GROUP follows OTHER to its node. prefers-apart: they use different nodes "
    "if possible. starts-after: GROUP starts once OTHER is running. prefers, avoids: "
    "GROUP is drawn to or kept off the node OTHER (Pacemaker)",
    "help-constraint-other": "the other group, or the node",
    "constraint-columns": "GROUP|CONSTRAINT|OTHER|SCORE|ID",
    "constraint-none": "No constraints. To add one, see `hbctl constraint add --help`.",
}
