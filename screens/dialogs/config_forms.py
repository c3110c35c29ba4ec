"""The forms of the configuration tab: a setting, an alert recipient and a constraint."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import cast

from hbcore.api.requests.alert import NAME_PATTERN, AddAlertRecipient, SendTestAlert
from hbcore.api.requests.config import SetSetting, SettingInfo
from hbcore.api.requests.constraint import AddConstraint, ConstraintKind
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import AppModel
from hbtui.views.configuration import describe_delivery, describe_setting
from hbtui.widgets.form import FormField
from hbtui.widgets.form_fields import validate_duration
from screens.dialogs.form import FieldError, FormDialog

_TIMERS = ("keepalive", "warntime", "deadtime", "initdead", "deadping", "grace", "stop_allowance")


def build_setting_form(setting: SettingInfo) -> FormDialog:
    def validate(value: str) -> str | None:
        if setting.key in _TIMERS:
            return validate_duration(value)
        if "#" in value or (len(value.split()) > 1 and setting.key != "ping"):
            return format_message("tui-setting-one-word")
        return None

    def build_request(values: Mapping[str, str]) -> SetSetting:
        value = values["value"].replace(" ", "") if setting.key in _TIMERS else values["value"]
        return SetSetting(key=setting.key, values=value.split(), unset=not value)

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
    return FormDialog(title, [field], build_request, intro=describe_setting(setting.key))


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


def build_constraint_form(groups: list[str]) -> FormDialog:
    """Return the form that adds a constraint between two of the `groups`, of which there must be at least two."""

    def build_request(values: Mapping[str, str]) -> AddConstraint:
        if values["group"] == values["other"]:
            raise FieldError("other", format_message("tui-constraint-same"))
        return AddConstraint(group=values["group"], kind=cast(ConstraintKind, values["kind"]), other=values["other"])

    kinds = [(kind, format_message(f"tui-constraint-{kind}")) for kind in ("runs-with", "never-with", "starts-after")]
    fields = [
        FormField("group", "Group", kind="choice", choices=groups),
        FormField("kind", "Constraint", kind="choice", choices=kinds),
        FormField("other", "Other group", kind="choice", choices=groups, default=groups[1]),
    ]
    return FormDialog(format_message("tui-constraint-add"), fields, build_request)
