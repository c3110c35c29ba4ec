"""Test `params` in hbcore.yaml, and how the editor decides what goes there."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hbcore.config import cluster
from hbcore.config.edit import group_edit, resource_spec
from hbcore.config.edit.group_edit import GroupFiles
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.model.config import ClusterConfig, Severity
from hbcore.redact import MASK, split_parameters

FILESYSTEM = "ocf:heartbeat:Filesystem"


def load(files: GroupFiles) -> tuple[ClusterConfig, list[str]]:
    """Return the draft and the codes of its errors."""
    (groups, first), (yaml, second) = haresources.parse(files.haresources), hbcore_yaml.parse(files.yaml)
    draft, third = cluster.build_draft(cluster.ParsedFiles(ha_cf.parse("node n1 n2\nbcast eth0\n")[0], groups, yaml))
    return draft, [problem.code for problem in (*first, *second, *third) if problem.severity is Severity.ERROR]


def with_params(word: str, params: str, more: str = "") -> GroupFiles:
    yaml = f"schema: 1\ngroups:\n  192.0.2.1:\n    resources:\n      '{word}':\n        params: {params}\n"
    return GroupFiles(f"n1 192.0.2.1 {word}\n{more}", yaml)


def store(spec: str) -> GroupFiles:
    stored = resource_spec.store_spec(spec)
    return group_edit.set_params(GroupFiles(f"n1 192.0.2.1 {stored.word}\n", "schema: 1\n"), 0, 1, stored.params)


@pytest.mark.parametrize(
    ("word", "params", "args"),
    [
        ("ocf:a:b::x=1", "{opt: -p 5433, mode: 0755, empty: ''}", ("x=1", "opt=-p 5433", "mode=0755", "empty=")),
        ("db::one", "{identity_file: /k}", ("one", "identity_file=/k")),
        ("Filesystem::/dev/sdb", "{fstype: xfs, directory: /my data}", ("/dev/sdb", "/my data", "xfs")),
    ],
)
def test_params_follow_the_arguments_from_haresources(word: str, params: str, args: tuple[str, ...]) -> None:
    config, errors = load(with_params(word, params))
    assert (config.groups[0].resources[1].args, errors) == (args, [])


@pytest.mark.parametrize(
    ("word", "params", "code"),
    [
        ("ocf:a:b::x=1", "{x: 2}", "param-duplicate"),
        ("ocf:a:b", "{password: a, password_file: /b}", "param-duplicate"),
        ("Filesystem::/dev/sdb", "{device: /dev/sdc}", "param-duplicate"),
        ("Filesystem", "{directory: /srv}", "param-gap"),
        ("Filesystem::/dev/sdb::/srv", "{force_unmount: safe}", "param-not-in-wrapper"),
        ("systemd:nginx.service", "{a: b}", "params-unsupported"),
        ("ldirectord", "{a: b}", "params-unsupported"),
        ("ocf:a:b", "{a-b: c}", "param-name"),
        ("ocf:a:b", "{a: [b]}", "param-not-text"),
        ("ocf:a:b", '{a: "\\0"}', "param-value"),
        ("ocf:a:b", "{password_file: secrets/../authkeys}", "secret-path"),
    ],
)
def test_invalid_params_are_rejected(word: str, params: str, code: str) -> None:
    assert load(with_params(word, params))[1] == [code]


@pytest.mark.parametrize("word", [FILESYSTEM, "Filesystem"])
def test_device_in_params_is_protected_like_one_in_haresources(word: str) -> None:
    files = with_params(word, "{device: /dev/sdb, directory: /a}", "n2 192.0.2.2 Filesystem::/dev/sdb::/b::ext4\n")
    config, errors = load(files)
    assert (config.groups[0].resources[1].filesystem, errors) == (("/dev/sdb", "/a", ""), ["disk-duplicate"])
    assert not load(with_params(word, "{device: 'nas:/my share', directory: /a}"))[0].groups[0].exclusive


def test_digest_covers_values_and_secret_paths() -> None:
    variants = ("{a: b}", "{a: c}", "{token_file: secrets/a}", "{token_file: secrets/b}")
    assert len({load(with_params("ocf:a:b", params))[0].digest() for params in variants}) == len(variants)


@settings(max_examples=40)
@given(st.text(st.characters(codec="utf-8", exclude_characters="\0*") | st.sampled_from(" :#\\'\"\n,{}"), max_size=12))
def test_any_value_is_stored_so_that_the_agent_receives_it(value: str) -> None:
    spec = f"ocf:a:b::x={value}::y=1"
    files = store(spec)
    config, errors = load(files)
    assert (sorted(config.groups[0].resources[1].args), errors) == (sorted(split_parameters(spec)[1:]), [])
    stored = group_edit.list_resources(files, 0)[1]
    assert resource_spec.store_spec(resource_spec.format_spec(stored), stored) == stored


@pytest.mark.parametrize(
    ("spec", "word", "keys"),
    [
        ("ocf:a:b::x=1::passive=true", "ocf:a:b::x=1::passive=true", []),
        ("ocf:a:b::passwd=p::x=a b::y=1", "ocf:a:b::y=1", ["passwd_file", "x"]),
        (f"ocf:a:b::x={'a' * 300}", "ocf:a:b", ["x"]),
        ("db::one::password=p::y=1", "db::one::y=1", ["password"]),
        ("db::one::x=a b::y=1", "db::one", ["x", "y"]),
        ("Filesystem::/dev/sdb::/my data::xfs", "Filesystem::/dev/sdb", ["directory", "fstype"]),
        ("IPv6addr::2001:db8::5/64", "IPv6addr::2001:db8::5/64", []),
    ],
)
def test_only_what_haresources_cannot_hold_is_moved(spec: str, word: str, keys: list[str]) -> None:
    stored = resource_spec.store_spec(spec)
    assert (stored.word, [parameter.key for parameter in stored.params]) == (word, keys)


def test_masked_value_keeps_the_previous_secret() -> None:
    previous = resource_spec.store_spec("ocf:a:b::passwd=hunter2")
    assert resource_spec.format_spec(previous) == f"ocf:a:b::passwd={MASK}"
    edited = resource_spec.store_spec(f"ocf:a:b::passwd={MASK}::x=1", previous)
    assert (edited.params, edited.new_secrets) == (previous.params, ())
    with pytest.raises(resource_spec.MaskedValueError):
        resource_spec.store_spec(f"ocf:a:c::passwd={MASK}", previous)


def test_argument_without_a_name_cannot_follow_one_that_is_moved() -> None:
    with pytest.raises(resource_spec.ArgumentOrderError):
        resource_spec.store_spec("db::x=a b::positional")


def test_new_password_of_a_script_is_no_argument() -> None:
    files = store("db::password=p::one::x=a b")
    config, errors = load(files)
    resource = config.groups[0].resources[1]
    assert (resource.args, list(dict(resource.environment_secrets)), errors) == (("one", "x=a b"), ["password"], [])
    stored = group_edit.list_resources(files, 0)[1]
    assert resource_spec.store_spec(resource_spec.format_spec(stored), stored) == stored


@pytest.mark.parametrize(("section", "key"), [("params", "password_file"), ("secrets", "password")])
def test_changed_password_reaches_a_script_as_the_old_one_did(section: str, key: str) -> None:
    files = with_params("db", f"{{{key}: secrets/old}}")
    files = GroupFiles(files.haresources, files.yaml.replace("params", section))
    edited = resource_spec.update_params(group_edit.list_resources(files, 0)[1], {"password": "new"})
    ((path, value),) = edited.new_secrets
    assert value == "new"
    assert group_edit.set_params(files, 0, 1, edited.params).yaml == files.yaml.replace("secrets/old", path)


@pytest.mark.parametrize("word", ["ocf:a:b", "systemd:nginx.service", "Filesystem::/dev/sdb::/srv"])
def test_only_a_script_takes_secrets(word: str) -> None:
    files = with_params(word, "{TOKEN: secrets/a}")
    assert load(GroupFiles(files.haresources, files.yaml.replace("params", "secrets")))[1] == ["secrets-unsupported"]


def test_warning_about_a_shared_service_hides_a_password_with_spaces() -> None:
    options = "{exclusive: false, resources: {db: {params: {password: one CANARY}}}}"
    yaml = hbcore_yaml.parse(f"schema: 1\ngroups:\n  192.0.2.1: {options}\n  192.0.2.2: {options}\n")[0]
    groups = haresources.parse("n1 192.0.2.1 db\nn1 192.0.2.2 db\n")[0]
    problems = cluster.build_draft(cluster.ParsedFiles(ha_cf.parse("node n1 n2\nbcast eth0\n")[0], groups, yaml))[1]
    assert "script-shared" in [problem.code for problem in problems] and "CANARY" not in repr(problems)
