"""Run the steps of a migration or a rollback on this node.

A step is recorded before it begins and again when it is complete. It checks its own result, and can be repeated from
any point, also after a reboot. The steps that give a cluster manager control are "commit" and "thaw".
"""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin import group_suspension, local_daemon, service, unit_release
from hbcore.admin.install import components, files
from hbcore.admin.migration import cib, preflight, sequence, storage
from hbcore.admin.migration.preflight import PACEMAKER_UNITS
from hbcore.agents.lookup import DROP_IN_DIR, DROP_IN_NAME, list_drop_ins
from hbcore.api.analysis.health import evaluate_health, find_group_problems
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.migration import (
    FORWARD_STEPS,
    BeginMigration,
    MigrationPlan,
    MigrationRecord,
    MigrationStep,
    RunMigrationStep,
)
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.load import load_config
from hbcore.host import watchdog
from hbcore.host.firewall.guard import Guard
from hbcore.host.net.interface_table import read_interfaces
from hbcore.host.netlink import rtnetlink
from hbcore.host.services import is_enabled_at_boot
from hbcore.host.storage import atomic_file, migration_files
from hbcore.model.config import ClusterConfig
from hbcore.model.override import Procedure
from hbcore.model.watchdog import derive_watchdog_policy
from hbcore.pacemaker.cib.attributes import MIGRATION_PROPERTY, read_property
from hbcore.pacemaker.status import Observation
from hbcore.paths import get_agent_state_dir, get_config_dir, get_local_node_name, get_runtime_dir, get_state_dir

T = TypeVar("T")
REASON = f"hbctl {BeginMigration.COMMAND}"
SERVICE_UNIT = "hbtui-pacemaker.service"
WANTS_DIR = Path(components.UNIT_DIR, "multi-user.target.wants")
RETIRED_DROP_IN = Path(components.UNIT_DIR, f"{service.UNIT_NAME}.d", "retired.conf")
PACEMAKER_DROP_IN = "50-pacemaker.conf"  # lib/services/systemd.c
RETIRED_HA_CF = "ha.cf.migrated"
POLL_INTERVAL_S = 0.5
TIMEOUT_S = 120.0  # for the nodes to agree, or for the probes
MISMATCH_TIMEOUT_S = 30.0  # for the probes of both cluster managers to agree; hbcored repeats its own periodically
START_TIMEOUT_S = 1200.0  # for Pacemaker to start what is down, which can include a database's crash recovery
FOREVER_S = 0xFFFFFFFF  # INFINITY_LIFE_TIME in the kernel


class StepContext(Struct, frozen=True):
    """What a step works on. `absent` are the nodes that are confirmed off."""

    node: str
    record: MigrationRecord
    absent: Sequence[str]

    @property
    def plan(self) -> MigrationPlan:
        return self.record.plan

    @property
    def present(self) -> list[str]:
        return [node for node in self.plan.nodes if node not in self.absent]


# -- Running a step ----------------------------------------------------------------------------------------------------


def check_begin(request: BeginMigration) -> None:
    """Raise ControlError unless a migration may begin on this node. It replaces one that was only recorded."""
    record = storage.read_record()
    if migration_files.is_retired(get_state_dir()) or (record is not None and record.step != "record"):
        raise ControlError("migration-in-progress")
    preflight.check_node(request.plan, request.files)


def begin(request: BeginMigration) -> None:
    """Run the step "record". Raises ControlError on failure."""
    with storage.lock():
        check_begin(request)
        was_enabled = is_enabled_at_boot(service.UNIT_NAME)
        record = MigrationRecord(
            step="record", is_done=False, reached="record", was_enabled=was_enabled, plan=request.plan
        )
        storage.write_record(record)
        storage.stage(request.files)
        _wait(_notify_daemon, TIMEOUT_S)
        storage.write_record(replace(record, is_done=True))


def check_step(request: RunMigrationStep) -> MigrationRecord:
    """Return this node's record. Raise ControlError if it does not allow the step."""
    node = get_local_node_name()
    record = storage.read_record()
    if record is None or record.plan.id != request.id or request.step == "record":
        raise ControlError("migration-unknown", node=node)
    if node in request.absent or not set(request.absent) <= set(record.plan.nodes):
        raise ControlError("migration-not-absent", node=", ".join(request.absent))
    sequence.check_step(record, request.step, node, has_absent=bool(request.absent))
    if request.step == "abort" and record.step in ("commit", "verify"):
        _check_resources_unchanged()
    return record


def run_step(request: RunMigrationStep) -> list[Message]:
    """Run a step unless it is complete, and return what the operator should know. Raises ControlError on failure."""
    step = request.step
    with storage.lock():
        if step in _LAST_STEPS and storage.read_record() is None:
            return []
        record = check_step(request)
        if sequence.is_complete(record, step):
            return []
        reached = next((forward for forward in FORWARD_STEPS if forward == step), record.reached)
        storage.write_record(record := replace(record, step=step, is_done=False, reached=reached))
        messages = _STEPS[step](StepContext(get_local_node_name(), record, request.absent))
        if step not in _LAST_STEPS:
            storage.write_record(replace(record, is_done=True))
        return messages or []


def _wait(attempt: Callable[[], T], timeout_s: float) -> T:
    """Repeat a function until it no longer raises ControlError. After the timeout, its last error propagates."""
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            return attempt()
        except ControlError:
            if time.monotonic() > deadline:
                raise
        time.sleep(POLL_INTERVAL_S)


def _systemctl(*arguments: str) -> None:
    service.run_command("systemctl", *arguments)
    if arguments[0] in ("enable", "disable") and WANTS_DIR.is_dir():
        atomic_file.sync_directory(WANTS_DIR)


# -- hbcored -----------------------------------------------------------------------------------------------------------


def _notify_daemon() -> None:
    """Make hbcored read the record, and check that it has; see `hbcore.daemon.monitors.migration`."""
    local_daemon.query(lambda client: client.plan_action(Action(verb="maintenance-on")))
    is_known = any(alarm.code == "alarm-migration" for alarm in local_daemon.get_status().alarms)
    if is_known != bool(migration_files.read_step(get_state_dir())):
        raise ControlError("migration-daemon-unaware", node=get_local_node_name())


def _send(action: Action) -> None:
    marked = replace(action, reason=REASON, procedure=Procedure.MIGRATION.value)
    response = local_daemon.call(lambda client: client.execute_action(marked))
    if response.plan.refusal is not None:
        raise ControlError.from_message(response.plan.refusal)


def _start_daemon() -> None:
    if not service.find_pid():
        service.start()


def _require_maintenance(status: ClusterStatus, *stages: str) -> None:
    for group in status.groups:
        if group.maintenance not in stages:
            reason = group.reasons[0].coded if group.reasons else group.state
            code = "migration-not-thawed" if "off" in stages else "migration-not-frozen"
            raise ControlError(code, group=group.display_name, reason=reason)


def _freeze(context: StepContext) -> None:
    def attempt() -> ClusterStatus:
        status = local_daemon.get_status()
        if any(group.maintenance in ("off", "ending") for group in status.groups):
            _send(Action(verb="maintenance-on"))
        _require_maintenance(status, "on")
        return status

    _start_daemon()
    if preflight.compute_basis(_wait(attempt, TIMEOUT_S)) != context.plan.basis:
        raise ControlError("migration-outdated")


def _retire(context: StepContext) -> list[Message]:
    config = _load_config()
    if service.find_pid():  # otherwise a stop would take the groups down
        _require_maintenance(_wait(local_daemon.get_status, TIMEOUT_S), "on", "pending")
    _systemctl("disable", service.UNIT_NAME)
    storage.set_retired(context.record)

    def require_stopped() -> None:
        if pid := service.find_pid():
            raise ControlError("stop-timed-out", pid=pid, seconds=round(TIMEOUT_S))

    service.request_stop()
    _wait(require_stopped, TIMEOUT_S)
    _systemctl("stop", service.UNIT_NAME)  # it may be about to restart
    if (device := derive_watchdog_policy(config).device) and watchdog.is_running(device):
        raise ControlError("migration-watchdog-armed", node=context.node, device=device)
    _release_addresses(context.node, config)
    _order_units_before_pacemaker()
    return unit_release.remove_unit_gates(is_migration=True)  # after a rollback, hbcored installs them again


def _load_config() -> ClusterConfig:
    if (config := load_config(get_config_dir()).draft) is None:
        raise ControlError("config-no-files", path=get_config_dir())
    return config


def _release_addresses(node: str, config: ClusterConfig) -> None:
    """Make the virtual IPs permanent, and remove the guard, which would block them wherever Pacemaker adds them."""
    table = read_interfaces(config.virtual_ips)
    expiring = [item for item in table.addresses if item.ip in table.vips and item.expires]
    with rtnetlink.open_socket() as sock:
        rtnetlink.refresh_addresses(
            sock, [rtnetlink.InterfaceAddress(item.ifindex, item.ip, item.prefix) for item in expiring], FOREVER_S
        )
    remaining = {item.ip for item in read_interfaces().addresses if item.expires} & {*table.vips}
    with contextlib.closing(Guard()) as guard:
        guard.remove_gates(guard.list_gated_addresses())
        remaining |= guard.list_gated_addresses()
    if remaining:
        raise ControlError("migration-address-not-released", node=node, addresses=", ".join(sorted(remaining)))


def _order_units_before_pacemaker() -> None:
    """Keep systemd from stopping a service before Pacemaker at shutdown. Pacemaker does that only when it starts one.

    The drop-in must have Pacemaker's own name, because Pacemaker deletes it before it stops the service. Otherwise,
    while Pacemaker shuts down, each would wait for the other to stop. Pacemaker 2.1 does so only for services.
    """
    paths = [path.with_name(PACEMAKER_DROP_IN) for unit, path in list_drop_ins().items() if unit.endswith(".service")]
    for path in paths:
        path.write_text(f"[Unit]\nBefore={PACEMAKER_UNITS[1]}\n[Service]\nRestart=no\n")
    if paths:
        _systemctl("daemon-reload")


def _remove_drop_ins(name: str) -> None:
    """Delete the drop-ins of a cluster manager that no longer controls any unit."""
    for path in list(DROP_IN_DIR.glob(f"*.d/{name}")):
        path.unlink()
    _systemctl("daemon-reload")


def _restore_alias() -> None:
    """Put back the alias heartbeat.service of `hbctl system install compat`, which `systemctl disable` has deleted."""
    entry_point, *_, alias = components.list_compat_files()
    if files.list_installed([entry_point], Path("/")) and not os.path.lexists(alias.path) and service.can_add_alias():
        files.install([alias], Path("/"))
        _systemctl("daemon-reload")


def _restore(context: StepContext) -> None:
    storage.set_retired(None)
    if sequence.has_reached(context.record, "retire"):
        _restore_alias()
    if context.record.was_enabled:
        _systemctl("enable", service.UNIT_NAME)
    _start_daemon()  # it is frozen, because the override is on its disk


def _thaw(context: StepContext) -> list[Message]:
    _start_daemon()
    unconfirmed = list(context.absent)

    def attempt() -> None:
        status = local_daemon.get_status()
        if _is_frozen_by_migration(status):
            while unconfirmed:
                _send(Action(verb="fence", node=unconfirmed[-1], confirm_off=True))
                unconfirmed.pop()
            if any(group.maintenance in ("on", "pending") for group in status.groups):
                _send(Action(verb="maintenance-off"))
            _require_maintenance(status, "off")

    _wait(attempt, TIMEOUT_S)
    wanted = {group.name for group in local_daemon.get_status().groups if group.target_state == "started"}
    return [
        make_message("stop-group-running", group=group.display_name, node=group.node)
        if group.state == "started"
        else make_message("stop-group-not-running", group=group.display_name, state=group.state)
        for group in group_suspension.wait_until_started(wanted)
    ]


def _is_frozen_by_migration(status: ClusterStatus) -> bool:
    frozen = (item for item in status.state_overrides if item.kind == "group-maintenance")
    return any(item.procedure == Procedure.MIGRATION for item in frozen)


def _forget(context: StepContext) -> None:
    storage.forget()
    if service.find_pid():
        _wait(_notify_daemon, TIMEOUT_S)


# -- Pacemaker ---------------------------------------------------------------------------------------------------------


def _stop_pacemaker(node: str) -> None:
    if cib.is_in_control(cib.read_live()):  # it would stop the resources
        raise ControlError("migration-not-passive", node=node)
    _systemctl("disable", *PACEMAKER_UNITS)
    for unit in reversed(PACEMAKER_UNITS):
        _systemctl("stop", unit)


def _install(context: StepContext) -> None:
    _stop_pacemaker(context.node)
    storage.install(cib.render(cib.parse(storage.read_staged_cib()), cib.PASSIVE_PROPERTIES))
    storage.copy_agent_state(
        get_agent_state_dir(get_runtime_dir()), storage.AGENT_STATE_DIR, context.plan, to_pacemaker=True
    )


def _start(context: StepContext) -> None:
    _systemctl("enable", *PACEMAKER_UNITS)
    _systemctl("start", *PACEMAKER_UNITS)


def _observe_members(context: StepContext) -> Observation:
    now = cib.observe()
    cib.require_members(now.snapshot, context.present)
    return now


def _observe_probes(context: StepContext) -> Observation:
    """Return the passive cluster once every node has probed every resource."""
    now = _observe_members(context)
    if cib.is_in_control(now.snapshot.cib):
        raise ControlError("migration-not-passive", node=context.node)
    for node in context.present:
        cib.read_probes(now.snapshot.cib, context.plan, node)
    return now


def _observe(context: StepContext) -> None:
    def compare() -> Observation:
        now = _observe_probes(context)
        status = local_daemon.get_status()
        local = {(g.name, r.name): r.state for g in status.groups for r in g.resources if r.node == context.node}
        expected = {item.id: local.get((item.group, item.name), "stopped") for item in context.plan.resources}
        for resource, found in cib.read_probes(now.snapshot.cib, context.plan, context.node).items():
            if found != expected[resource]:
                args = {"resource": resource, "node": context.node, "found": found, "expected": expected[resource]}
                raise ControlError("migration-probe-differs", **args)
        return now

    _start_daemon()
    _start(context)
    _wait(lambda: _observe_probes(context), TIMEOUT_S)
    try:
        now = compare()
    except ControlError:  # Pacemaker's probe may be older than a crash or a repair
        cib.reprobe(context.node)
        _wait(lambda: _observe_probes(context), TIMEOUT_S)
        now = _wait(compare, MISMATCH_TIMEOUT_S)
    cib.check_commit(now.snapshot.cib, _list_committed_properties(context), context.plan, context.absent)


def _list_committed_properties(context: StepContext) -> Mapping[str, str]:
    return cib.list_committed_properties(cib.parse(storage.read_staged_cib()), context.plan)


def _commit(context: StepContext) -> None:
    def attempt() -> None:
        if not cib.is_committed(_observe_members(context).snapshot.cib):
            now = _observe_probes(context)
            properties = _list_committed_properties(context)
            cib.check_commit(now.snapshot.cib, properties, context.plan, context.absent)
            cib.set_properties(now.snapshot.cib, properties)

    _start(context)
    if not cib.is_committed(_wait(lambda: _observe_members(context), TIMEOUT_S).snapshot.cib):
        cib.reprobe()  # nothing has monitored the resources since hbcored was stopped
        _wait(attempt, TIMEOUT_S)
    _wait(lambda: _require_stored(context.node, committed=True), TIMEOUT_S)


def _require_stored(node: str, *, committed: bool) -> None:
    if cib.is_committed(cib.read_stored()) != committed:
        raise ControlError("migration-cib-not-stored", node=node, path=storage.CIB_PATH)


def _observe_idle(context: StepContext) -> Observation:
    now = _observe_members(context)
    if now.status.pending or not cib.is_idle():
        raise ControlError("migration-not-idle")
    return now


def _verify(context: StepContext) -> list[Message]:
    def attempt() -> Observation:
        now = _observe_members(context)
        devices = (problem for problem in evaluate_health(now.status).problems if problem.code == "health-fence-device")
        for problem in (*find_group_problems(now.status), *devices):
            raise ControlError("migration-unhealthy", node=context.node, problem=problem.text)
        return now

    _start(context)
    _wait(lambda: _observe_idle(context), START_TIMEOUT_S)
    return list(_describe_groups(_wait(attempt, MISMATCH_TIMEOUT_S), context.plan))


def _describe_groups(now: Observation, plan: MigrationPlan) -> Iterator[Message]:
    members = {resource.id for resource in plan.resources}
    started = {operation.resource for operation in now.operations if operation.task == "start"} & members
    for group in now.status.groups:
        if group.state == "started" and (names := {resource.name for resource in group.resources} & members):
            code = "migration-group-started" if names & started else "migration-group-adopted"
            yield make_message(code, group=group.display_name, node=group.node)


def _finish(context: StepContext) -> None:
    # Without ha.cf, hbctl treats the host as a Pacemaker node even while Pacemaker is stopped.
    with contextlib.suppress(FileNotFoundError):
        (get_config_dir() / "ha.cf").rename(get_config_dir() / RETIRED_HA_CF)
    atomic_file.sync_directory(get_config_dir())
    if service.read_unit_property("LoadState", SERVICE_UNIT) == "not-found":
        files.install(components.list_service_files(pacemaker=True), Path("/"))
    # The units conflict, so even a start that hbcored refuses would stop the alerts.
    RETIRED_DROP_IN.parent.mkdir(exist_ok=True)
    atomic_file.write_bytes(RETIRED_DROP_IN, b"# Handed to Pacemaker.\n[Unit]\nRefuseManualStart=yes\n", 0o644)
    atomic_file.sync_directory(RETIRED_DROP_IN.parent.parent)
    _systemctl("daemon-reload")
    _systemctl("enable", SERVICE_UNIT)
    _systemctl("start", SERVICE_UNIT)


def _clean_up(context: StepContext) -> None:
    def remove_marker() -> None:
        if read_property(current := _observe_members(context).snapshot.cib, MIGRATION_PROPERTY):
            cib.set_properties(current, {MIGRATION_PROPERTY: ""})

    _wait(remove_marker, TIMEOUT_S)
    _remove_drop_ins(DROP_IN_NAME)
    # If hbcored ever returns, its agents must not take these state files for running resources.
    shutil.rmtree(get_agent_state_dir(get_runtime_dir()), ignore_errors=True)
    storage.forget()


def _check_resources_unchanged() -> None:
    """Raise ControlError if the CIB no longer has the same services as hbcored's configuration."""
    if (current := cib.read_live()) is None and (current := cib.read_stored()) is None:
        return
    old, new = cib.describe_primitives(cib.parse(storage.read_staged_cib())), cib.describe_primitives(current)
    if changed := sorted(name for name in {*old, *new} if old.get(name) != new.get(name)):
        raise ControlError("migration-cib-edited", resources=", ".join(changed))


def _suspend(context: StepContext) -> None:
    def attempt() -> None:
        current = _observe_idle(context).snapshot.cib  # no fencing may be pending
        if cib.is_in_control(current):
            cib.set_properties(current, cib.PASSIVE_PROPERTIES)

    if sequence.has_reached(context.record, "install") and any(
        map(cib.is_in_control, (cib.read_live(), cib.read_stored()))
    ):
        _start(context)
        _wait(attempt, START_TIMEOUT_S)
        _wait(lambda: _require_stored(context.node, committed=False), TIMEOUT_S)


def _uninstall(context: StepContext) -> None:
    if not sequence.has_reached(context.record, "install"):
        return
    _stop_pacemaker(context.node)
    storage.uninstall()
    _remove_drop_ins(PACEMAKER_DROP_IN)
    if sequence.has_reached(context.record, "prepare"):  # Pacemaker may have started or stopped something
        storage.copy_agent_state(
            storage.AGENT_STATE_DIR, get_agent_state_dir(get_runtime_dir()), context.plan, to_pacemaker=False
        )


_LAST_STEPS = ("cleanup", "forget")  # they delete the record
_STEPS: Mapping[MigrationStep, Callable[[StepContext], list[Message] | None]] = {
    "freeze": _freeze,
    "install": _install,
    "start": _start,
    "observe": _observe,
    "retire": _retire,
    "prepare": lambda _: None,  # its record is its only effect, as for "abort"
    "commit": _commit,
    "verify": _verify,
    "finish": _finish,
    "cleanup": _clean_up,
    "abort": lambda _: None,
    "suspend": _suspend,
    "uninstall": _uninstall,
    "restore": _restore,
    "thaw": _thaw,
    "forget": _forget,
}
