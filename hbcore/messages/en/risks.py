"""Messages about risks, for `hbctl risk`, `hbctl status` and the risks tab.

`hbcore.api.analysis.risks` names the risks. Those that are protection gaps are explained by their "gap-" messages.
"""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "risk-title-no-fencing": "no fencing",
    "risk-title-partition": "split brain if all links fail",
    "risk-title-no-ping-node": "no ping node",
    "risk-title-hung-node": "a hung node may keep writing",
    "risk-title-paused-vm": "a paused VM may resume",
    "risk-title-no-guard": "no guard",
    "risk-title-weak-key": "weak key",
    "risk-title-stale-data": "DRBD may serve stale data",
    "risk-title-unfenced-node": "node without a fence device",
    "risk-title-uncovered-storage": "group that storage fencing does not cover",
    "risk-title-no-status": "script or unit without a status",
    "risk-title-no-watchdog": "a hung owner needs an operator",
    "risk-title-unanswered-probes": "unanswered address probes",
    "risk-title-ping-unreachable": "ping node unreachable",
    "risk-title-fencing-disabled": "fencing disabled",
    "risk-title-fencing-stopped": "no fence device running",
    "risk-title-manual-failover": "failover needs an operator",
    "risk-explanation-unfenced-node": "no fence device covers {nodes}, so a failure there cannot be resolved by "
    "fencing",
    "risk-explanation-manual-failover": "if its node is lost, the group stays down until an operator intervenes",
    # A risk whose explanation includes the fix has no entry here.
    "risk-fix-no-fencing": "add a fence device for each node with `hbctl fence add`, or remove `unfenced_disk: accept` "
    "from hbcore.yaml. If a group has no address, it must also be exclusive",
    "risk-fix-partition": "add a third node or a witness with `hbctl node add`. A second link (`hbctl link add`) "
    "makes a partition less likely",
    "risk-fix-hung-node": "add a fence device for each node with `hbctl fence add`, or remove `unfenced_disk: accept` "
    "from hbcore.yaml",
    "risk-fix-paused-vm": "shut a virtual machine down instead of pausing it. Fence devices remove this risk for "
    "exclusive groups, unless the machine is suspended to disk; physical machines do not have it",
    "risk-fix-no-guard": "remove `guard: off` from hbcore.yaml, or load nftables with `modprobe nf_tables`",
    "risk-fix-stale-data": "run `hbctl config check` on both nodes and add the lines that it prints to DRBD's "
    "configuration. Remove any `stale_data: allow` from hbcore.yaml",
    "risk-fix-unfenced-node": "add a fence device with `hbctl fence add`",
    "risk-fix-uncovered-storage": "add a power device with `hbctl fence add NODE AGENT ... --fallback`, or keep all "
    "the group's data on reserved disks",
    "risk-fix-no-status": "give a unit a health check with `hbctl resource check RESOURCE --run COMMAND`. Give a "
    "script a status action, then run `hbctl resource edit RESOURCE --has-status true`",
    "risk-fix-no-watchdog": "run `hbctl config set pair_watchdog /dev/watchdog`, unless the nodes are containers, or "
    "sbd, Patroni or systemd needs that device. If a watchdog is already set, `hbctl status` says why it is not active",
    "risk-fix-fencing-disabled": "add fence devices, then run `pcs property set stonith-enabled=true`. From "
    "Pacemaker 3.0.2 on, the name is fencing-enabled",
    "risk-fix-fencing-stopped": "find the cause with `hbctl status`",
    "risk-add-stonith": "add a fence device with `{command}`",
    "risk-fix-manual-failover": "add a fence device for each node that has none with `hbctl fence add`, and remove "
    "any `failover: manual` from hbcore.yaml. If the risk stale-data is listed, fix that first",
    "risk-fix-awaits-proof": "add a fence device for each node with `hbctl fence add`",
    "risk-fix-has-home": "remove `failover: manual` from hbcore.yaml, or accept this risk if you want to decide on "
    "each failover",
    # What a risk endangers
    "risk-stake-data": "the data of {groups}",
    "risk-stake-address": "the addresses of {groups}",
    "risk-stake-availability": "the availability of {groups}",
    "risk-stake-separator": " and ",
    "risk-stake-nodes": "{stake} on {nodes}",
    # Lists
    "risk-state-open": "open",
    "risk-state-accepted": "accepted",
    "risk-state-resolved": "resolved",
    "risk-fencing-accepted": "none (accepted)",
    "risk-none": "No known risks.",
    "risk-fix": "Fix: {text}",
    "risk-accepted-by": "Accepted by {user} on {date}: {reason}",
    "risk-accepted": "Accepted: {reason}",
    "risk-uncovered": "Open again, because it now also affects {names}",
    "risk-resolved": "This risk no longer applies. Its acceptance can be revoked",
    "risk-summary": Plural(
        "{count} risk: {risks}. Details: `hbctl risk list`", "{count} risks: {risks}. Details: `hbctl risk list`"
    ),
    "risk-summary-item": "to {stake} ({titles})",
    "risk-summary-accepted": Plural(
        "{count} accepted risk. Details: `hbctl risk list`", "{count} accepted risks. Details: `hbctl risk list`"
    ),
    # Changes
    "risk-display-only": "{risk} will be shown as accepted. Alarms, health and failover are not affected",
    "risk-reason-required": "a reason is required: add --reason TEXT",
    "risk-not-present": "the cluster has no risk {risk} (current risks: {names})",
    "risk-unknown": "unknown risk {risk} (accepted risks: {names})",
    "risk-not-accepted": "{risk} is not accepted",
    # hbctl risk
    "help-risk": "Show and accept what the cluster is not protected against.",
    "help-risk-list": "List the failures that the cluster is not protected against. Each risk has an explanation and "
    "a fix.",
    "example-risk-list": "hbctl risk list",
    "help-risk-accept": "Accept risks, so that they are no longer highlighted. This requires --reason. It never hides "
    "an alarm, changes the health or enables a failover. A risk is open again when it affects another node or group.",
    "example-risk-accept": "hbctl risk accept paused-vm --reason 'all nodes are physical machines'",
    "help-risk-revoke": "Revoke the acceptance of risks, so that they are open again.",
    "example-risk-revoke": "hbctl risk revoke paused-vm",
    "help-risk-name": "the risk's name in `hbctl risk list`",
}
