"""The form that adds a real server to a load balancer's virtual service."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from hbcore.api.requests.load_balancer import AddServer
from hbcore.api.schema.lvs import LvsService
from hbcore.messages import format_message
from hbtui.widgets.form import FormField
from hbtui.widgets.form_fields import build_range_validator, validate_word
from screens.dialogs.form import FormDialog


def build_server_dialog(service: LvsService) -> FormDialog:
    same = format_message("tui-lvs-same")
    methods = [(method, format_message(f"tui-lvs-{method}")) for method in ("gate", "masq", "ipip")]
    fields = (
        FormField("server", "Server", example="192.168.100.13", required=True, validate=validate_word,
                  help="Its address or name, with the port if that differs from the service's."),
        FormField("weight", "Weight", same, validate=build_range_validator(1, 65535),
                  help="Its relative share of the connections."),
        FormField("forward", "Forwarding", kind="choice", choices=[("", same), *methods], advanced=True),
    )  # fmt: skip

    def build_request(values: Mapping[str, str]) -> AddServer:
        return AddServer(
            server=values["server"],
            service=service.name or service.endpoint,
            weight=int(values["weight"] or 0),
            forward=cast(Any, values["forward"]),
        )

    return FormDialog(format_message("tui-lvs-add", service=service.endpoint), fields, build_request)
