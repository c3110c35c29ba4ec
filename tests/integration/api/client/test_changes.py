"""Following a change across lost connections."""

from __future__ import annotations

import pytest

from hbcore.api.client.changes import apply_and_follow, build_apply_params
from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.errors import ControlError
from hbcore.api.requests.config import UndoChange
from hbcore.api.server.server import ApiServer
from tests.support.api.memory_backend import FakeBackend


@pytest.mark.parametrize("code", ["ssh-auth", "sudo-failed", "host-key-refused"])
async def test_reconnecting_ends_if_it_could_lock_the_account(
    code: str, tmp_path_factory: pytest.TempPathFactory
) -> None:
    attempts = 0

    async def get_client() -> ApiClient:
        nonlocal attempts
        attempts += 1
        if attempts > 1:
            raise ControlError(code, "refused")
        return client

    server = ApiServer(FakeBackend(), tmp_path_factory.mktemp("s") / "s")
    await server.start()
    async with connect(str(server.path)) as client:
        await server.close()
        with pytest.raises(ControlError) as error:
            await apply_and_follow(get_client, build_apply_params(UndoChange(id="2"), ""), print)
    assert (error.value.code, attempts) == ("job-contact-lost", 2)
