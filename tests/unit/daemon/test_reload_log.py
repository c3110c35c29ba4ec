"""Which of the engine's events are logged around a reload."""

from __future__ import annotations

from hbcore.daemon.reload_log import ROLLOUT_STEP_NS, ReloadLogFilter
from hbcore.daemon.uptime import LocalUptime, Uptimes
from hbcore.model.effects import LogEvent
from tests.support.engine.single_node import owner_node


def pass_through(log_filter: ReloadLogFilter, now_ns: int, *codes: str, about: str = "") -> list[str]:
    effects = log_filter.filter_effects([LogEvent(code, about=about) for code in codes], now_ns)
    return [effect.code for effect in effects if isinstance(effect, LogEvent)]


def test_configuration_difference_is_logged_only_if_it_lasts() -> None:
    node = owner_node()
    log_filter = ReloadLogFilter(node.engine.state, node.now)
    assert pass_through(log_filter, node.now, "config-mismatch", "config-in-sync", "config-mismatch") == []
    assert pass_through(log_filter, node.now + ROLLOUT_STEP_NS - 1) == []
    assert pass_through(log_filter, node.now + ROLLOUT_STEP_NS) == ["config-mismatch"]
    assert pass_through(log_filter, node.now + ROLLOUT_STEP_NS, "config-in-sync") == ["config-in-sync"]


def test_group_that_is_found_running_after_it_has_stopped_is_logged() -> None:
    """A resource that had already failed gets no stop operation, so its start time is still on record."""
    uptimes = Uptimes(local={"web": LocalUptime(1.0, {"httpd": 1.0})})
    found, stopped = LogEvent("group-found", about="web"), LogEvent("group-stopped", about="web")
    assert uptimes.filter_effects([found]) == []
    assert uptimes.filter_effects([stopped]) == [stopped]
    assert uptimes.filter_effects([found]) == [found]
