"""The definition of every alarm and health problem of both backends, and of the causes by which they are grouped.

`ALARMS` says what a code means for the health verdict, heartbeats, incidents and alerts. No other module
lists alarm codes for these purposes. `make_alarm` raises an alarm, and fails for a code that has no entry.
"""

from __future__ import annotations

from typing import Literal, Protocol

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.schema.status import Alarm

AlarmSeverity = Literal["warning", "critical"]
SummaryFlag = Literal["", "contact", "ping", "group", "host", "fence-device", "balancer", "diverged"]
IncidentScope = Literal["contact", "group", "node", "subject", "links", "cluster"]
IncidentView = Literal["", "logs", "events", "links", "fencing", "roll"]
Consequence = Literal["", "contact", "isolation", "replica", "node", "outage", "redundancy", "group"]

INCOMPATIBLE_VERSION = "alarm-incompatible-version"
ROLL_STOPPED = "alarm-roll-stopped"
STATE_LOST = "alarm-state-lost"
NODE_NOT_SEEN = "alarm-node-not-seen"
# A peer that has left and returns with another key is never heard again, so only these causes show that it runs.
KEY_MISMATCHES = ("link-wrong-key", "link-unknown-key")
# Problem codes for a group that should be running but is not confirmed to be.
GROUP_DOWN = "health-group-down"
GROUP_OWNER_LOST = "health-group-owner-lost"
GROUP_PENDING = "health-group"  # starting, stopping, moving or being probed; critical after an unplanned loss
UNAVAILABLE_CODES = (GROUP_DOWN, GROUP_OWNER_LOST, GROUP_PENDING)
# Problem codes for a group in maintenance, whose services an administrator may stop on purpose.
GROUP_IN_MAINTENANCE = "health-group-maintenance"
GROUP_DOWN_IN_MAINTENANCE = "health-group-maintenance-down"


class Cause(Struct, frozen=True):
    """A kind of incident. Its title is the message "incident-KIND".

    Attributes:
        scope: Which of its problems form one incident: those of the same lost nodes, group, node or subject, those of
            all heartbeat links and interfaces, or all in the cluster.
        impact: The message "impact-IMPACT" says what it means while no group is down.
        step: The message "step-STEP" says what to do; "" if the remedy of the alarm does.
        command: The arguments of hbctl for that step, with the placeholders {group}, {node} and {resource}.
        verb: Instead of `command`, the `Action.verb` of that step.
        view: What to look at first.
    """

    kind: str
    scope: IncidentScope
    impact: str
    step: str = ""
    command: str = ""
    verb: str = ""
    view: IncidentView = ""


# If an incident has several causes, the first in this list names it.
# fmt: off
CAUSES = {cause.kind: cause for cause in (
    Cause("migration",          "cluster", "no-failover",   command="cluster migrate pacemaker"),
    Cause("split-brain",        "group",   "data",          "split-brain"),
    Cause("drbd-split-brain",   "group",   "data",          command="drbd recover {group}"),
    Cause("disk-in-use",        "group",   "data"),
    Cause("no-quorum",          "contact", "no-quorum",     "restore-nodes"),
    Cause("node-lost",          "contact", "redundancy",    "check-node", view="events"),
    Cause("no-coordinator",     "cluster", "no-failover",   "wait"),
    Cause("unmanaged-node",     "subject", "no-failover"),
    Cause("duplicate-name",     "subject", "redundancy",    "rename-host"),
    Cause("disk-not-released",  "group",   "blocked"),
    Cause("stop-failed",        "group",   "blocked",       "stop-by-hand", verb="cleanup", view="logs"),
    Cause("address-conflict",   "group",   "clients"),
    Cause("share",              "group",   "clients"),
    Cause("drbd-blocked",       "group",   "clients",       command="drbd status"),
    Cause("data-disk-full",     "group",   "clients",       view="logs"),
    Cause("data-disk-writes",   "group",   "clients",       view="logs"),
    Cause("cannot-run",         "group",   "redundancy",    command="config check"),
    Cause("service-failed",     "group",   "failed-before", "fix-service", verb="cleanup", view="logs"),
    Cause("failure-ignored",    "group",   "clients",       "fix-and-restart", verb="group-restart", view="logs"),
    Cause("slow-start",         "group",   "clients",       view="logs"),
    Cause("no-leader",          "group",   "clients",       view="logs"),
    Cause("standby-leader",     "group",   "clients"),
    Cause("offline-leader",     "group",   "clients"),
    Cause("check-failed",       "group",   "clients",       "fix-check", "group logs {group}", view="logs"),
    Cause("standby-check",      "group",   "redundancy",    "fix-check", "group logs {group}", view="logs"),
    Cause("stray-copy",         "group",   "data",          verb="cleanup"),
    Cause("state-unknown",      "group",   "no-failover"),
    Cause("replication",        "group",   "one-copy",      command="drbd status"),
    Cause("patroni",            "group",   "no-failover",   view="logs"),
    Cause("instances",          "group",   "redundancy"),
    Cause("flapping",           "group",   "redundancy",    verb="cleanup"),
    Cause("slow-stop",          "group",   "later"),
    Cause("unmonitored",        "group",   "unnoticed"),
    Cause("hook-failed",        "group",   "none",          verb="cleanup", view="events"),
    Cause("disabled",           "group",   "clients"),
    Cause("change-incomplete",  "group",   "clients",       command="config apply"),
    Cause("suspended",          "cluster", "clients",       command="cluster start --all"),
    Cause("maintenance-stuck",  "group",   "no-failover"),
    Cause("maintenance-down",   "group",   "clients",       "end-maintenance", "maintenance off"),
    Cause("cluster-blocked",    "cluster", "no-failover"),
    Cause("state-lost",         "cluster", "no-failover"),
    Cause("no-home",            "group",   "clients"),
    Cause("group-down",         "group",   "clients",       "explain-group", "group show {group}", view="events"),
    Cause("group-pending",      "group",   "clients",       "wait", view="events"),
    Cause("no-real-server",     "subject", "clients",       "real-servers", "lb status"),
    Cause("past-split-brain",   "subject", "data",          "check-data", "alert ack {group}", view="events"),
    Cause("real-server",        "subject", "redundancy",    "real-servers", "lb status"),
    Cause("balancer",           "subject", "clients",       command="lb status"),
    Cause("disk",               "node",    "disk",          "disk"),
    Cause("disk-full",          "node",    "disk-full",     "disk-full"),
    Cause("disk-unlisted",      "group",   "no-failover",   command="fence list"),
    Cause("disk-reserved",      "subject", "redundancy"),
    Cause("disk-lock",          "node",    "redundancy",    command="fence list"),
    Cause("no-carrier",         "links",   "redundancy",    view="links"),
    Cause("link",               "links",   "link",          "link", "link list", view="links"),
    Cause("interface",          "links",   "redundancy",    view="links"),
    Cause("ping",               "cluster", "ping",          "ping", view="links"),
    Cause("fence-device",       "cluster", "fence-device",  "fence-device", "fence test", view="fencing"),
    Cause("fence-fallback",     "cluster", "redundancy",    "fence-device", "fence test", view="fencing"),
    Cause("watchdog",           "node",    "fence-device"),
    Cause("tunnel",             "cluster", "no-changes",    command="system firewall"),
    Cause("forced-quorum",      "cluster", "no-failover"),
    Cause("config-diverged",    "cluster", "no-failover",   command="config history"),
    Cause("config-refused",     "cluster", "refused",       command="config check"),
    Cause("config",             "cluster", "later"),
    Cause("membership",         "cluster", "no-failover"),
    Cause("secret",             "cluster", "later"),
    Cause("patroni-password",   "node",    "no-switchover", command="config check"),
    Cause("old-keys",           "cluster", "old-keys",      command="cluster rotate-key"),
    Cause("restart",            "node",    "later"),
    Cause("unit",               "node",    "later"),
    Cause("alert-delivery",     "cluster", "no-alerts",     command="alert test"),
    Cause("state-file",         "node",    "records"),
    Cause("disagreement",       "cluster", "later",         view="links"),
    Cause("roll-stopped",       "cluster", "roll",          "resume-roll", "cluster roll --follow", view="roll"),
    Cause("node-stopped",       "subject", "redundancy",    "start-node"),
    Cause("standby-stopped",    "subject", "redundancy",    "await-standby"),
    Cause("node-joining",       "subject", "redundancy",    "wait"),
    Cause("node-unknown",       "subject", "unverified",    "wait"),
    Cause("standby",            "subject", "redundancy",    "online", verb="online"),
    Cause("maintenance",        "cluster", "no-failover",   "end-maintenance", "maintenance off"),
    Cause("no-failover",        "cluster", "none"),
    Cause("peer-report",        "node",    "unknown",       "ask-peer"),
    Cause("unverified",         "cluster", "unverified",    "wait"),
    Cause("other",              "subject", "unknown"),
)}
# fmt: on


class AlarmKind(Struct, frozen=True):
    """What an alarm or health problem means.

    Attributes:
        cause: The key in `CAUSES` of the incident that it forms, unless it `follows` another.
        severity: Its severity, unless the code that raises it knows a special case.
        flag: How heartbeats tell the peers about it; "" if they notice it themselves, or hbcored does not raise it.
        delay_s: How long it must last before an alert is sent; None if it sends none.
        follows: The incidents of which it is only a consequence, while there is one.
            "contact": Any loss of contact.
            "isolation": The loss of all other nodes, of quorum, or of the node that it concerns.
            "replica": The loss of the node that has the other DRBD replica.
            "node": The loss of the node that is its subject.
            "outage": A fault of its group, a loss of contact, or a fault of a group on which it depends.
            "redundancy": A fault of its group, or anything that keeps a node from taking over.
            "group": A fault of any group.
        is_redundancy_only: It is urgent, but by itself only a warning for the health verdict. If a service is affected
            too, the state of its group makes the verdict critical.
        is_outage: It means that a failover has failed, which is as bad as a group that is down.
        is_peer_alive: It means that a node without heartbeats still answers, and may be serving the group.
        is_summary: It stands for the alarms of a peer whose details are not known.
        is_restatement: It only repeats what an alarm of the same incident says better.
        is_part_of_join: A node that has just joined may have it for a moment.
        is_migratable: It does not prevent a migration to Pacemaker, which carries the condition over.
    """

    cause: str
    severity: AlarmSeverity
    flag: SummaryFlag
    delay_s: float | None
    follows: Consequence = ""
    is_redundancy_only: bool = False
    is_outage: bool = False
    is_peer_alive: bool = False
    is_summary: bool = False
    is_restatement: bool = False
    is_part_of_join: bool = False
    is_migratable: bool = False


AT_ONCE, SOON, LATER = 1.0, 5.0, 60.0  # alert delays in seconds
_SUMMARY = AlarmKind("peer-report", "warning", "", None, is_summary=True, is_migratable=True)
_DUPLICATE_NAME = AlarmKind("duplicate-name", "critical", "host", SOON)
_UNVERIFIED = AlarmKind("unverified", "warning", "", None)

# An entry "why-BLOCKER" makes hbcored raise an alarm for a group that cannot start because of that blocker.
# fmt: off
ALARMS: dict[str, AlarmKind] = {
    # Contact between nodes, the most specific cause first
    INCOMPATIBLE_VERSION:           AlarmKind("node-lost", "critical", "contact", SOON, is_redundancy_only=True),
    "alarm-left-blocked":           AlarmKind("node-lost", "critical", "contact", AT_ONCE, is_redundancy_only=True),
    "alarm-no-heartbeat":           AlarmKind("node-lost", "critical", "contact", SOON, is_redundancy_only=True),
    "alarm-no-majority":            AlarmKind("no-quorum", "critical", "contact", SOON),
    "pcmk-why-no-quorum":           AlarmKind("no-quorum", "critical", "", SOON),
    "health-quorum":                AlarmKind("no-quorum", "critical", "", None, is_restatement=True),
    "alarm-fence-failed":           AlarmKind("node-lost", "critical", "host", SOON, is_outage=True),
    "alarm-not-confirmed-off":      AlarmKind("node-lost", "critical", "host", SOON, is_outage=True),
    "alarm-lost-node":              AlarmKind("node-lost", "critical", "contact", AT_ONCE, is_redundancy_only=True),
    "alarm-lost-node-quorum":       AlarmKind("node-lost", "critical", "contact", AT_ONCE, is_redundancy_only=True),
    "alarm-node-not-seen":          AlarmKind("node-lost", "critical", "contact", LATER, is_redundancy_only=True),
    "alarm-one-way":                AlarmKind("node-lost", "warning", "contact", LATER),
    "pcmk-node-unclean":            AlarmKind("node-lost", "critical", "", SOON),
    "pcmk-node-fencing":            AlarmKind("node-lost", "critical", "", SOON),
    "pcmk-why-no-dc":               AlarmKind("no-coordinator", "critical", "", SOON, "contact"),
    "split-partition":              AlarmKind("disagreement", "critical", "", None, "contact", is_redundancy_only=True),
    "split-partial-partition":      AlarmKind("disagreement", "critical", "", None, "contact", is_redundancy_only=True),
    "split-one-way":                AlarmKind("disagreement", "warning", "", None, "contact"),
    "split-location-mismatch":      AlarmKind("disagreement", "warning", "", None, "contact"),
    "why-vip-answers":              AlarmKind("group-down", "critical", "group", SOON, "contact", is_peer_alive=True),
    "why-host-answers":             AlarmKind("group-down", "critical", "group", SOON, "contact", is_peer_alive=True),
    "why-fencing-withheld":         AlarmKind("group-down", "critical", "group", SOON, "contact", is_peer_alive=True),
    "why-still-answers":            AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-started-alone":            AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-node-list-differs":        AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-timing-unconfirmed":       AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-ping-target-lost":         AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-home-absent":              AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-home-unconfirmed":         AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-no-home":                  AlarmKind("no-home", "critical", "group", SOON),
    "why-takeover-scheduled":       AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-unfenced":                 AlarmKind("group-down", "critical", "group", SOON, "contact"),
    "why-one-way":                  AlarmKind("state-unknown", "warning", "group", LATER, "contact"),
    "maintenance-owner-lost":       AlarmKind("group-down", "critical", "group", SOON, "contact", is_outage=True),
    # Nodes
    "alarm-unmanaged":              AlarmKind("unmanaged-node", "critical", "host", SOON),
    "pcmk-not-responding":          AlarmKind("unmanaged-node", "critical", "", SOON),
    "alarm-duplicate-node-name":    _DUPLICATE_NAME,
    "alarm-duplicate-node-ignored": _DUPLICATE_NAME,
    "alarm-join-refused":           _DUPLICATE_NAME,
    "alarm-forced-quorum":          AlarmKind("forced-quorum", "warning", "host", LATER),
    "alarm-disk":                   AlarmKind("disk", "critical", "", SOON, is_redundancy_only=True),  # has own flags
    "alarm-disk-full":              AlarmKind("disk-full", "warning", "host", LATER),
    "record-unwritable":            AlarmKind("state-file", "warning", "host", LATER),
    "state-damaged":                AlarmKind("state-file", "warning", "host", LATER),
    STATE_LOST:                     AlarmKind("state-lost", "critical", "host", SOON),
    "split-brain-damaged":          AlarmKind("state-file", "warning", "host", LATER),
    "last-served-damaged":          AlarmKind("state-file", "warning", "host", LATER),
    "key-holders-damaged":          AlarmKind("state-file", "warning", "host", LATER),
    "incarnation-damaged":          AlarmKind("state-file", "warning", "host", LATER),
    "alarm-disk-lock":              AlarmKind("disk-lock", "critical", "host", SOON, is_redundancy_only=True),
    "alarm-watchdog":               AlarmKind("watchdog", "warning", "host", LATER),
    "alarm-restart-would-fail":     AlarmKind("restart", "critical", "host", SOON, is_redundancy_only=True),
    "alarm-hostname-changed":       AlarmKind("restart", "warning", "host", LATER),
    "alarm-ha-cf-invalid":          AlarmKind("restart", "warning", "host", LATER),
    "alarm-unit-helper":            AlarmKind("unit", "warning", "host", LATER),
    "alarm-unit-order":             AlarmKind("unit", "warning", "host", LATER),
    "alarm-unit-enabled":           AlarmKind("unit", "warning", "host", LATER),
    "alarm-unit-gates-failed":      AlarmKind("unit", "warning", "host", LATER),
    "alarm-unit-ungated":           AlarmKind("unit", "warning", "host", LATER),
    "alarm-unit-unusable":          AlarmKind("unit", "warning", "host", LATER),
    "alarm-units-unchecked":        AlarmKind("unit", "warning", "host", LATER),
    # It sends no alert, which would fail in the same way.
    "alarm-alert-delivery":         AlarmKind("alert-delivery", "warning", "host", None, "isolation",
                                              is_migratable=True),
    "health-node":                  AlarmKind("node-stopped", "warning", "", None, "node", is_restatement=True),
    "health-standby":               AlarmKind("standby", "warning", "", None, is_migratable=True),
    "health-maintenance":           AlarmKind("maintenance", "warning", "", None),
    GROUP_IN_MAINTENANCE:           AlarmKind("maintenance", "warning", "", None, is_restatement=True),
    GROUP_DOWN_IN_MAINTENANCE:      AlarmKind("maintenance-down", "warning", "", None, is_restatement=True),
    # Links, ping nodes and fence devices
    "alarm-carrier":                AlarmKind("no-carrier", "warning", "group", LATER, "isolation"),
    "alarm-link":                   AlarmKind("link", "warning", "contact", LATER),
    "pcmk-link":                    AlarmKind("link", "warning", "", LATER),
    "health-link":                  AlarmKind("link", "warning", "", None, "contact", is_restatement=True),
    "alarm-tunnel":                 AlarmKind("tunnel", "warning", "host", LATER),
    "alarm-interface-missing":      AlarmKind("interface", "warning", "host", LATER),
    "alarm-ping-unreachable":       AlarmKind("ping", "warning", "ping", LATER, "isolation"),
    "alarm-ping-flapping":          AlarmKind("ping", "warning", "ping", LATER, "isolation"),
    "health-ping":                  AlarmKind("ping", "warning", "", None, "isolation", is_restatement=True),
    "alarm-fence-device":           AlarmKind("fence-device", "warning", "fence-device", LATER, "isolation"),
    "alarm-fence-ineffective":      AlarmKind("fence-device", "warning", "fence-device", LATER),
    "alarm-fence-redundancy":       AlarmKind("fence-fallback", "warning", "fence-device", LATER, "isolation"),
    "health-fence-device":          AlarmKind("fence-device", "warning", "", None, "contact"),
    "pcmk-gap-node":                AlarmKind("fence-device", "warning", "", LATER, "contact"),
    # Configuration. Those without a delay are expected during a change.
    "alarm-config-diverged":        AlarmKind("config-diverged", "critical", "diverged", SOON),
    "alarm-config-refused":         AlarmKind("config-refused", "critical", "host", SOON),
    "alarm-config-lost":            AlarmKind("config", "warning", "host", LATER),
    "alarm-members-edited":         AlarmKind("config", "warning", "host", LATER),
    "alarm-config-unloaded":        AlarmKind("config", "warning", "host", LATER),
    "alarm-config-awaited":         AlarmKind("config", "warning", "host", LATER),
    "config-sync-failed":           AlarmKind("config", "warning", "host", LATER),
    "alarm-config-invalid":         AlarmKind("config", "warning", "", LATER),
    "why-edited-here":              AlarmKind("config", "warning", "group", LATER),
    "alarm-config-needs-operator":  AlarmKind("config", "warning", "", None),
    "alarm-config-edited":          AlarmKind("config", "warning", "", None),
    "alarm-config-outdated":        AlarmKind("config", "warning", "", None, is_part_of_join=True),
    "alarm-config":                 AlarmKind("config", "warning", "", None),
    "why-config-differs":           AlarmKind("config", "warning", "group", None),
    "alarm-membership-change":      AlarmKind("membership", "warning", "", None),
    "alarm-keys-not-rotated":       AlarmKind("old-keys", "warning", "host", LATER),
    "alarm-secret-differs":         AlarmKind("secret", "warning", "host", LATER),
    # Critical, because warnings send no alerts while a node is in standby.
    ROLL_STOPPED:                   AlarmKind("roll-stopped", "critical", "host", SOON, is_redundancy_only=True),
    "alarm-migration":              AlarmKind("migration", "warning", "host", LATER, is_migratable=True),
    "pcmk-why-no-device":           AlarmKind("cluster-blocked", "warning", "", LATER),
    "pcmk-why-stop-all":            AlarmKind("cluster-blocked", "warning", "", LATER),
    # Groups
    "split-brain-exclusive":        AlarmKind("split-brain", "critical", "", None),
    "split-brain-non-exclusive":    AlarmKind("split-brain", "critical", "", None),
    "both-hold":                    AlarmKind("split-brain", "critical", "group", SOON),
    "alarm-duplicate":              AlarmKind("split-brain", "critical", "group", SOON),
    "alarm-split-brain":            AlarmKind("past-split-brain", "critical", "group", SOON),
    "alarm-several-leaders":        AlarmKind("split-brain", "critical", "group", SOON),
    "alarm-disk-in-use":            AlarmKind("disk-in-use", "critical", "group", SOON),
    "alarm-disk-not-released":      AlarmKind("disk-not-released", "warning", "group", SOON),
    "group-blocked":                AlarmKind("stop-failed", "critical", "group", SOON),
    "why-stop-fails":               AlarmKind("stop-failed", "warning", "group", LATER),
    "vip-conflict":                 AlarmKind("address-conflict", "critical", "group", SOON),
    "vip-conflict-director":        AlarmKind("address-conflict", "critical", "group", SOON),
    "why-vip-foreign":              AlarmKind("address-conflict", "critical", "group", SOON),
    "alarm-share":                  AlarmKind("share", "critical", "group", SOON),
    "alarm-data-disk-full":         AlarmKind("data-disk-full", "warning", "group", SOON),
    "alarm-data-disk-slow":         AlarmKind("data-disk-writes", "warning", "group", SOON),
    "alarm-data-disk-read-only":    AlarmKind("data-disk-writes", "warning", "group", SOON),
    "why-address-on-port":          AlarmKind("cannot-run", "critical", "group", SOON),
    "why-address-no-subnet":        AlarmKind("cannot-run", "warning", "group", LATER),
    "why-address-no-prefix":        AlarmKind("cannot-run", "warning", "group", LATER),
    "why-address-ipv6-off":         AlarmKind("cannot-run", "warning", "group", LATER),
    "why-address-device-down":      AlarmKind("cannot-run", "warning", "group", LATER, "isolation"),
    "alarm-disk-reserved":          AlarmKind("disk-reserved", "warning", "host", LATER),
    "alarm-disk-unlisted":          AlarmKind("disk-unlisted", "warning", "group", LATER),
    "alarm-disk-missing":           AlarmKind("cannot-run", "warning", "group", LATER),
    "why-sbd-stopped":              AlarmKind("cannot-run", "warning", "group", LATER),
    "alarm-not-installed":          AlarmKind("cannot-run", "warning", "group", LATER),
    "why-script-missing-here":      AlarmKind("cannot-run", "warning", "group", LATER),
    "why-secret-missing-here":      AlarmKind("cannot-run", "warning", "group", LATER),
    "why-start-failed-here":        AlarmKind("service-failed", "critical", "group", SOON, is_redundancy_only=True),
    "why-start-failed-peer":        AlarmKind("service-failed", "critical", "group", SOON),
    "alarm-no-failover-target":     AlarmKind("service-failed", "warning", "group", LATER),
    "alarm-failed-earlier":         AlarmKind("service-failed", "warning", "group", LATER),
    "pcmk-failed":                  AlarmKind("service-failed", "warning", "", LATER),
    "failures-counted":             AlarmKind("service-failed", "warning", "", None),  # not a health problem
    "alarm-failure-ignored":        AlarmKind("failure-ignored", "critical", "group", SOON),
    "alarm-no-leader":              AlarmKind("no-leader", "critical", "group", SOON),
    "alarm-standby-leader":         AlarmKind("standby-leader", "critical", "group", SOON),
    "alarm-offline-leader":         AlarmKind("offline-leader", "critical", "group", SOON),
    "pcmk-no-primary":              AlarmKind("no-leader", "critical", "", 20.0, "contact"),  # outlasts a switchover
    "pcmk-demoted":                 AlarmKind("no-leader", "warning", "", LATER),
    "pcmk-few-primaries":           AlarmKind("instances", "warning", "", LATER),
    "pcmk-instances":               AlarmKind("instances", "warning", "", 300.0),  # as GROUP_PENDING
    "alarm-check-stopped":          AlarmKind("check-failed", "critical", "group", SOON),
    "alarm-check-active":           AlarmKind("check-failed", "critical", "group", SOON),
    "alarm-resource-check":         AlarmKind("check-failed", "critical", "group", SOON),
    "alarm-check-standby":          AlarmKind("standby-check", "warning", "group", LATER),
    "alarm-stray-copy":             AlarmKind("stray-copy", "warning", "group", LATER),
    "why-unlisted":                 AlarmKind("state-unknown", "critical", "group", SOON),
    "why-unprobed":                 AlarmKind("state-unknown", "warning", "group", LATER, "contact"),
    "alarm-group-state-unknown":    AlarmKind("state-unknown", "warning", "group", LATER),
    "status-not-stopped":           AlarmKind("state-unknown", "warning", "group", LATER),
    "why-failback-damped":          AlarmKind("flapping", "warning", "group", LATER),
    "stop-slow":                    AlarmKind("slow-stop", "warning", "group", LATER),
    "status-unusable":              AlarmKind("unmonitored", "warning", "group", LATER),
    "pcmk-monitor-disabled":        AlarmKind("unmonitored", "warning", "", LATER),
    "pcmk-monitor-missing":         AlarmKind("unmonitored", "warning", "", LATER),
    "alarm-hook-failed":            AlarmKind("hook-failed", "warning", "group", LATER),
    "alarm-change-incomplete":      AlarmKind("change-incomplete", "warning", "group", None),
    "alarm-suspended":              AlarmKind("suspended", "warning", "", None),
    "health-resource-disabled":     AlarmKind("disabled", "warning", "", None, is_migratable=True),
    "alarm-start-slow":             AlarmKind("slow-start", "warning", "group", SOON),
    "alarm-network-awaited":        AlarmKind("group-down", "critical", "group", SOON, "outage"),
    "alarm-group-overdue":          AlarmKind("group-down", "critical", "group", SOON, "outage"),
    # These delays are longer than an ordinary move, a failover with fencing, and a slow service's start, respectively.
    GROUP_DOWN:                     AlarmKind("group-down", "critical", "", 20.0, "outage", is_outage=True),
    GROUP_OWNER_LOST:               AlarmKind("group-down", "critical", "", 60.0, "outage", is_outage=True),
    GROUP_PENDING:                  AlarmKind("group-pending", "warning", "", 300.0, "outage"),
    "failover-no-standby":          AlarmKind("no-failover", "warning", "", None, "redundancy", is_migratable=True),
    "failover-no-votes":            AlarmKind("no-failover", "warning", "", None, "redundancy"),
    "failover-unmanaged":           AlarmKind("no-failover", "warning", "", None, "redundancy"),
    "pcmk-failover-blocked":        AlarmKind("no-failover", "warning", "", None, "redundancy"),
    "pcmk-why-orphan":              AlarmKind("no-failover", "warning", "", None),
    # Maintenance. Those without a delay are as planned.
    "maintenance-duplicate":        AlarmKind("split-brain", "warning", "group", LATER),
    "maintenance-partly-moved":     AlarmKind("maintenance-stuck", "warning", "group", LATER),
    "maintenance-unaccounted":      AlarmKind("maintenance-stuck", "warning", "group", LATER),
    "maintenance-probing":          AlarmKind("maintenance-stuck", "warning", "group", LATER),
    "maintenance-adopting":         AlarmKind("maintenance-stuck", "warning", "group", LATER),
    "maintenance-pending":          AlarmKind("maintenance-stuck", "warning", "group", LATER),
    "maintenance-not-running":      AlarmKind("maintenance", "warning", "group", None),
    "maintenance-partly-running":   AlarmKind("maintenance", "warning", "group", None),
    "maintenance-running":          AlarmKind("maintenance", "warning", "group", None),
    "pcmk-why-maintenance":         AlarmKind("maintenance", "warning", "", None),
    # DRBD
    "alarm-drbd-split-brain":       AlarmKind("drbd-split-brain", "critical", "group", SOON),
    "alarm-drbd-no-data":           AlarmKind("drbd-blocked", "critical", "group", SOON),
    "alarm-drbd-no-eligible-node":  AlarmKind("drbd-blocked", "critical", "group", SOON),
    "alarm-drbd-suspended":         AlarmKind("drbd-blocked", "critical", "group", SOON),
    "alarm-drbd-promotion-waits":   AlarmKind("drbd-blocked", "critical", "group", SOON),
    "alarm-drbd-disconnected":      AlarmKind("replication", "warning", "group", LATER, "replica"),
    "alarm-drbd-standalone":        AlarmKind("replication", "warning", "group", LATER),
    "alarm-drbd-down":              AlarmKind("replication", "warning", "group", LATER),
    "alarm-drbd-diskless":          AlarmKind("replication", "warning", "group", LATER),
    "alarm-drbd-resync":            AlarmKind("replication", "warning", "group", LATER),
    "alarm-drbd-not-in-sync":       AlarmKind("replication", "warning", "group", LATER),
    "alarm-drbd-blocks-differ":     AlarmKind("replication", "warning", "group", LATER),
    "alarm-drbd-unknown":           AlarmKind("replication", "warning", "group", LATER),
    "alarm-drbd-config":            AlarmKind("replication", "warning", "group", LATER),
    "health-drbd":                  AlarmKind("replication", "warning", "", None, "replica", is_restatement=True),
    # Patroni
    "alarm-patroni-blocked":        AlarmKind("patroni", "critical", "group", 20.0),  # outlasts a switchover
    "alarm-patroni-async":          AlarmKind("patroni", "warning", "group", LATER),
    "alarm-patroni-paused":         AlarmKind("patroni", "warning", "group", LATER),
    "alarm-patroni-no-replica":     AlarmKind("patroni", "warning", "group", LATER),
    "alarm-patroni-member":         AlarmKind("patroni", "warning", "group", LATER),
    "alarm-patroni-watchdog":       AlarmKind("patroni", "warning", "group", LATER),
    "alarm-patroni-password":       AlarmKind("patroni-password", "warning", "host", LATER),
    "alarm-patroni-unlisted":       AlarmKind("patroni", "warning", "group", LATER),
    "alarm-patroni-unknown":        AlarmKind("patroni", "warning", "group", LATER),
    # Load balancers
    "alarm-no-real-server":         AlarmKind("no-real-server", "critical", "balancer", SOON),
    "alarm-no-real-server-standby": AlarmKind("real-server", "warning", "balancer", LATER),
    "alarm-real-server":            AlarmKind("real-server", "warning", "balancer", LATER),
    "alarm-director":               AlarmKind("balancer", "warning", "balancer", LATER),
    # What a peer's heartbeats say about its alarms. It sends the alerts for them itself, unless it is a witness.
    "peer-alarm-contact":           replace(_SUMMARY, cause="link", follows="contact", is_part_of_join=True),
    "peer-alarm-ping":              replace(_SUMMARY, cause="ping"),
    "peer-alarm-fence-device":      replace(_SUMMARY, cause="fence-device"),
    "peer-alarm-config-diverged":   replace(_SUMMARY, cause="config-diverged", severity="critical"),
    "peer-alarm-group":             replace(_SUMMARY, follows="group"),
    "peer-alarm-group-critical":    replace(_SUMMARY, follows="group", severity="critical"),
    "peer-alarm-host":              replace(_SUMMARY, delay_s=LATER),
    "peer-alarm-host-critical":     replace(_SUMMARY, delay_s=SOON, severity="critical"),
    "peer-alarm-load-balancer":     _SUMMARY,
    "peer-alarm-no-real-server":    replace(_SUMMARY, severity="critical"),
    # Checks without a result
    "unverified-disk":              _UNVERIFIED,
    "unverified-fencing":           _UNVERIFIED,
    "unverified-check":             _UNVERIFIED,
    "unverified-monitor":           _UNVERIFIED,
    "unverified-drbd":              _UNVERIFIED,
    "unverified-director":          _UNVERIFIED,
    "unverified-peer":              _UNVERIFIED,
}
# fmt: on
_FROM_NEWER_RELEASE = AlarmKind("other", "warning", "host", LATER)


class RaiseAlarm(Protocol):
    """Raises one of hbcored's alarms. `args` are those of the message `code`.

    `since_ns` is when the problem began on the daemon's clock, or 0 for when it was first raised.
    """

    def __call__(
        self, code: str, subject: str, since_ns: int = 0, severity: AlarmSeverity | None = None, /, **args: str
    ) -> None: ...


def get_alarm_kind(code: str) -> AlarmKind:
    """Return the definition of a code that a node has reported. That node may run a release with further alarms."""
    return ALARMS.get(code, _FROM_NEWER_RELEASE)


def make_alarm(
    code: str, text: str, since: float, subject: str = "", *, node: str = "", severity: AlarmSeverity | None = None
) -> Alarm:
    """Build an alarm. The arguments are the fields of `Alarm`; `severity` overrides that of its definition.

    Raises:
        KeyError: `ALARMS` has no entry for `code`.
    """
    kind = ALARMS[code]
    return Alarm(code=code, text=text, since=since, subject=subject, severity=severity or kind.severity, node=node)
