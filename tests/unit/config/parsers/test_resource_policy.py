"""Test resource policies and the `failover` and `failback` settings in hbcore.yaml."""

from __future__ import annotations

import pytest

from hbcore.model.config import DEFAULT_RESOURCE_POLICY, MANUAL_TAKEOVER, SECOND, OnFail, ResourcePolicy
from tests.support.config.profiles import config_errors, parse_valid


def parse_policies(yaml: str, groups: str = "node1 10.0.0.1 httpd database\n") -> list[ResourcePolicy]:
    (group,) = parse_valid("", yaml, groups).groups
    return [r.policy for r in group.resources if r.address is None]


def yaml_with_policy(policy: str) -> str:
    return f"groups:\n  10.0.0.1:\n    exclusive: false\n    resources:\n      httpd: {policy}\n"


def test_policy_applies_to_its_resource_and_others_keep_defaults() -> None:
    httpd, database = parse_policies(
        yaml_with_policy(
            "{monitor_interval: 30, stop_timeout: 120, monitor_timeout: 500ms, restarts: 0, "
            "failure_timeout: 3600, on_fail: move}"
        )
    )
    assert httpd == ResourcePolicy(30 * SECOND, 60 * SECOND, 120 * SECOND, SECOND // 2, 0, 3600 * SECOND, OnFail.MOVE)
    assert database == DEFAULT_RESOURCE_POLICY


def test_only_services_of_exclusive_groups_get_the_long_start_timeout() -> None:
    yaml = "groups:\n  10.0.0.1:\n    resources: {database: {stop_timeout: 5}, app: {start_timeout: 60}}\n"
    policies = parse_policies(yaml, "node1 10.0.0.1 LVM::vg Filesystem::/dev/vg/db::/srv::ext4 database httpd app\n")
    assert [policy.start_ns // SECOND for policy in policies] == [60, 60, 900, 900, 60]


def test_settle_time_and_declarations_are_parsed() -> None:
    httpd, _ = parse_policies(yaml_with_policy("{settle: 45, has_status: no, per_node: true}"))
    assert httpd == ResourcePolicy(settle_ns=45 * SECOND, has_status=False, per_node=True)


def test_monitor_never_disables_monitoring() -> None:
    assert parse_policies(yaml_with_policy("{monitor_interval: never}"))[0] == ResourcePolicy(monitor_ns=0)


def test_group_entry_with_only_a_resource_policy_is_accepted() -> None:
    assert (
        parse_policies("groups:\n  10.0.0.1:\n    resources: {database: {start_timeout: 300}}\n")[1].start_ns
        == 300 * SECOND
    )


def test_only_a_non_default_policy_changes_the_group_digest() -> None:
    def digest(yaml: str) -> int:
        (group,) = parse_valid("", yaml, "node1 10.0.0.1 httpd database\n").groups
        return group.digest()

    plain = digest("groups:\n  10.0.0.1: {exclusive: false}\n")
    assert digest(yaml_with_policy("{monitor_interval: 10}")) == plain, "an explicit default does not change the digest"
    assert digest(yaml_with_policy("{monitor_interval: 11}")) != plain != digest(yaml_with_policy("{on_fail: ignore}"))


@pytest.mark.parametrize(
    ("care", "words"),
    [
        ("{monitor_interval: 100ms}", "more than once per second"),
        ("{monitor_interval: 2d}", "one day"),
        ("{monitor_interval: 0}", "monitor"),
        ("{start_timeout: }", "duration"),
        ("{stop_timeout: soon}", "soon"),
        ("{restarts: -1}", "restarts"),
        ("{restarts: many}", "many"),
        ("{restarts: 3x}", "restarts must be an integer from 0 to"),
        ("{on_fail: reboot}", "restart, move, ignore"),
        ("{has_status: maybe}", "true or false"),
        ("{onfail: move}", "on_fail"),
        ("{interval: 10}", "unknown key interval"),
        ("move", "key: value"),
    ],
)
def test_invalid_policy_is_reported_with_its_line_number(care: str, words: str) -> None:
    (text,) = config_errors("", yaml_with_policy(care), "node1 10.0.0.1 httpd database\n")
    assert text.startswith("hbcore.yaml:6: ") and words in text and "{" not in text, text


def test_policy_for_unknown_resource_or_address_is_rejected() -> None:
    yaml = "groups:\n  10.0.0.1:\n    resources:\n      htpd: {restarts: 1}\n      10.0.0.1: {restarts: 1}\n"
    misspelled, address = config_errors("", yaml)
    assert misspelled == "hbcore.yaml:5: error: group 10.0.0.1 has no resource htpd; did you mean httpd?"
    assert address.startswith("hbcore.yaml:6: error: 10.0.0.1 is a virtual IP")


@pytest.mark.parametrize(
    ("said", "takeover_ns"),
    [
        ("auto", 0),
        ("manual", MANUAL_TAKEOVER),
        ("after 5m", 300 * SECOND),
        ("after 90", 90 * SECOND),
        ("after 1.5h", 5400 * SECOND),
    ],
)
def test_takeover_setting_is_parsed_as_a_delay(said: str, takeover_ns: int) -> None:
    (group,) = parse_valid("", f"groups: {{10.0.0.1: {{failover: {said}}}}}\n", "node1 10.0.0.1 httpd\n").groups
    assert group.takeover_delay_ns == takeover_ns


@pytest.mark.parametrize(
    ("said", "failback", "delay_s"), [("auto", True, 0), ("manual", False, 0), ("after 10s", True, 10)]
)
def test_group_failback_setting_decides_when_auto_failback_is_off(said: str, failback: bool, delay_s: int) -> None:
    config = parse_valid(
        "auto_failback off\n", f"groups: {{10.0.0.1: {{failback: {said}}}}}\n", "node1 10.0.0.1 httpd\n"
    )
    assert config.has_auto_failback(config.groups[0]) is failback
    assert config.groups[0].failback_delay_ns == delay_s * SECOND
