"""Configure this host as a real server behind an IPVS load balancer, with `hbcore.host.net.real_server`."""

from __future__ import annotations

import os
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path

from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback, plan_change, plan_pacemaker_change
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.real_server import SetUpBackend
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.host.net import real_server as host_setup
from hbcore.host.net.interface_table import InterfaceTable, read_interfaces
from hbcore.host.net.real_server import RealServerPlan
from hbcore.messages.coded_text import coded, join_reasons


@plan_change.register
@plan_pacemaker_change.register
def plan_setup(request: SetUpBackend, context: AdminContext) -> ChangePlan:
    ip = _parse_vip(request.address)
    host = read_interfaces()
    old = host_setup.load_setup()
    if request.undo:
        new = host_setup.without_address(old, ip)
        plan = host_setup.plan_changes(old, new, host) if ip in old.addresses else RealServerPlan()
        warnings = []
    else:
        new = host_setup.with_address(old, ip, host)
        plan = host_setup.plan_changes(old, new, host)
        warnings = list(_check_host(host, ip, first=not old.addresses))

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        if os.geteuid() != 0:
            raise ControlError("not-permitted", coded("lvs-root-only"))
        error_text = host_setup.apply_plan(plan)
        if remaining := host_setup.plan_changes(old, new, read_interfaces()):
            reason = error_text or join_reasons(step.coded for step in _list_steps(remaining))
            return ApplyResult(changed=True, refusal=make_message("lvs-unfinished", ip=ip, reason=reason))
        done = make_message("lvs-undone" if request.undo else "lvs-done", ip=ip)
        return ApplyResult(changed=True, messages=[done], details={"done": True})

    preview = DraftResult(
        command=context.command,
        steps=[*_list_steps(plan), *warnings] if plan else [],
        files={path: [f"+{line}" for line in text.splitlines()] for path, text in plan.files.items() if text},
        details=_list_details(plan),
    )
    return ChangePlan(preview, apply)


def _parse_vip(text: str) -> str:
    """Validate a virtual IP address and return it in the canonical form that the kernel reports."""
    try:
        ip = ip_address(text)
    except ValueError:
        ip = ip_address("::")
    if ip.is_unspecified or ip.is_loopback or ip.is_link_local or ip.is_multicast or "%" in text:
        raise ControlError("usage-lvs-address", value=text)
    return str(ip)


def _check_host(host: InterfaceTable, ip: str, *, first: bool) -> Iterator[Message]:
    """Yield warnings about setting up `ip`. Raise ControlError if it is one of the host's own addresses.

    `first` is True if no other virtual IP address has been set up yet.
    """
    if (existing := host_setup.find_non_loopback(host, ip)) is not None:
        device = host.get_device_name(existing.ifindex)
        if host_setup.is_base_address(host, existing):
            raise ControlError("lvs-own-address", ip=ip, device=device)
        yield make_message("lvs-vip-on-other-interface", ip=ip, device=device, address=f"{ip}/{existing.prefix}")
    if first and not Path(host_setup.SYSTEMD_RUNTIME_DIR).is_dir():
        yield make_message("lvs-no-systemd", path=host_setup.SCRIPT_PATH)


def _list_steps(plan: RealServerPlan) -> Iterator[Message]:
    """Yield the changes to addresses, sysctls and files, in the order in which they are applied."""
    yield from (make_message("lvs-remove-address", address=host_setup.format_cidr(ip)) for ip in plan.remove_ips)
    yield from (make_message("lvs-set", key=key, value=value) for key, value in plan.restore_sysctls.items())
    for path, text in plan.files.items():
        yield make_message("lvs-write" if text else "lvs-delete", path=path)
    yield from (make_message("lvs-set", key=key, value=value) for key, value in plan.set_sysctls.items())
    yield from (make_message("lvs-add-address", address=host_setup.format_cidr(ip)) for ip in plan.add_ips)


def _list_details(plan: RealServerPlan) -> dict[str, object]:
    return {
        "removed": [host_setup.format_cidr(ip) for ip in plan.remove_ips],
        "added": [host_setup.format_cidr(ip) for ip in plan.add_ips],
        "settings": {
            f"net.ipv4.conf.all.{key}": value for key, value in {**plan.restore_sysctls, **plan.set_sysctls}.items()
        },
        "done": False,
    }
