"""The expected severity, kind and arguments of each event that the engine logs.

The `single_node` and `two_nodes` helpers pass every logged event to `assert_valid_event`.
"""

from __future__ import annotations

import re
import string

from hbcore.engine.policy.two_node_table import NON_OWNER_ROWS, OWNER_ROWS
from hbcore.messages import CATALOG
from hbcore.model.config import ClusterConfig
from hbcore.model.effects import LogEvent

EVENT_TABLE = """
persist-failed          error    failure  error
watchdog-inactive       warning  failure  error
watchdog-active         info     other
fencing                 warning  fence    node
fenced                  warning  fence    node
fence-failed            error    failure  node error
confirm-off-revoked     error    fence    node by
address-gone            warning  failure  group ip
leaving                 info     node
peer-restarted          info     node     node
rules-changed           info     config   node
config-mismatch         info     config   node
config-in-sync          info     config   node
peer-two-way            info     node     node
peer-one-way            warning  node     node
peer-lost               error    node     node seconds
peer-not-seen           error    node     node
peer-left-cleanly       info     node     node
stalled                 warning  node     ms
guard-lost              error    failure
guard-unavailable       warning  failure  error
guard-restored          info     other
carrier-up              info     link     device
carrier-down            warning  link     device
mac-changed             info     link     device
vip-conflict            error    failure  group mac ip
vip-conflict-director   error    failure  group mac ip address
group-found             info     start    group resources
group-started           info     start    group
group-stopping          info     stop     group why
group-stopped           info     stop     group why
status-unknown          warning  failure  group resource detail
status-unconfirmed      warning  other    group resource
notification-failed     warning  failure  group resource detail
start-failed            error    failure  group resource detail
resource-failed         error    failure  group resource count detail
status-unusable         warning  failure  group resource detail
status-not-stopped      warning  failure  group resource detail
probe-failed            warning  failure  group resource detail
stray-copy              error    failure  group resources
restarting-in-order     warning  stop     group resources
stop-failed             error    failure  group resource detail last
stop-blocked            error    failure  group resource
claiming                warning  move     group row
takeover-canceled       warning  other    group row
takeover-vetoed         warning  move     group peer
taken-over              warning  move     group peer
moving                  info     move     group to why
pin-removed             warning  move     group
hook-failed             error    failure  group event detail
hook-skipped            warning  other    group event
hooks-interrupted       warning  failure  group
move-canceled           warning  move     group to
restarting              info     stop     group resource
restarting-for-change   info     stop     group
handed-over             info     move     group to why
lease-reacquired        warning  start    group
found-shut              warning  failure  group
abandoned               error    failure  group
lapsed                  error    failure  group
lease-expired-stall     error    failure  group
isolated                error    failure  group
one-way-claim           error    failure  group
yielded                 error    failure  group peer
peer-answers            error    failure  group peer ip
both-hold               error    failure  group peer
contest-over            info     other    group
replica-connected       info     link     group resource peer
replica-disconnected    warning  link     group resource peer
replica-suspended       warning  failure  group resource peer
replica-resumed         info     other    group resource peer
replica-resync-to-peer  info     other    group resource peer
replica-resync-from-peer info    other    group resource peer
replica-in-sync         info     other    group resource peer
replica-split-brain     error    failure  group resource peer
replica-outdated        warning  failure  group resource replica_node
replica-peer-outdated   warning  failure  group resource peer
replica-peer-off        warning  failure  group resource peer
fencing-replica         warning  fence    node
asked-drbd-promote      info     other    verb about scope
asked-standby           info     standby  verb about scope
asked-online            info     node     verb about scope
asked-fence             info     fence    verb about scope
asked-power-off         info     fence    verb about scope
asked-takeover          info     move     verb about scope
asked-group-move        info     move     verb about scope
asked-group-start       info     other    verb about scope
asked-group-restart     info     other    verb about scope
asked-group-stop        info     other    verb about scope
asked-group-unpin       info     other    verb about scope
asked-undo              info     other    verb about scope
asked-cleanup           info     other    verb about scope
asked-maintenance-on    info     other    verb about scope
asked-maintenance-off   info     other    verb about scope
maintenance-began       warning  other    group
maintenance-adopted     info     start    group
maintenance-ended       info     other    group
"""
EVENT_SPECS = {
    code: (severity, kind, names) for code, severity, kind, *names in map(str.split, EVENT_TABLE.split("\n")[1:-1])
}
CAUSES = {code.removeprefix("cause-") for code in CATALOG if code.startswith("cause-")}
MAY_BE_EMPTY = {"detail", "node"}  # an empty "node" means the node that logs the event
NUMBER, MAC, IP = r"\d+", r"([0-9a-f]{2}:){5}[0-9a-f]{2}", r"[0-9a-f.:]+(, [0-9a-f.:]+)*"


def assert_valid_event(event: LogEvent, node_name: str, config: ClusterConfig) -> None:
    """Assert that an event of a two-node cluster matches `EVENT_TABLE`, the configuration and the message catalog."""
    severity, kind, names = EVENT_SPECS[event.code]
    args = dict(event.args)
    if (event.code, event.severity) == ("resource-failed", "warning"):  # with `on_fail: ignore`
        severity = "warning"
    assert (event.severity, event.kind, list(args)) == (severity, kind, names), event
    groups = {group.name: group for group in config.groups}
    devices = {link.device for link in config.links} | {"eth0", "eth1"}
    peer = next(node for node in config.nodes if node != node_name)
    allowed = {
        "group": groups,
        "node": {peer, ""},
        "to": {peer},
        "peer": {peer},
        "device": devices,
        "row": {row.name for row in (*OWNER_ROWS, *NON_OWNER_ROWS)},
        "verb": {event.code.removeprefix("asked-")},
        "scope": {"all", "foreign", "local", "failback", ""},
        "about": {*groups, *config.nodes, config.cluster},
        "resource": {
            name for group in config.groups for item in group.resources for name in (item.name, item.drbd_resource)
        },
        "why": CAUSES,
    }
    for name, value in args.items():
        assert isinstance(value, str) and (value or name in MAY_BE_EMPTY), event
        assert value in allowed.get(name, {value}), (name, event)
        pattern = {"ms": NUMBER, "mac": MAC, "ip": IP, "resources": r"\S+(, \S+)*"}.get(name, ".*")
        assert re.fullmatch(pattern, value), (name, event)
    subject = args.get("group") or args.get("about") or args.get("device")
    assert subject in (None, event.about), event
    assert event.about in {*groups, *config.nodes, *devices, config.cluster, ""}, event
    assert (event.actor is None) == (event.code[:6] != "asked-"), event
    placeholders = {field for _, field, _, _ in string.Formatter().parse(CATALOG[event.code]) if field} - {"node"}
    assert placeholders <= set(args), event
