"""A change is planned once if nobody reads its preview, and otherwise again before it is applied."""

from __future__ import annotations

import importlib
import shutil
import socket
from pathlib import Path

import pytest

from hbcore.admin import channel
from hbcore.admin.channel import open_channel
from hbcore.admin.dispatch import AdminContext, ChangePlan, plan_change
from hbcore.admin.local_daemon import announce_change
from hbcore.api.methods import decode_params
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.load_balancer import DrainServer
from hbcore.api.sanitize import decode_envelope
from hbcore.api.schema.changes import ApplyResult
from hbcore.api.schema.protocol import RpcRequest
from hbcore.api.schema.replication import ExpectChangeParams
from hbcore.api.server.listener import default_socket_path
from hbcore.host.storage.config_versions import VersionStore
from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.queries import HOST

DRAIN = DrainServer(server="10.9.0.1")
FILE = "virtual=192.168.100.100:80\n    real=10.9.0.1:80 gate\n    real=10.9.0.2:80 gate\n    checktype=on\n"


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the configuration directory of a stopped node. Each plan adds a line to the file "plans" beside it."""
    directory = Path(shutil.copytree(TEMPLATE_DIR, tmp_path / "config"))
    (directory / "authkeys").chmod(0o600)
    (directory / "ldirectord.cf").write_text(FILE)
    monkeypatch.setenv("HBCORE_CONFIG", str(directory))
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path / "run"))
    monkeypatch.setenv("HBCORE_STATE", str(tmp_path / "state"))
    monkeypatch.setenv("HBCORE_NODE", HOST["node1"])
    monkeypatch.setattr(channel, "MAX_PLAN_AGE_S", 3600)
    store = VersionStore(directory)
    store.initialize(store.read_committed(), 1.0)

    def count_plan(request: ChangeRequest, context: AdminContext) -> ChangePlan:
        with (tmp_path / "plans").open("a") as plans:  # the second one is made by the job's process
            print(file=plans)
        return plan_change(request, context)

    importlib.import_module("hbcore.admin.handlers.load_balancer")  # it registers with the real function
    monkeypatch.setattr("hbcore.admin.dispatch.plan_change", count_plan)
    return directory


def drain(*, is_unattended: bool, reason: str = "", edit: Path | None = None) -> ApplyResult:
    with open_channel(None, is_unattended=is_unattended) as local:
        base = local.preview(DRAIN).base
        if edit is not None:
            edit.write_text(f"{FILE}# edited\n")
        return local.apply(DRAIN, base, lambda message: None, reason=reason)


def count_plans(config: Path) -> int:
    return len((config.parent / "plans").read_text())


@pytest.mark.parametrize(("is_unattended", "max_age_s", "plans"), [(True, 3600, 1), (True, 0, 2), (False, 3600, 2)])
def test_plan_is_reused_only_if_it_is_unread_and_new(
    config: Path, monkeypatch: pytest.MonkeyPatch, is_unattended: bool, max_age_s: int, plans: int
) -> None:
    monkeypatch.setattr(channel, "MAX_PLAN_AGE_S", max_age_s)
    assert drain(is_unattended=is_unattended).refusal is None
    assert "10.9.0.1:80 gate 0" in (config / "ldirectord.cf").read_text()
    assert count_plans(config) == plans


def test_unattended_change_records_its_reason(config: Path) -> None:
    assert drain(is_unattended=True, reason="ticket 7").refusal is None
    assert VersionStore(config).read_committed().reason == "ticket 7"


def test_reused_plan_does_not_overwrite_a_later_edit(config: Path) -> None:
    result = drain(is_unattended=True, edit=config / "ldirectord.cf")
    assert result.refusal is not None and result.refusal.code == "review-changed"
    assert (config / "ldirectord.cf").read_text() == f"{FILE}# edited\n"
    assert count_plans(config) == 1


def test_change_is_announced_without_waiting_for_the_daemon(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HBCORE_RUNTIME", str(tmp_path))
    with socket.create_server(str(default_socket_path()), family=socket.AF_UNIX) as listener, announce_change():
        connection, _ = listener.accept()
        with connection:
            request = decode_envelope(connection.recv(4096), RpcRequest)
            connection.sendall(b"the client is still connected")
    assert decode_params(request.method, bytes(request.params)) == ExpectChangeParams(on_peers=True)
