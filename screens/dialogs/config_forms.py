"""The forms of the configuration tab: a setting, an alert recipient and a constraint."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import cast, get_args

from hbcore.api.requests.alert import NAME_PATTERN, AddAlertRecipient, SendTestAlert
from hbcore.api.requests.config import DefaultsKind, SetSetting, SettingInfo
from hbcore.api.requests.constraint import (
    LOCATION_KINDS,
    SCORE_PATTERN,
    AddConstraint,
    ConstraintInfo,
    ConstraintKind,
    ConstraintRole,
)
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views.configuration import describe_delivery, describe_scope, describe_setting
from hbtui.widgets.form import FormField
from hbtui.widgets.form_fields import validate_duration, validate_word
from screens.dialogs.form import FieldError, FormDialog

_TIMERS = ("keepalive", "warntime", "deadtime", "initdead", "deadping", "grace", "stop_allowance", "fence_delay")


def build_setting_form(setting: SettingInfo, *, is_pacemaker: bool = False) -> FormDialog:
    is_timer = setting.key in _TIMERS and not is_pacemaker

    def validate(value: str) -> str | None:
        if is_timer:
            return validate_duration(value)
        if "#" in value or (len(value.split()) > 1 and setting.key != "ping" and not is_pacemaker):
            return format_message("tui-setting-one-word")
        return None

    def build_request(values: Mapping[str, str]) -> SetSetting:
        value = values["value"].replace(" ", "") if is_timer else values["value"]
        return SetSetting(
            key=setting.key, values=value.split(), unset=not value, defaults=setting.defaults, node=setting.node
        )

    field = FormField(
        "value",
        setting.key,
        "" if setting.values else setting.effective,
        kind="choice" if setting.choices else "text",
        default=" ".join(setting.values),
        choices=[("", _("default")), *setting.choices] if setting.choices else (),
        help="" if setting.choices else format_message("tui-setting-empty"),
        validate=validate,
        translate=False,
    )
    title = format_message("tui-setting-title", key=setting.key)
    intro = describe_setting(setting) or (describe_scope(setting.defaults, setting.node) if is_pacemaker else "")
    return FormDialog(title, [field], build_request, intro=intro)


def build_new_setting_form(nodes: Sequence[str], settings: Sequence[SettingInfo]) -> FormDialog:
    """Return the form that sets any Pacemaker setting. The names of `settings` are offered for completion."""

    def build_request(values: Mapping[str, str]) -> SetSetting:
        kind, __, node = values["scope"].partition(" ")
        defaults = cast(DefaultsKind, kind) if kind in get_args(DefaultsKind) else None
        return SetSetting(key=values["key"], values=values["value"].split(), defaults=defaults, node=node)

    scopes = [
        *((f"node {node}", describe_scope(None, node)) for node in nodes),
        *((kind, describe_scope(kind, "")) for kind in (*get_args(DefaultsKind), "cluster")),
    ]
    names = list(dict.fromkeys(setting.key for setting in settings))
    fields = [
        FormField("scope", "Scope", kind="choice", choices=scopes),
        FormField("key", "Name", required=True, validate=validate_word, suggestions=names),
        FormField("value", "Value", required=True),
    ]
    return FormDialog(format_message("tui-setting-add"), fields, build_request)


def build_recipient_form(model: AppModel, name: str = "") -> FormDialog:
    """Return the form that adds a recipient, or that replaces the URL of the one with this `name`."""

    def validate_name(value: str) -> str | None:
        return None if re.fullmatch(NAME_PATTERN, value) else format_message("tui-alert-name-invalid")

    def build_request(values: Mapping[str, str]) -> AddAlertRecipient:
        return AddAlertRecipient(name=name or values["name"], url=values["url"].encode(), replace=bool(name))

    async def send_test(values: Mapping[str, str]) -> tuple[bool, str]:
        results = await model.get_client(model.source.target).query(SendTestAlert(url=values["url"].encode()))
        return bool(results) and not any(item.error for item in results), "\n".join(map(describe_delivery, results))

    fields = [
        FormField(
            "name", "Name", example="ops", required=True, validate=validate_name, visible_if=lambda values: not name
        ),
        FormField(
            "url",
            "URL",
            example="https://example.com/hook",
            kind="secret",
            required=True,
            help="A webhook, or an Apprise URL such as mailto://, slack:// or tgram://. It is kept in a private file.",
        ),
    ]
    title = format_message("tui-alert-edit", name=name) if name else format_message("tui-alert-add")
    return FormDialog(title, fields, build_request, test=send_test)


def build_constraint_form(
    groups: Sequence[str], nodes: Sequence[str] = (), promotable: Sequence[str] = ()
) -> FormDialog:
    """Return the form that adds a constraint.

    Args:
        groups: The groups to choose from; at least one.
        nodes: With Pacemaker, the nodes. The form then also has locations and a score.
        promotable: The groups for which a role can be chosen.
    """

    def is_location(values: Mapping[str, str]) -> bool:
        return values["kind"] in LOCATION_KINDS

    def build_request(values: Mapping[str, str]) -> AddConstraint:
        if values["group"] == values["other"]:
            raise FieldError("other", format_message("tui-constraint-same"))
        return _build_constraint_request({**values, "other": values["other"] or values["node"]})

    kinds = [kind for kind in get_args(ConstraintKind) if nodes or kind not in LOCATION_KINDS]
    labels = [(kind, format_message(f"tui-constraint-{kind}")) for kind in kinds]
    fields = [
        FormField("group", "Group", kind="choice", choices=groups),
        _build_role_field("role", lambda values: values["group"] in promotable),
        FormField("kind", "Constraint", kind="choice", choices=labels),
        FormField("other", "Other group", kind="choice", choices=groups, default=groups[:2][-1],
                  visible_if=lambda values: not is_location(values)),
        _build_role_field("other-role", lambda values: not is_location(values) and values["other"] in promotable),
    ]  # fmt: skip
    if nodes:
        fields += [
            FormField("node", "Node", kind="choice", choices=nodes, visible_if=is_location),
            _build_score_field(),
        ]
    return FormDialog(format_message("tui-constraint-add"), fields, build_request)


def build_constraint_edit_form(constraint: ConstraintInfo, promotable: Sequence[str]) -> FormDialog:
    """Return the form that changes the score of a simple Pacemaker constraint, or the role of its other side."""
    fixed = {"group": constraint.group, "kind": constraint.kind, "other": constraint.other, "role": constraint.role}
    has_role = bool(constraint.other_role) and constraint.other in promotable
    return FormDialog(
        format_message("tui-constraint-edit", constraint=constraint.id),
        [_build_role_field("other-role", lambda values: has_role), _build_score_field()],
        lambda values: _build_constraint_request(fixed | values),
        values={"other-role": constraint.other_role, "score": constraint.score},
        intro=f" {constraint.kind} ".join(constraint.sides),
    )


def _build_role_field(key: str, visible_if: Callable[[Mapping[str, str]], bool]) -> FormField:
    roles = [("", _("default")), *((role, format_message(f"tui-role-{role}")) for role in get_args(ConstraintRole))]
    return FormField(key, "Role", kind="choice", choices=roles, visible_if=visible_if,
                     help="The instances that are meant. Others follow the promoted one by default.")  # fmt: skip


def _build_score_field() -> FormField:
    def validate(value: str) -> str | None:
        return None if re.fullmatch(SCORE_PATTERN, value.upper()) else format_message("constraint-score-form")

    return FormField("score", "Score", "default", validate=validate,
                     help="INFINITY is mandatory, a number a preference. 0 makes an ordering optional.")  # fmt: skip


def _build_constraint_request(values: Mapping[str, str]) -> AddConstraint:
    return AddConstraint(
        group=values["group"],
        kind=cast(ConstraintKind, values["kind"]),
        other=values["other"],
        role=cast(ConstraintRole, values["role"]) or None,
        other_role=cast(ConstraintRole, values["other-role"]) or None,
        score=values.get("score", "").upper() or None,
    )
