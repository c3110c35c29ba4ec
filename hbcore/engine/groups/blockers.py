"""The reasons why a group cannot run on a node, and the sets of reasons that are treated alike.

`hbcore.engine.policy.eligibility` determines which blocker applies. Problems with the local host have additional
codes, which are reported in `GroupEnvironment.problem`.
"""

from __future__ import annotations

from enum import StrEnum


class Blocker(StrEnum):
    """A reason why a group cannot run on a node. Each value has a message `why-VALUE` in `hbcore.messages`."""

    WITNESS = "witness-here"  # this node only votes
    EXCLUDED = "node-excluded"  # the group is limited to other nodes
    DUPLICATE_NAME = "duplicate-name"  # another host uses this node's name
    LEAVING = "leaving"  # hbcored is shutting down
    STOPPED = "stopped-by-operator"
    OMITTED = "omitted"
    MAINTENANCE = "maintenance"  # the group is in maintenance (hbcore.engine.policy.maintenance)
    NODE_MAINTENANCE = "node-maintenance"
    STANDBY_HERE = "standby-here"
    FAILED_HERE = "start-failed-here"
    CUT_OFF = "isolated-here"  # this node cannot reach the group's network, but another eligible node can
    NO_CARRIER = "no-carrier"  # one of the group's interfaces has no carrier here, and another node is eligible
    # Health checks (hbcore.engine.policy.health).
    CHECK_FAILED = "check-failed-here"
    CHECK_UNKNOWN = "check-unknown-here"
    NOT_LEADER = "not-leader-here"  # only a leader check fails
    CHECK_PENDING = "check-pending"  # a first result that is still due may decide where the group starts
    LESS_HEALTHY = "less-healthy"  # an eligible peer passes the checks, and this node does not
    # DRBD (hbcore.engine.policy.replication_rules).
    REPLICA_UNKNOWN = "replica-unknown"  # its state cannot be read
    REPLICA_SPLIT_BRAIN = "replica-split-brain"
    REPLICA_UNUSABLE = "replica-unusable"  # Inconsistent or Diskless
    REPLICA_STALE = "replica-stale"  # Outdated, or disconnected while the peer runs the group
    REPLICA_UNVERIFIED = "replica-unverified"  # Consistent: it has not met its peer since it was attached
    REPLICA_UNCONFIRMED = "replica-unconfirmed"  # disconnected, and DRBD's configuration cannot rule out stale data
    REPLICA_PEER_UNFENCED = "replica-peer-unfenced"  # the peer can be neither outdated nor fenced
    TAKEOVER_SCHEDULED = "takeover-scheduled"  # the lost owner is awaited (hbcore.engine.policy.delayed_takeover)
    # Manual failover (hbcore.engine.policy.home).
    NOT_HOME = "not-home"  # another node is the group's home
    HOME_ABSENT = "home-absent"  # the same, and that node is unreachable
    NO_HOME = "no-home"
    HOME_UNCONFIRMED = "home-unconfirmed"  # this node of a pair is the home, unless it has missed a command
    AFTER = "waits-for-group"  # AFTER, TOGETHER and APART are constraints (hbcore.engine.policy.constraints)
    TOGETHER = "follows-group"
    APART = "keeps-apart"
    DEPENDENT = "dependent-cannot-run"  # a group that runs with it cannot run there (hbcore.engine.policy.influence)
    UNLISTED = "unlisted"  # a node that was removed from the node list may still run the group
    UNPROBED = "unprobed"  # another server has not established that the exclusive group is stopped there
    ACTIVE_ELSEWHERE = "active-elsewhere"  # a node other than the owner has not stopped the exclusive group
    CHANGE_PENDING = "change-pending"  # a change of its resources has yet to be applied on this node
    FENCING = "being-fenced"  # a fence command for the node may have been sent, and its result is not known yet
    STILL_ANSWERS = "still-answers"  # a node that an operator confirmed off answers for the group's address
    HOST_NOT_INSPECTED = "host-unseen"  # this host has not been inspected for the active definition yet
    CONFIG_DIFFERS = "config-differs"  # the node is outdated, or its definition of the group is disputed
    STATE_LOST = "state-lost"  # the exclusive group may have been stopped; see `OverrideSet.is_lost`
    UNFENCED = "unfenced"  # quorum is forced, and an absent node is neither fenced nor confirmed off
    STARTED_ALONE = "started-alone"  # a node of a pair has not heard its peer since it started
    PEER_LEFT = "peer-left"
    PEER_LOST = "peer-lost"
    PEER_ONE_WAY = "peer-not-two-way"
    PEER_NO_QUORUM = "peer-no-quorum"  # forced quorum applies only to the node on which it was forced
    PEER_STANDBY = "peer-standby"
    PEER_NOT_READY = "peer-not-ready"
    PEER_FAILED = "start-failed-peer"
    PEER_ISOLATED = "peer-isolated"  # the peer's connectivity check fails
    PEER_CHECK_FAILED = "check-failed-peer"
    PEER_CHECK_UNKNOWN = "check-unknown-peer"
    PEER_NOT_LEADER = "not-leader-peer"
    PEER_REPLICA_NOT_IN_SYNC = "peer-replica-not-in-sync"


class Obstacle(StrEnum):
    """What a claim, a start or a fence waits for, other than a `Blocker`. Each value has a message `why-VALUE`."""

    PROBING_RESOURCES = "probing-resources"
    STOPPING = "stopping"
    CATCHING_UP = "catching-up"  # see `eligibility.is_catching_up`
    HOME_UNSETTLED = "home-unsettled"  # see `home.is_settled`
    OWNERSHIP_UNVERIFIED = "ownership-unverified"
    LEFT_TO_PEER = "left-to-peer"  # a live peer owns the group, or may claim it first
    CLAIMING = "claiming-now"
    # Two nodes.
    INITDEAD = "initdead"
    UNREADABLE = "unreadable"
    ONE_WAY = "one-way"
    PEER_LATE = "peer-late"
    PROBING_ADDRESS = "probing"
    ADDRESS_ANSWERS = "vip-answers"
    ADDRESS_FOREIGN = "vip-foreign"
    HOST_ANSWERS = "host-answers"
    PING_TARGET_LOST = "ping-target-lost"
    PING_TARGET_UNSTABLE = "ping-target-unstable"
    NODE_LIST_DIFFERS = "node-list-differs"
    TIMING_UNCONFIRMED = "timing-unconfirmed"
    PEER_PROBING = "peer-probing"
    PEER_STOPPING = "waits-for-stop"
    PEER_CLAIMS = "peer-claim"
    LESS_PREFERRED = "less-preferred-waits"
    # Majority mode.
    NO_MAJORITY = "no-majority"
    ABSTAINING = "vote-pending"
    TOO_FEW_VOTES = "too-few-votes"
    OWNER_MAY_SERVE = "owner-may-serve"
    # The proof that a lost owner is off.
    NEEDS_PROOF = "waits-for-fencing"
    GRACE_PERIOD = "grace-period"
    FENCING = "fencing"
    FENCING_WITHHELD = "fencing-withheld"  # two nodes: the host of the silent peer still answers
    SUCCESSORS_IN_STANDBY = "fencing-awaits-online"
    NO_SUCCESSOR = "fencing-no-successor"
    # A stop has failed on a live peer.
    PEER_BLOCKED = "peer-blocked"
    PEER_NEEDED = "peer-needed"  # it is not fenced, because the cluster cannot do without it
    PEER_SPARED = "peer-spared"  # this node does not fence it, because the nodes could fence each other in turn


# Codes reported in GroupEnvironment.problem.
DISK_LOCKED = "disk-locked"  # a disk that failed to respond once is no reason to stop the group
EDITED_HERE = "edited-here"  # hbcored started with an uncommitted edit of the exclusive group
SBD_STOPPED = "sbd-stopped"  # fence_sbd would report success without resetting this node, so a running group moves
SCRIPT_MISSING = "script-missing-here"  # the script may be in the middle of an update, and a stop needs it too
SECRET_MISSING = "secret-missing-here"  # the daemon remembers the last value for a running group
# An address cannot be placed. A network manager causes these for a moment, by removing the node's own addresses.
NETWORK_PROBLEMS = frozenset(
    {
        "address-no-device",
        "address-no-subnet",
        "address-no-prefix",
        "address-device-down",
        "address-on-port",
        "address-ipv6-off",
    }
)

# An exclusive group may still be running on another node.
NOT_STOPPED_BLOCKERS = frozenset({Blocker.UNPROBED, Blocker.ACTIVE_ELSEWHERE, Blocker.UNFENCED, Blocker.CHANGE_PENDING})
# These prevent a start, but do not stop a running group.
START_ONLY_BLOCKERS = frozenset(
    {
        Blocker.HOST_NOT_INSPECTED,
        Blocker.CONFIG_DIFFERS,
        Blocker.STATE_LOST,
        Blocker.MAINTENANCE,
        Blocker.NODE_MAINTENANCE,
        Blocker.DUPLICATE_NAME,
        Blocker.AFTER,
        Blocker.UNLISTED,
        Blocker.FENCING,
        Blocker.STILL_ANSWERS,
        Blocker.CHECK_UNKNOWN,
        *NOT_STOPPED_BLOCKERS,
        DISK_LOCKED,
        EDITED_HERE,
        SCRIPT_MISSING,
        SECRET_MISSING,
    }
)
# These can be resolved by moving other groups.
CONSTRAINT_BLOCKERS = frozenset({Blocker.AFTER, Blocker.TOGETHER, Blocker.APART})
# The group stays down until its home returns, or an operator names a node with `hbctl group move`.
STRANDED_BLOCKERS = frozenset({Blocker.HOME_ABSENT, Blocker.NO_HOME, Blocker.HOME_UNCONFIRMED})
# A command that makes the node the group's home lifts these.
HOME_BLOCKERS = STRANDED_BLOCKERS | {Blocker.NOT_HOME}
# Peers derive these from `GroupReport.health`, so they do not affect `GroupReport.ready`.
LOCAL_CHECK_BLOCKERS = frozenset(
    {Blocker.CHECK_FAILED, Blocker.CHECK_UNKNOWN, Blocker.CHECK_PENDING, Blocker.LESS_HEALTHY, Blocker.NOT_LEADER}
)
# `hbctl drbd promote` lifts these.
STALE_DATA_BLOCKERS = frozenset({Blocker.REPLICA_STALE, Blocker.REPLICA_UNVERIFIED, Blocker.REPLICA_UNCONFIRMED})
# A node's copy of the data is not known to be current, and will not be until DRBD has reconnected and resynced.
REPLICA_BLOCKERS = frozenset(
    {*STALE_DATA_BLOCKERS, Blocker.REPLICA_SPLIT_BRAIN, Blocker.REPLICA_UNUSABLE, Blocker.PEER_REPLICA_NOT_IN_SYNC}
)
FOLLOWER_BLOCKERS = frozenset({Blocker.NOT_LEADER, Blocker.PEER_NOT_LEADER})  # removed by the service's own election
STANDBY_BLOCKERS = frozenset({Blocker.STANDBY_HERE, Blocker.PEER_STANDBY})  # removed by `hbctl online`
FAILURE_BLOCKERS = frozenset({Blocker.FAILED_HERE, Blocker.PEER_FAILED})  # removed by `hbctl group cleanup`
# This node waits for another one to start the group, or to fence its owner.
AWAITS_OTHER_NODES = frozenset(
    {
        Blocker.WITNESS,
        Blocker.EXCLUDED,
        Obstacle.LEFT_TO_PEER,
        Obstacle.FENCING,
        Obstacle.FENCING_WITHHELD,
        Obstacle.GRACE_PERIOD,
        Obstacle.NEEDS_PROOF,
        Obstacle.NO_SUCCESSOR,
        Obstacle.SUCCESSORS_IN_STANDBY,
    }
)
