"""Choose what an operator should do next about an incident.

This module decides which command would help, and whether it is safe to suggest. Whether it would be accepted is the
planner's decision, which arrives in `ClusterStatus.refusals` (see `hbcore.api.analysis.refusals`).
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from msgspec.structs import replace

from hbcore.api.action_commands import format_action
from hbcore.api.analysis.alarms import (
    GROUP_DOWN,
    KEY_MISMATCHES,
    UNAVAILABLE_CODES,
    Cause,
    IncidentView,
    get_alarm_kind,
)
from hbcore.api.analysis.incident_causes import FIREWALL_DIAGNOSES, Evidence, Story
from hbcore.api.analysis.incident_findings import (
    FAILURE_ACCOUNTS,
    Finding,
    get_diagnosis,
    get_name,
    get_nested_code,
    split_quoted_advice,
    to_message,
)
from hbcore.api.analysis.refusals import omit_refused
from hbcore.api.command_support import COMMAND_SUPPORT
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.api.schema.status import Alarm, GroupStatus
from hbcore.messages.coded_text import coded, find_remedy, get_argument, split_first_sentence

_CONFIRMATION_REASONS = ("why-waits-for-fencing", "why-unfenced", "why-started-alone", "why-left-blocked")
_DEFERRED_TAKEOVERS = ("why-home-absent", "why-home-unconfirmed", "why-takeover-scheduled")
_UNCOMMITTED_EDITS = ("alarm-config-edited", "why-edited-here")
_FAILOVER_CONFIRMATIONS = ("failover-confirm", "failover-confirm-alone")
# The remedies of these alarms override a protection, on the condition that the lost nodes are off.
_OVERRIDABLE_IF_OFF = ("alarm-no-majority", "why-vip-answers", "why-still-answers")


class NextAction(ApiStruct, frozen=True, kw_only=True):
    """What an operator should do next about an incident.

    Attributes:
        text: The advice in words.
        command: The hbctl command line for `action`, or else one that helps with the advice; "" if there is none.
        action: The command that completes the advice, to be previewed and confirmed; null if there is none.
        view: What to look at first: the "logs" of `resource`, the "events", the "links", the "fencing" or the
            "roll"; or "".
        group: The ID of the group concerned; "" if there is none.
        node: The node concerned; "" if there is none.
    """

    text: Message
    command: str = ""
    action: Action | None = None
    view: IncidentView = ""
    group: str = ""
    resource: str = ""
    node: str = ""


class Adviser:
    """Chooses the next action of one incident, and its further steps."""

    def __init__(self, evidence: Evidence, story: Story) -> None:
        self._evidence = evidence
        self._cluster = evidence.cluster
        self._status = evidence.cluster.status
        self._draft = evidence.draft
        self._findings = evidence.draft.findings
        self._story = story

    def list_actions(self) -> list[NextAction]:
        """Return the next action, followed by those that come after it."""
        story = self._story
        repair = self._advise_on_cause()
        actions = [repair]
        if story.kind == "group-down" and self._status.quorum.quorate:  # a home that has shut down is not lost
            actions = [self._advise_on_failover() or repair]
        if (restoration := self._advise_on_override(story, repair)) is not None:
            actions = [restoration] if story.kind in ("group-down", "group-pending") else [restoration, repair]
        if (prerequisite := self._advise_on_prerequisite(story)) is not None:
            actions.insert(0, prerequisite)
        return [self._withhold_if_refused(action) for action in actions]

    def list_further_steps(self, actions: Sequence[NextAction]) -> list[Message]:
        """Return the secondary actions, and each alarm's remedy and quoted advice unless an action covers them."""
        steps = []
        for action in actions[1:]:
            if action.command in action.text.text:
                steps.append(action.text.coded)
            else:
                steps.append(coded("step-with-command", step=action.text, command=action.command))
        has_cleanup = any(item.action is not None and item.action.verb == "cleanup" for item in actions)
        is_lost_node_running = self._evidence.silent_nodes != self._draft.lost
        # A failover would fence a node that is still serving.
        may_be_served = is_lost_node_running or self._evidence.has_sign_of_life()
        for finding in self._findings:
            if is_lost_node_running and finding.code in _OVERRIDABLE_IF_OFF:
                continue
            if finding.kind.follows == "redundancy" and finding.kind.cause != self._findings[0].kind.cause:
                continue  # it ends with its cause
            is_foreign = finding.reporter != self._status.node  # its advice works only on the node that gives it
            if finding.code in _DEFERRED_TAKEOVERS and (may_be_served or is_foreign):
                continue
            remedy = self._find_remedy(finding.problem.coded)
            is_repeated = any(remedy == item.text.text or f"`{item.command}`" in remedy for item in actions)
            if remedy and not is_repeated and not (has_cleanup and finding.code in FAILURE_ACCOUNTS):
                steps.append(remedy)
            quoted = omit_refused(self._status, split_quoted_advice(finding.problem.coded)[1])
            if quoted and finding.alarm is not None and not any(quoted in item.text.text for item in actions):
                steps.append(quoted)
        return [to_message(step) for step in dict.fromkeys(steps)]

    def _find_remedy(self, text: str) -> str:
        if get_nested_code(text) in _UNCOMMITTED_EDITS:  # their remedies presume that the edit would be accepted
            obstacles = (item.problem.coded for item in self._findings if item.code == "alarm-config-needs-operator")
            text = next(obstacles, text)
        is_edit = get_nested_code(text) == "alarm-config-needs-operator"
        # This edit only lacks consent. `hbctl config apply` would meet any other obstacle too.
        if is_edit and get_nested_code(get_argument(text, "reason")) == "edits-stop-exclusive":
            return omit_refused(self._status, coded("step-preview-edit", node=get_argument(text, "node")))
        return omit_refused(self._status, find_remedy(text))

    def _is_refused(self, advice: NextAction) -> bool:
        return self._status.find_refusal(advice.command) is not None

    def _withhold_if_refused(self, advice: NextAction) -> NextAction:
        """Replace a command that would be refused with the reason. The advice of that refusal is left out."""
        refusal = self._status.find_refusal(advice.command)
        if refusal is None:
            return advice
        text = coded("step-refused", step=advice.text, reason=split_first_sentence(refusal.coded)[0])
        return replace(advice, text=to_message(text), command="", action=None)

    def _advise_on_cause(self) -> NextAction:
        story = self._story
        if self._draft.is_contact_loss:
            return self._advise_on_contact_loss(story.kind, story.diagnosed)
        lead = self._findings[0]
        if story.fault is None:
            return self._advise("ask-peer", node=lead.problem.subject)
        if story.kind in ("standby", "standby-stopped") and self._has_unfinished_roll():
            # The roll ends its own standbys. Bringing the node online would send groups to it before it reboots.
            return self._advise("await-roll", command="hbctl cluster roll --follow", view="roll")
        fault = story.fault
        action = self._advise_by_table(fault.cause, lead, fault.group, fault.node, fault.resource)
        if story.diagnosed is not None:
            node, reason = story.diagnosed.node, get_diagnosis(story.diagnosed)
            return self._advise("on-node", command=action.command, view="links", node=node, reason=reason)
        has_left = story.kind in ("node-stopped", "standby-stopped")
        if has_left and (mismatch := self._find_key_mismatch(lead.problem.subject)):
            action = self._advise("on-node", view="links", node=self._status.node, reason=mismatch)
        if self._status.is_pacemaker and lead.problem.subject in self._cluster.nodes:
            action = self._advise_on_pacemaker_node(lead) or action
        return action

    def _has_unfinished_roll(self) -> bool:
        return self._status.roll is not None and self._status.roll.state in ("running", "stopped")

    def _advise(
        self, step: str, *, action: Action | None = None, command: str = "", view: IncidentView = "", **args: str
    ) -> NextAction:
        if action is not None:
            command = format_action(action, self._status.display_names)
        text = to_message(coded(f"step-{step}", **args))
        return NextAction(text=text, command=command, action=action, view=view)

    def _advise_on_override(self, story: Story, repair: NextAction) -> NextAction | None:
        """Return how to lift a standby or ban that keeps one of the groups down. The view remains that of `repair`."""
        if self._evidence.has_sign_of_life() or story.kind == "left-blocked":
            return None  # the other side may still be serving
        if story.impact == "data":
            return None  # the data must be checked before anything starts on it
        groups = (self._cluster.groups[item.group] for item in self._findings if item.code in UNAVAILABLE_CODES)
        group = next((group for group in groups if group.withheld_nodes), None)
        if group is None:
            return None
        node = group.withheld_nodes[0]
        args = {"group": group.display_name, "node": node}
        if any(
            ban.kind == "ban" and (ban.group, ban.node) == (group.name, node) for ban in self._status.location_overrides
        ):
            text = coded("step-lift-ban", **args)
            action = Action(verb="group-unpin", group=group.name)
        else:
            text = coded("step-lift-standby", **args)
            action = Action(verb="online", node=node)
        for override in self._status.state_overrides:
            if (override.kind, override.subject) == ("standby", node) and override.by:
                origin = coded(
                    "standby-because" if override.reason else "standby-by", by=override.by, reason=override.reason
                )
                text = coded("step-with-origin", step=text, origin=origin)
        command = format_action(action, self._status.display_names)
        return replace(repair, text=to_message(text), command=command, action=action)

    def _advise_on_prerequisite(self, story: Story) -> NextAction | None:
        """Return what must be done first, if the repair would have no effect now."""
        for group in (self._cluster.groups[item.group] for item in self._findings if item.code == GROUP_DOWN):
            for reason in group.reasons:  # neither a cleanup nor a repair would start an unmanaged group
                if reason.code == "pcmk-group-unmanaged" and (remedy := self._find_remedy(reason.coded)):
                    return (
                        None if story.kind == "maintenance" else NextAction(text=to_message(remedy), group=group.name)
                    )
        # The alarm quotes the refusal that `hbctl config apply` would get.
        alarms = (alarm for alarm in self._evidence.alarms if alarm.code == "alarm-change-incomplete")
        refusal = next(filter(None, (get_argument(alarm.coded, "reason") for alarm in alarms)), "")
        if story.kind != "change-incomplete" or not refusal:
            return None
        if not self._status.quorum.quorate:
            absent = [node for node in self._cluster.nodes if node not in self._cluster.reachable]
            return self._advise("restore-nodes", node=", ".join(absent) or "-")
        if get_nested_code(refusal) != "change-node-unreachable":
            return NextAction(text=to_message(refusal))
        node = get_name(refusal, "node")
        advice = self._advise("restore-or-confirm", action=Action(verb="fence", node=node, confirm_off=True), node=node)
        if self._may_be_off(node) and not self._is_refused(advice):
            return advice
        return self._advise("restore-nodes", node=node)

    def _may_be_off(self, node: str) -> bool:
        """True unless the node shows a sign of life. The planner does not know what another partition has answered."""
        if node not in self._cluster.nodes or any(node in item.nodes for item in self._status.other_partitions):
            return False
        return not any(get_alarm_kind(alarm.code).is_peer_alive for alarm in self._status.alarms)

    # -- Loss of contact -----------------------------------------------------------------------------------------------

    def _advise_on_contact_loss(self, kind: str, diagnosed: Alarm | None) -> NextAction:
        draft = self._draft
        node = ", ".join(draft.lost) or "-"
        if kind == "incompatible":
            return NextAction(text=to_message(coded("remedy-alarm-incompatible-version")))
        if kind == "left-blocked":
            group = next(
                get_name(alarm.coded, "group") for alarm in self._evidence.alarms if alarm.code == "alarm-left-blocked"
            )
            return self._advise("stop-and-rejoin", view="events", node=node, group=group)
        if kind == "stop-fenced":
            assert draft.loss is not None and draft.loss.stop_failure is not None
            resource = get_argument(draft.loss.stop_failure.coded, "resource") or "-"
            return self._advise(
                "fix-stop" if draft.is_repaired else "fix-stop-and-start", view="events", node=node, resource=resource
            )
        if draft.is_repaired:
            return self._advise("investigate-node", command="hbctl report", view="events", node=node)
        if diagnosed is not None:
            reason = get_diagnosis(diagnosed)
            command = "hbctl system firewall" if get_nested_code(reason).startswith(FIREWALL_DIAGNOSES) else ""
            return self._advise("on-node", command=command, view="links", node=diagnosed.node, reason=reason)
        if kind == "one-way":
            return self._advise("firewall", command="hbctl system firewall", view="links", node=node)
        if kind == "node-unclean":
            return NextAction(text=to_message(coded("remedy-pcmk-alarm-unclean-alive", node=node)))
        if "why-fencing-withheld" in self._evidence.codes and node in self._evidence.silent_nodes:
            return self._advise("restore-or-fence", action=Action(verb="fence", node=node), view="links", node=node)
        if self._evidence.has_sign_of_life():
            return self._advise("repair-network", view="links", node=node)
        if kind != "no-quorum" and (advice := self._advise_on_proof()) is not None:
            if local := self._advise_on_own_network():
                return local
            is_witness = self._cluster.nodes[self._status.node].witness
            return self._refer_to_server(node) if is_witness and self._is_refused(advice) else advice
        if running := [name for name in draft.lost if name not in self._evidence.silent_nodes]:
            return self._advise("repair-network", view="links", node=", ".join(running))
        if kind == "no-quorum":
            advice = self._advise("restore-or-force", action=Action(verb="force-quorum"), node=node)
            is_offered = not self._status.is_pacemaker and not self._is_refused(advice)  # Pacemaker lacks the command
            return advice if is_offered else self._advise("restore-nodes", node=node)
        return self._advise_on_silent_nodes(kind, node)

    def _advise_on_own_network(self) -> NextAction | None:
        """Return how to reconnect this node if it is unplugged. Its peers are then probably serving, and not off.

        A direct cable loses its carrier with the peer's power too, so the ping targets must be silent as well.
        """
        status = self._status
        is_cut_off = len(self._cluster.reachable) == 1 and {ping.state for ping in status.pings} == {"down"}
        alarm = next((alarm for alarm in status.alarms if alarm.code == "alarm-carrier"), None)
        if not is_cut_off or alarm is None:
            return None
        return NextAction(text=to_message(find_remedy(alarm.coded)), view="links", node=status.node)

    def _refer_to_server(self, lost_nodes: str) -> NextAction:
        """Return a witness's advice in place of the fencing or confirmation that it refuses."""
        for node in self._status.nodes:
            if not node.witness and node.contact == "two-way":
                return self._advise("ask-peer", node=node.name)
        return self._advise("restore-nodes", node=lost_nodes)

    def _advise_on_failover(self, lost_nodes: str = "") -> NextAction | None:
        """Return the next step toward a failover that waits for an operator. `lost_nodes` defaults to the home."""
        for item in self._findings:
            if item.code not in _DEFERRED_TAKEOVERS or not item.group or item.reporter != self._status.node:
                continue
            group = self._cluster.groups[item.group]
            lost = lost_nodes or (group.home if item.code == "why-home-absent" else "")
            advice = get_argument(item.problem.coded, "repair") or ""
            node = get_argument(advice, "node") or ""
            if lost and get_nested_code(advice) == "failover-move":
                action = Action(verb="group-move", group=group.name, node=node)
                return self._advise("start-group", action=action, node=lost, group=group.display_name)
            if get_nested_code(advice) in _FAILOVER_CONFIRMATIONS and self._may_be_off(node):
                action = Action(verb="fence", node=node, confirm_off=True)
                return self._advise("confirm-and-move", action=action, node=node, group=group.display_name)
            if get_nested_code(advice) == "remedy-why-fencing-withheld" and (peer := get_argument(advice, "peer")):
                return self._advise("restore-or-fence", action=Action(verb="fence", node=peer), view="links", node=peer)
        return None

    def _advise_on_silent_nodes(self, kind: str, node: str) -> NextAction:
        """Return the advice for nodes that may be off, if no group waits for a proof of that. `node` lists them."""
        if failover := self._advise_on_failover(node):
            return failover
        held = [item.group for item in self._findings if item.code == "maintenance-owner-lost" and item.group]
        if held and all(map(self._cluster.is_known_off, self._draft.lost)):
            return self._advise("start-or-resume", node=node, group=self._cluster.groups[held[0]].display_name)
        if kind == "node-fencing":
            return self._advise("await-fencing", view="events", node=node)
        is_off = kind in ("node-fenced", "fenced-on-request", "stop-fenced-unnamed", "node-confirmed-off")
        return self._advise("power-on" if is_off else "check-node", view="events", node=node)

    def _advise_on_proof(self) -> NextAction | None:
        """Return how to prove that a silent node is off, if groups wait for that."""
        for alarm in self._evidence.alarms:
            if alarm.code == "alarm-not-confirmed-off" and alarm.subject in self._evidence.silent_nodes:
                # Its fence device may have reported it on, and has not been asked to turn it off.
                fence = Action(verb="fence", node=alarm.subject)
                return self._advise("start-or-fence", action=fence, node=alarm.subject)
        node = self._find_awaited_node()
        if not node:
            return None
        if self._is_fencing_withheld(node):
            return self._advise("start-or-fence", action=Action(verb="fence", node=node), node=node)
        return self._advise("confirm-off", action=Action(verb="fence", node=node, confirm_off=True), node=node)

    def _find_awaited_node(self) -> str:
        """Return a node that may be off, and for whose confirmation as off the cluster waits; or ""."""
        awaited = self._evidence.list_fencing_failures()
        for finding in self._findings:
            if finding.code == "maintenance-owner-lost":
                awaited.append(finding.node)
            elif finding.code in UNAVAILABLE_CODES:
                group = self._cluster.groups[finding.group]
                if any(reason.code in _CONFIRMATION_REASONS for reason in group.reasons):
                    awaited += [*group.nodes, *self._draft.lost]
        silent = (node for node in awaited if node in self._evidence.silent_nodes and node in self._cluster.nodes)
        return next((node for node in silent if not self._cluster.is_known_off(node)), "")

    def _is_fencing_withheld(self, node: str) -> bool:
        """True if only a maintenance or a manual failover keeps the node's device from giving the proof.

        That proof is safer than a person's.
        """
        in_maintenance = any(item.code == "maintenance-owner-lost" and item.node == node for item in self._findings)
        is_manual = any(self._cluster.groups[item.group].home for item in self._findings if item.group)
        has_device = any(device.node == node and not device.error for device in self._status.fence_devices)
        return (in_maintenance or is_manual) and has_device and node not in self._evidence.list_fencing_failures()

    # -- Other faults --------------------------------------------------------------------------------------------------

    def _advise_on_pacemaker_node(self, lead: Finding) -> NextAction | None:
        """Return the advice for a guest node, which has no cluster software to start, or for a node's maintenance.

        Pacemaker keeps that apart from the cluster's maintenance, so `hbctl maintenance off` would not end it.
        """
        node = self._cluster.nodes[lead.problem.subject]
        if lead.code == "health-maintenance" and "pcmk-why-maintenance" not in self._evidence.codes:
            action = Action(verb="maintenance-off", node=node.name)
            return self._advise("end-node-maintenance", action=action, node=node.name)
        reasons = node.reasons if lead.code == "health-node" else []
        remedy = next(filter(None, (self._find_remedy(reason.coded) for reason in reasons)), "")
        return NextAction(text=to_message(remedy), node=node.name) if remedy else None

    def _find_key_mismatch(self, node: str) -> str:
        """Return the message that says that heartbeats on a link to the node fail authentication, or ""."""
        reasons = (link.coded for link in self._status.links if link.peer == node)
        return next((reason for reason in reasons if get_nested_code(reason) in KEY_MISMATCHES), "")

    def _advise_by_table(
        self, cause: Cause, lead: Finding, group: GroupStatus | None, node: str, resource: str
    ) -> NextAction:
        args = {
            "group": group.display_name if group is not None else lead.problem.subject,
            "node": node,
            "resource": resource,
            "subject": lead.problem.subject,
            "problem": lead.problem.coded,
        }
        action = None
        command = ""
        if cause.verb and group is not None:
            action = Action(verb=cause.verb, group=group.name)
        elif cause.verb and cause.scope != "group":  # during a change, a peer may name a group that this node lacks
            action = Action(verb=cause.verb, node=node)
        if action is not None:
            command = format_action(action, {group.name: group.display_name} if group else {})
        elif cause.kind == "fence-device" and self._status.is_pacemaker:
            command = COMMAND_SUPPORT["fence list"].alternative
        elif cause.command:
            command = shlex.join(["hbctl", *(word.format_map(args) for word in cause.command.split())])
        # Several nodes may report the cause, and the report of another release may lack the advice.
        reports = (item.problem.coded for item in self._findings if (item.code, item.group) == (lead.code, lead.group))
        remedies = filter(None, map(self._find_remedy, reports))
        text = coded(f"step-{cause.step}", **args) if cause.step else next(remedies, "")
        if not text:  # the problem itself is among the details, and is no advice
            if self._status.find_refusal(command):  # that is why the remedy is missing
                action, command = None, ""
            command = command or _choose_diagnostic_command(cause, group)
            text = coded("step-diagnose", command=command)
        return NextAction(
            text=to_message(text),
            command=command,
            action=action,
            view=cause.view,
            group=group.name if group is not None else "",
            resource=resource,
            node=node if node in self._cluster.nodes else "",
        )


def _choose_diagnostic_command(cause: Cause, group: GroupStatus | None) -> str:
    if group is not None:
        return shlex.join(["hbctl", "group", "show", group.display_name])
    return "hbctl link list" if cause.view == "links" else "hbctl events"
