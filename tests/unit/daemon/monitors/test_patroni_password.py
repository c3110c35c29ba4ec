"""Only a switchover needs Patroni's password, so an unusable file raises an alarm but does not block the group."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from unittest import mock

import pytest
import yaml

from hbcore.daemon.api.patroni_alarms import add_password_alarms
from hbcore.daemon.monitors import host_facts
from hbcore.daemon.monitors.generated_units import GeneratedUnits
from hbcore.daemon.monitors.secrets import SecretMonitor
from hbcore.engine.groups.blockers import SECRET_MISSING
from hbcore.model.config import ClusterConfig
from tests.support.config.profiles import parse_valid

PATRONI: dict[str, object] = {
    "pg": {"patroni": "http://127.0.0.1:8008", "user": "patroni", "password_file": "secrets/patroni"}
}
POOL: dict[str, object] = {"pool": {"run": "/bin/true", "secrets": {"PASSWORD": "secrets/patroni"}}}


def build_config(checks: Mapping[str, object]) -> ClusterConfig:
    groups = {"10.0.0.1": {"checks": list(checks), "all_fail": "stop"}}
    return parse_valid("", yaml.safe_dump({"checks": checks, "groups": groups}), "node1 10.0.0.1\n")


@pytest.mark.parametrize(("checks", "problems"), [(PATRONI, []), (PATRONI | POOL, [SECRET_MISSING])])
def test_missing_password_blocks_the_group_only_if_something_else_needs_it(
    tmp_path: Path, checks: Mapping[str, object], problems: list[str]
) -> None:
    (group,) = build_config(checks).groups
    assert host_facts._check_files(group, tmp_path, GeneratedUnits()) == problems


async def test_alarm_lasts_until_the_password_is_usable(tmp_path: Path) -> None:
    config = build_config(PATRONI)
    node, path = config.nodes[0], tmp_path / "secrets/patroni"
    monitor = SecretMonitor(config, node, tmp_path)

    async def list_alarms() -> list[str]:
        with (
            mock.patch("hbcore.daemon.monitors.secrets.sleep_until_tick", side_effect=EOFError),
            pytest.raises(EOFError),
        ):
            await monitor.watch(mock.AsyncMock(return_value={}), mock.Mock())
        alarm = mock.Mock()
        add_password_alarms(mock.Mock(config=config, node_name=node), monitor.unusable, alarm)
        return [call.args[0] for call in alarm.call_args_list]

    assert await list_alarms() == ["alarm-patroni-password"]
    path.parent.mkdir()
    path.write_text("s3cret-of-patroni\n")
    path.chmod(0o666)
    assert await list_alarms() == ["alarm-patroni-password"]
    path.chmod(0o600)
    assert await list_alarms() == []
