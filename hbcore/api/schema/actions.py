"""Commands for the running cluster, such as standby, with their previews and results."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Literal

import msgspec

from hbcore.api.schema.base import ApiStruct, Message

MAX_PIN_DURATION_S = 365 * 86400
MAX_UNDO_ID_CHARS = 4000  # below the length at which strings are truncated
UNDO_VERB = "undo"
NOT_JOINED = "command-not-joined"  # the code of a refusal that ends by itself, at the latest after `initdead`
ACTION_UNDO_PREFIX = "a"  # begins every `ActionPlan.undo_id`, and no `ApplyResult.undo_id`
NAME_LEVEL, CONSENT_LEVEL = 3, 4  # see `ActionPlan.level`
Scope = Literal["all", "local", "foreign", "failback"]


class PlannedEffect(ApiStruct, frozen=True, kw_only=True):
    """One expected consequence of an action or a configuration change.

    Attributes:
        kind: What happens to `subject`.
            "stop", "start", "move": It stops, starts or moves to another node.
            "keep": It stays where it is.
            "override": An override is set or removed, or failures are cleared.
            "mode": Its mode changes, as when a node enters standby or is fenced.
            "blocked": It should start or move, but cannot.
        subject: The name of a group, resource or node.
        group: If `subject` is one resource of a group that is being stopped or changed, that group; otherwise "".
        node: The node on which it happens; for a move, the source.
        to: The destination of a move. With Pacemaker, also the node of an "override" and the operation of a "mode".
        outage_ms: The expected downtime of a move; null if it is unknown.
        is_measured: `outage_ms` is the downtime of the group's last such move. Otherwise it follows from the timers.
        message: An explanation, such as why the group is blocked.
    """

    kind: Literal["stop", "start", "move", "keep", "override", "mode", "blocked"]
    subject: str
    group: str = ""
    node: str | None = None
    to: str | None = None
    outage_ms: float | None = None
    is_measured: bool = False
    message: Message | None = None

    @property
    def in_place_operation(self) -> Literal["restart", "reload", ""]:
        """What happens to a resource that stays on `node`, or "" for any other effect."""
        if self.kind == "move" and self.node == self.to:
            return "restart"
        return "reload" if (self.kind, self.to) == ("mode", "reload") else ""

    @property
    def is_switchover(self) -> bool:
        """True for a move that follows Patroni's switchover, and that neither an undo nor a roll takes back."""
        return self.message is not None and self.message.code in ("plan-switchover", "plan-follows-switchover")

    def display_subject(self, display_names: Mapping[str, str]) -> str:
        """Return `subject` for display: a group by its name, and a resource of a named group as GROUP/RESOURCE."""
        if self.group:
            title = display_names.get(self.group, self.group)
            return self.subject if title == self.group else f"{title}/{self.subject}"
        return self.subject if self.kind == "mode" else display_names.get(self.subject, self.subject)


class ActionPlan(ApiStruct, frozen=True, kw_only=True):
    """A preview of what an action would do.

    Attributes:
        action: The `verb` of the action.
        command: The equivalent command line.
        digest: Identifies the command, effects, warnings and level; see `Action.plan_digest`.
        effects: The expected consequences.
        warnings: Risks that the operator should read before confirming.
        refusal: Why the action would be refused; null if it is allowed.
        level: The confirmation that a client should require: 1 for none, 2 to show the plan and ask, 3 to have the user
            type a name. A script may skip these. At 4, the action can power off a node, cause a second writer, lose
            data or end an alarm about data, so it needs a typed name or a script's explicit consent. 0 if there is
            nothing to confirm.
        undo_id: The ID that undoes the action; "" if it cannot be undone. Use the one in the result of "act".
        unchanged: Why the action would change nothing; otherwise null. Such an action is accepted, and "wait" reports
            whether its effect is really in place.
    """

    action: str
    command: str
    digest: str = ""
    effects: list[PlannedEffect]
    warnings: list[Message]
    refusal: Message | None
    level: int
    undo_id: str = ""
    unchanged: Message | None = None

    @property
    def changed(self) -> bool:
        """True if executing the action changes anything."""
        return self.refusal is None and self.unchanged is None

    @property
    def needs_consent(self) -> bool:
        """True if the action must not run merely because it was requested."""
        return self.changed and self.level >= CONSENT_LEVEL

    @property
    def stopped_group(self) -> str:
        """The first group that the action stops, or "". Its name confirms an action that names no group itself."""
        return next((effect.group or effect.subject for effect in self.effects if effect.kind == "stop"), "")


class Action(ApiStruct, frozen=True, kw_only=True):
    """An operator's command. "plan" previews it, and "act" executes it.

    Attributes:
        verb: The command. `BackendCapabilities.verbs` lists those available. hbcored has the following.
            "standby", "online": Put `node` in standby, or take it out of standby.
            "takeover": Move the groups in `scope` to `node`.
            "group-start", "group-stop": Start or stop `group`.
            "group-restart": Restart the services of `group` on its current node.
            "group-move": Move `group` to `node` and pin it there.
            "group-unpin": Remove the pin of `group`.
            "cleanup": Clear the failures of `group`.
            "fence": Fence `node`.
            "force-quorum": Let the responding node run groups without a majority.
            "drbd-promote": Start `group` on the responding node, although its DRBD replica may be stale. Requires
                admin.
            "maintenance-on", "maintenance-off": Begin or end the maintenance of `node`, `group` or else the cluster.
            "undo": Restore the overrides and placement that the action with `undo_id` has changed.
            "acknowledge": Record that an operator has seen `alarm`.
            "if-off": Forecast the failure of `node`. Preview only.
            "shutdown": Forecast stopping hbcored on the responding node. Preview only.
        scope: The groups affected by "standby" and "takeover", as in heartbeat's hb_standby and hb_takeover: "all",
            "local" (those that prefer `node`), "foreign" (those that prefer another node) or "failback" (like "foreign"
            for "standby", and like "local" for "takeover").
        reason: The operator's comment, which is recorded with the command.
        plan_digest: The `digest` of the plan that the user confirmed. If the plan would now be different, the action is
            refused with the code "state-changed". Null skips this check.
        max_level: The highest `ActionPlan.level` that the caller accepts. The action is refused with the code
            "consent-required" if its plan has a higher one when it is executed. hbctl sends 3 unless it has consent.
        confirm_off: For "fence": use no fence device, because the operator confirms that the node is already off.
        ignore_arp: With `confirm_off`: the node is off even if the network answers ARP or NDP for it. This has no
            effect with Pacemaker, which does not probe.
        tool: The name of the client program. Defaults to the one given in "hello".
        resource: For "cleanup", a resource of `group`, and for "group-restart", the first resource to restart; null
            for all.
        duration_s: For a command that pins or bans groups, the time after which that ends; 0 for until it is cleared.
        also: For "if-off", further nodes that fail at the same time.
        alarm: For "acknowledge", the `code` and `subject` of the alarm, separated by a space.
        undo_id: For "undo", an `ActionPlan.undo_id`.
        procedure: Set by hbctl if the action is a part of `cluster stop --all`, `group test` or a migration to
            Pacemaker. With hbcored, the overrides that it sets report this value.
    """

    verb: str
    node: str | None = None
    group: str | None = None
    scope: Scope = "all"
    reason: str = ""
    plan_digest: str | None = None
    max_level: Annotated[int, msgspec.Meta(ge=NAME_LEVEL)] = CONSENT_LEVEL
    confirm_off: bool = False
    ignore_arp: bool = False
    tool: str = ""
    resource: str | None = None
    duration_s: Annotated[int, msgspec.Meta(ge=0, le=MAX_PIN_DURATION_S)] = 0
    also: list[str] = []
    alarm: str = ""
    undo_id: Annotated[str, msgspec.Meta(max_length=MAX_UNDO_ID_CHARS)] = ""
    procedure: Literal["", "cluster-stop", "group-test", "migration"] = ""


class ActionResponse(ApiStruct, frozen=True, kw_only=True):
    """The result of "act". An accepted action may not have taken effect yet.

    Attributes:
        accepted: The action is being executed. If false, `plan.refusal` has the reason.
        plan: The plan that is being executed, or was refused.
        command_id: The ID to pass to "wait" to wait for the outcome; 0 if there is nothing to wait for.
    """

    accepted: bool
    plan: ActionPlan
    command_id: int = 0


class SettleResult(ApiStruct, frozen=True, kw_only=True):
    """The result of "wait": the outcome of an accepted action.

    Attributes:
        done: The action has finished, successfully or not. False if the wait timed out.
        ok: The action had its intended effect.
        messages: What has failed or is still outstanding.
        elapsed_ms: How long the action took, or has taken so far.
    """

    done: bool
    ok: bool
    messages: list[Message]
    elapsed_ms: float = 0.0


class SettleParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "wait", which waits until an accepted action has finished.

    Attributes:
        command_id: The `command_id` of an `ActionResponse` or `ApplyResult`.
        timeout_s: How long to wait, at most 3600. A timeout does not cancel the action.
    """

    command_id: int
    timeout_s: float = 60.0


class ExclusionParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "fence-peer", with which DRBD's handler asks whether a replica may continue without its peer.

    Attributes:
        resource: The name of the DRBD resource.
        token: Up to 32 random hexadecimal digits, which are the same throughout one call of the handler.
    """

    resource: str
    token: Annotated[str, msgspec.Meta(pattern="^[0-9a-f]+$", max_length=32)]


class ExclusionAnswer(ApiStruct, frozen=True, kw_only=True):
    """The result of "fence-peer".

    Attributes:
        result: "peer-outdated" or "peer-off" if the replica may continue, "refused" if it must not, and "pending" if
            the request has to be repeated.
    """

    result: Literal["peer-outdated", "peer-off", "refused", "pending"]
