"""Messages about Patroni: its check, its alarms, switchovers, and the findings of `hbctl doctor`."""

MESSAGES: dict[str, str] = {
    # The check
    "help-health-check-patroni": "pass on the leader of the Patroni cluster whose REST API is at this URL, report its "
    "replicas, and switch over to move the group; needs --all-fail stop",
    "help-health-check-password-file": "the secret file with the password of --user for Patroni's REST API",
    "help-health-check-ca": "the authority of Patroni's certificate (default: those of the system)",
    "help-health-check-cert": "a file with a client certificate for Patroni, and its key",
    "patroni-url-bad": "write the address of Patroni's REST API without a path, as in http://127.0.0.1:8008",
    "patroni-key-unused": "only a `patroni` check has this setting, not a `{kind}` check",
    "patroni-file-bad": "write an absolute path",
    "patroni-user-bad": "a user name of Patroni's REST API cannot contain a colon",
    "patroni-login-incomplete": "a `patroni` check needs both `user` and `password_file`, or neither",
    "patroni-needs-tls": "`{key}` needs a URL that begins with https://",
    "patroni-password-exposed": "the password would cross the network unencrypted: use https://, or the host 127.0.0.1",
    "patroni-is-leader-check": "a `patroni` check always passes only on the leader: remove `leader`",
    "patroni-checks-several": "group {group} can follow only one Patroni cluster: remove one of its `patroni` checks",
    "patroni-leads": "Patroni is the leader",
    "patroni-follows": "Patroni is not the leader",
    "patroni-no-answer": "no usable answer from Patroni: {reason}",
    "patroni-outdated": "Patroni's last answer is too old",
    "patroni-hangs": "Patroni's main loop has stopped",
    # The status
    "patroni-role-leader": "leader",
    "patroni-role-sync": "sync replica",
    "patroni-role-replica": "replica",
    "patroni-role-unknown": "unknown",
    "patroni-lag": "lag {lag}",
    "patroni-failover-lossless": "a failover would lose no commit",
    "patroni-failover-lossy": "a failover may lose commits",
    "patroni-failover-impossible": "no replica would be promoted",
    "patroni-failover-unknown": "it is unknown whether a failover would lose commits",
    "plan-patroni-lossless": "until Patroni has promoted a replica; no commit is lost",
    "plan-patroni-lossy": "until Patroni has promoted a replica; commits may be lost",
    "plan-patroni-impossible": "until the leader returns; no replica would be promoted",
    "plan-patroni-unknown": "until Patroni has a leader; its replicas' state is unknown",
    "incident-patroni": "Replication of {group} is impaired",
    "alarm-patroni-unknown": "The state of {group}'s database on {node} is unknown: {reason}",
    "remedy-alarm-patroni-unknown": "Inspect Patroni and its configuration store on {node}",
    "alarm-patroni-unlisted": "{node} is not among the members of {group}'s Patroni cluster, under the name {member}",
    "remedy-alarm-patroni-unlisted": "Compare that name with `patronictl list`, and read Patroni's log on {node}",
    "alarm-patroni-member": "{group}'s database is not running on {node}: Patroni reports the state {state}",
    "remedy-alarm-patroni-member": "Read Patroni's log on {node}",
    "alarm-patroni-watchdog": "{node} cannot become the leader of {group}, because Patroni cannot use its watchdog",
    "remedy-alarm-patroni-watchdog": "Let Patroni's user open the watchdog device on {node}",
    "alarm-patroni-password": "{node} cannot use {path}, the password file for the switchovers of {group}: {reason}",
    "remedy-alarm-patroni-password": "Restore {path} on {node}",
    "alarm-patroni-paused": "{group} cannot fail over, because Patroni is paused",
    "remedy-alarm-patroni-paused": "When the maintenance is over, run `patronictl resume`",
    "alarm-patroni-async": "A failover of {group} may lose commits, because they do not wait for a replica",
    "remedy-alarm-patroni-async": "Turn on synchronous_mode and synchronous_commit with `patronictl edit-config`",
    "alarm-patroni-no-replica": "{group} has no synchronous replica that Patroni could promote, so it cannot fail over "
    "from {node}",
    "remedy-alarm-patroni-no-replica": "Bring a replica back; `patronictl list` shows their states",
    "alarm-patroni-blocked": "{group} has no synchronous replica that Patroni could promote, and with "
    "synchronous_mode_strict its commits on {node} wait for a replica",
    "remedy-alarm-patroni-blocked": "Bring a replica back; `patronictl list` shows their states",
    "alarm-standby-leader": "{group} is stopped because its leader, {node}, is in standby",
    "remedy-alarm-standby-leader": "Run `hbctl online {node}`, or make another node the leader",
    "alarm-offline-leader": "{group} is stopped because there is no healthy leader among {others}, and hbcored has "
    "shut down on {nodes}",
    "remedy-alarm-offline-leader": "Find the leader, for example with `patronictl list`. If it is on {nodes}, run "
    "`hbctl cluster start` there, or make another node the leader",
    # Switchovers
    "plan-switchover": "by Patroni's switchover, which ends all sessions",
    "plan-follows-switchover": "with the group that switches over",
    "plan-no-switchover": "Patroni keeps its leader; to switch over first, use `hbctl standby`",
    "switchover-not-temporary": "{group} moves by a switchover, which does not expire: omit --for",
    "switchover-not-here": "{node} cannot ask for a switchover, because it does not run {group}: run this on {leader}",
    "switchover-unknown": "{group} cannot switch over, because the state of Patroni on {leader} is unknown; see "
    "`hbctl status`",
    "switchover-not-in-sync": "{group} cannot switch over to {node}, which is not known to be a synchronous replica; "
    "see `hbctl status`",
    "switchover-no-replica": "{group} cannot leave {leader}, because no other node is known to be a synchronous "
    "replica; see `hbctl status`",
    "switchover-in-progress": "A switchover, or another command that concerns the leader, is in progress; try again "
    "when it has finished",
    "switchover-pending": "Patroni is switching {group} over from {leader} to {node}",
    "switchover-failed": "Patroni has not confirmed the switchover of {group} to {node}: {error}",
    "switchover-not-followed": "Patroni has switched over, but {group} has not started on {node}; see `hbctl status`",
    "switchover-rest-changed": "{group} has switched over to {node}, but the cluster has changed since the preview; "
    "repeat the command",
    "asked-switchover": "{group}: switchover from {leader} to {node} requested",
    "switchover-abandoned": "{group}: the switchover to {node} has not succeeded",
    # Rolls
    "roll-switchover": "{group} switches over to {node}, {outage}",
    "roll-patroni-not-in-sync": "{group} has no synchronous replica yet",
    "roll-patroni-async": "{group} cannot switch over safely, because Patroni is paused or not in synchronous mode",
    "roll-patroni-strict": "The commits of {group} would wait while its only replica is down, because "
    "synchronous_mode_strict is on. Turn that off for the roll with `patronictl edit-config`",
    "roll-patroni-warning": "while a server is down, {group} has no replica: its commits are on one disk, and it "
    "cannot fail over",
    "roll-patroni-strict-warning": "if the command stops a server's PostgreSQL, the commits of {group} wait for it",
    # hbctl group test
    "group-test-patroni": "{group} moves by Patroni's switchover. To test that, run `hbctl group move {group}` twice.",
    # hbctl doctor
    "dr-patroni-version": "Patroni {version} can discard acknowledged commits when a paused leader resumes",
    "fix-patroni-version": "install Patroni 3.0.3 or later",
    "dr-patroni-async": "a failover of {group} can lose commits, because they do not wait for a replica",
    "fix-patroni-async": "turn on synchronous_mode and synchronous_commit with `patronictl edit-config`",
    "dr-patroni-no-watchdog": "Patroni does not require a watchdog, so a leader on which it hangs may keep accepting "
    "writes",
    "fix-patroni-no-watchdog": "set `watchdog.mode` to `required` in Patroni's configuration, and restart it",
    "dr-patroni-watchdog-failed": "Patroni cannot use its watchdog, so this node cannot become the leader",
    "fix-patroni-watchdog-failed": "let Patroni's user open the watchdog device",
    "dr-patroni-watchdog-unknown": "not checked: Patroni's watchdog, because its configuration file was not found",
    "dr-patroni-unknown": "not checked: Patroni's version, synchronous_mode and watchdog ({reason})",
    "dr-patroni-http": "{group} follows Patroni with an `http` check, so its health says nothing about the replicas",
    "fix-patroni-http": "replace its checks with a `patroni` check; see `hbctl group check --help`",
}
