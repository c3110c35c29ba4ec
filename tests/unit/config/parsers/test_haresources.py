"""Test haresources parsing: continuation lines, addresses, names, exclusivity and checks across files."""

from __future__ import annotations

import pytest

from hbcore.config.cluster import ParsedFiles
from hbcore.config.parsers import haresources
from hbcore.config.parsers.ha_cf import parse as parse_ha_cf
from hbcore.config.parsers.hbcore_yaml import parse as parse_yaml
from hbcore.config.syntax import address
from hbcore.config.syntax.values import ParseFailure
from hbcore.model.config import Address, Severity
from hbcore.model.heartbeat import MAX_NAME
from tests.support.config.profiles import assemble

HA_CF = "node node1 node2\nmcast eth0 225.0.0.1 694 1 0\nping 10.0.0.254\n"


def parse_valid(text: str) -> tuple[haresources.GroupLine, ...]:
    groups, problems = haresources.parse(text)
    assert [p for p in problems if p.severity is Severity.ERROR] == []
    return groups


def codes(text: str, ha_cf: str = HA_CF, yaml: str = "schema: 1\n") -> list[tuple[str, int, str]]:
    """Parse and cross-check the three files; return each problem as (file, line, code)."""
    ha, ha_problems = parse_ha_cf(ha_cf)
    groups, problems = haresources.parse(text)
    settings, yaml_problems = parse_yaml(yaml)
    failed = [any(p.severity is Severity.ERROR for p in file_problems) for file_problems in (ha_problems, problems)]
    _, cross_problems = assemble(ParsedFiles(ha, groups, settings, *failed))
    all_problems = (*ha_problems, *problems, *yaml_problems, *cross_problems)
    return [(p.location.file, p.location.line, p.code) for p in all_problems]


@pytest.mark.parametrize(
    "spec, expected",
    [
        ("10.0.0.1", Address("10.0.0.1")),
        ("10.0.0.1/1", Address("10.0.0.1", 1)),
        ("10.0.0.1/8", Address("10.0.0.1", 8)),
        ("1.0.0.1/8", Address("1.0.0.1", 8)),
        ("10.0.0.1/24/eth0", Address("10.0.0.1", 24, "eth0")),
        ("10.0.0.1/24/10.0.0.255", Address("10.0.0.1", 24, None, "10.0.0.255")),
        ("10.0.0.1/24/eth0/10.0.0.255", Address("10.0.0.1", 24, "eth0", "10.0.0.255")),
        ("10.0.0.1/24/bond0.100", Address("10.0.0.1", 24, "bond0.100")),
        ("10.0.0.0/31", Address("10.0.0.0", 31)),
        ("10.0.0.255/32/eth0", Address("10.0.0.255", 32, "eth0")),
        ("10.0.0.255/16", Address("10.0.0.255", 16)),
        ("2001:db8::5", Address("2001:db8::5")),
        ("2001:DB8:0:0:0::05/64", Address("2001:db8::5", 64)),
        ("2001:db8::5/128/bond0.100", Address("2001:db8::5", 128, "bond0.100")),
        ("fe80::1/64/eth0", Address("fe80::1", 64, "eth0")),
        ("fd00::/127", Address("fd00::", 127)),
    ],
)
def test_valid_address_is_parsed(spec: str, expected: Address) -> None:
    assert address.parse(spec) == expected


@pytest.mark.parametrize(
    "spec, code",
    [
        ("10.0.0.1/eth0", "ip-no-mask"),
        ("10.0.0.1/24/eth0/eth1", "ip-fields"),
        ("10.0.0.1/0", "ip-prefix"),
        ("10.0.0.1/255.0.255.0", "ip-prefix"),
        ("10.0.0.1/+", "ip-prefix"),
        ("10.0.0.1/0.0.0.255", "ip-prefix"),
        ("10.0.0.1/24/eth0:a-very-long-label", "ip-label-long"),
        ("10.0.0.1/24/a-device-with-a-long-name", "device-bad"),
        ("1.2.3.4.5", "ipv4-parts"),
        ("300.1.2.3", "ipv4-octet"),
        ("10.0.0.1/33", "ip-prefix"),
        ("0.0.0.0", "address-not-host"),
        ("0.1.2.3", "address-not-host"),
        ("127.0.0.1", "address-not-host"),
        ("240.0.0.1", "address-not-host"),
        ("255.255.255.255", "address-not-host"),
    ],
)
def test_invalid_address_is_rejected_with_its_code(spec: str, code: str) -> None:
    result = address.parse(spec)
    assert isinstance(result, ParseFailure)
    assert result.code == code


@pytest.mark.parametrize("word", ["1.2.3.4", "1.2.3.4.5", "300.1.2.3x", "1.2.3.4/24/eth0", "1.2.3"])
def test_word_that_heartbeat_treats_as_an_address_looks_like_ipv4(word: str) -> None:
    assert address.looks_like_ipv4(word)


@pytest.mark.parametrize("word", ["httpd", "a1.2.3.4", "Filesystem::1.2.3.4:/x", "bind9", "1.2", "v1.2.3"])
def test_script_name_does_not_look_like_ipv4(word: str) -> None:
    assert not address.looks_like_ipv4(word)


@pytest.mark.parametrize(
    "word, kind, args",
    [
        ("IPv6addr::2001:db8::5/64", "IPv6addr", ("2001:db8::5/64",)),
        ("IPv6addr::2001:DB8:0:0::5/64/eth0", "IPv6addr", ("2001:db8::5/64/eth0",)),
        ("IPv6addr::2001:db8:0:0:0:0:0:5", "IPv6addr", ("2001:db8::5",)),
        ("IPaddr2::2001:db8::5/64", "IPaddr2", ("2001:db8::5/64",)),
        ("2001:db8::5/64", "IPv6addr", ()),
        ("2001:db8:0:0:0:0:0:5", "IPv6addr", ()),
    ],
)
def test_ipv6_address_is_not_split_at_double_colons(word: str, kind: str, args: tuple[str, ...]) -> None:
    (group,) = parse_valid(f"node1 {word} httpd\n")
    address = group.resources[0]
    assert (address.kind, address.args, address.agent) == (kind, args, "address")
    assert (group.name, address.name, address.address and address.address.ip) == ("2001:db8::5",) * 3
    assert [r.kind for r in group.resources[1:]] == ["httpd"]


@pytest.mark.parametrize("word", ["fade::x", "faded::1", "abcdef::0", "dead::beef-x"])
def test_script_with_hexadecimal_name_is_not_an_ipv6_address(word: str) -> None:
    assert parse_valid(f"node1 10.0.0.1 {word}\n")[0].resources[1].agent == "script"


def test_backslash_continues_a_line() -> None:
    text = "# groups\n\nNODE1 10.0.0.1 \\\n\tFilesystem::/dev/sdb1::/srv::ext4,ro\\\n  httpd # web\n"
    text += "node2  10.0.0.2\t named\r\n"
    first, second = parse_valid(text)
    assert (first.node, first.line, first.resource_lines) == ("node1", 3, (3, 4, 5))
    assert [r.kind for r in first.resources] == ["IPaddr", "Filesystem", "httpd"]
    assert first.resources[1].args == ("/dev/sdb1", "/srv", "ext4,ro")
    assert (second.node, second.resource_lines) == ("node2", (6, 6))


def test_comment_on_a_continued_line_gives_a_warning() -> None:
    assert codes("node1 10.0.0.1 \\\n  httpd # web\n") == [("haresources", 2, "continuation-comment")]
    assert codes("node1 10.0.0.1 httpd # web\n") == []


def test_error_in_a_continued_group_is_reported_once() -> None:
    """The remaining lines of the invalid group must not be parsed as new groups."""
    assert codes("node1 10.0.0.1 \\\n  ht\u00a0tpd \\\n  named\nnode2 10.0.0.2\n") == [
        ("haresources", 2, "non-ascii-space")
    ]
    assert codes("node1 10.0.0.1\u00a0 \\\n  httpd \\\n  named\nnode2 10.0.0.2\n") == [
        ("haresources", 1, "non-ascii-space")
    ]
    assert codes("node1 10.0.0.1 \\ \n  httpd\nnode2 10.0.0.2\n") == [("haresources", 1, "continuation-then-blank")]
    assert codes("node1 10.0.0.1 \\\n\nnode2 10.0.0.2\n") == [("haresources", 1, "continuation-unterminated")]


def test_node_list_error_is_not_repeated_for_each_group() -> None:
    assert codes("node1 10.0.0.1\nnode2 10.0.0.2\n", HA_CF.replace("node1 node2", "node1")) == [
        ("ha.cf", 1, "too-few-nodes")
    ]


def test_group_and_resource_names_include_arguments_when_ambiguous() -> None:
    text = (
        "node1 10.0.0.1/24 IPaddr2::10.0.0.2/24 Filesystem::/dev/a::/a::ext4 Filesystem::/dev/b::/b::ext4 mysql\n"
        "node1 Filesystem::/dev/c::/c::ext4 named\n"
        "node2 Filesystem::/dev/d::/d::ext4\n"
        "node2 IPaddr::10.0.0.3/24/eth0 httpd\n"
    )
    groups = parse_valid(text)
    assert [g.name for g in groups] == [
        "10.0.0.1",
        "Filesystem::/dev/c",
        "Filesystem::/dev/d",
        "10.0.0.3",
    ]
    assert [r.name for r in groups[0].resources] == [
        "10.0.0.1",
        "10.0.0.2",
        "Filesystem::/dev/a",
        "Filesystem::/dev/b",
        "mysql",
    ]
    assert [(r.agent, r.kind, r.args) for r in groups[0].resources[:2]] == [
        ("address", "IPaddr", ()),
        ("address", "IPaddr2", ("10.0.0.2/24",)),
    ]


def test_group_name_does_not_depend_on_other_groups() -> None:
    names = {
        "Filesystem::/dev/a::/a::ext4": "Filesystem::/dev/a",
        "Filesystem::/dev/b::/b::ext4": "Filesystem::/dev/b",
        "db": "db",
        "db::shop::s3cret": "db::shop",
        "ocf:heartbeat:mysql::passwd=a1::user=x": "ocf:heartbeat:mysql::user=x",
        "MailTo::root::web": "MailTo::root::web",
        "MailTo::root::db": "MailTo::root::db",
    }
    lines = [f"node1 {word}\n" for word in names]
    assert [parse_valid(line)[0].name for line in lines] == list(names.values())
    assert [group.name for group in parse_valid("".join(lines))] == list(names.values())


def test_groups_with_the_same_name_are_rejected() -> None:
    assert codes("node1 db::shop::a\nnode2 db::shop::b\n") == [("haresources", 2, "group-duplicate")]


def test_long_names_are_truncated_and_stay_unique() -> None:
    long = "/very/long" * 10
    text = f"node1 Filesystem::{long}/a::/a\nnode2 Filesystem::{long}/b::/b\n"
    names = [g.name for g in parse_valid(text)]
    assert len(set(names)) == 2
    assert all(len(name.encode()) <= MAX_NAME for name in names)


@pytest.mark.parametrize(
    "resources, exclusive, of",
    [
        ("10.0.0.1", False, "10.0.0.1"),
        ("IPv6addr::2001:db8::5/64", False, "2001:db8::5"),
        ("10.0.0.1 httpd MailTo::a@b.c", False, "10.0.0.1"),
        ("10.0.0.1 mysql httpd", True, "mysql"),
        ("Filesystem::/dev/a::/a 10.0.0.1", True, "Filesystem"),
        ("10.0.0.1 frobnicator", True, "frobnicator"),
    ],
)
def test_exclusivity_is_inferred_from_resources(resources: str, exclusive: bool, of: str) -> None:
    config, _ = assemble(ParsedFiles(parse_ha_cf(HA_CF)[0], parse_valid(f"node2 {resources}\n")))
    assert config is not None
    (group,) = config.groups
    assert (group.exclusive, group.exclusive_source, group.prefer) == (exclusive, of, ("node2", "node1"))
    assert (group.location.file, group.location.line) == ("haresources", 1)


def test_hbcore_yaml_overrides_inferred_exclusivity() -> None:
    settings, _ = parse_yaml("schema: 1\ngroups:\n  2001:db8::5: {exclusive: false}\n  named:\n    exclusive: true\n")
    groups = parse_valid("node1 2001:db8::5/64 frobnicator\nnode2 named\n")
    config, problems = assemble(ParsedFiles(parse_ha_cf(HA_CF)[0], groups, settings))
    assert problems == ()
    assert config is not None
    assert [(g.exclusive, g.exclusive_reason, g.exclusive_source) for g in config.groups] == [
        (False, "weight-tagged", "hbcore.yaml:3"),
        (True, "weight-tagged", "hbcore.yaml:5"),
    ]


def test_script_shared_by_two_groups_gives_a_warning() -> None:
    assert codes("node1 10.0.0.1 httpd\nnode2 10.0.0.2 httpd\n") == [("haresources", 2, "script-shared")]
    assert codes("node1 10.0.0.1 Filesystem::/a::/b\nnode2 10.0.0.2 Filesystem::/c::/d\n") == []


@pytest.mark.parametrize(
    "text, code",
    [
        ("backup httpd", "group-unknown-node"),
        ("node1 ht!tpd", "script-name-bad"),
        ("node1 " + "x" * 65, "script-name-bad"),
        ("node1 Filesystem::" + "x" * 256, "resource-long"),
        ("node1 " + " \\\n".join(f"s{n}" for n in range(2001)), "too-many-resources"),
        ("-node1 httpd", "node-bad"),
        ("  httpd::a", "group-no-node"),
        ("node1 IPaddr::fe80::1", "ip-family"),
        ("node1 IPv6addr::eth0", "ipv6-bad"),
        ("node1 a:b:c", "ipv6-bad"),
        ("node1 ::192.168.1.1", "ipv6-reserved"),
        ("node1 ::/0", "address-not-host"),
        ("node1 2001:db8::5/0", "ipv6-prefix"),
        ("node1 2001:db8::5/ffff::", "ipv6-prefix"),
        ("node1 2001:db8::5/64/eth0:1", "device-alias"),
        ("node1 'httpd", "quotes"),
        ("node1 httpd'", "quotes"),
    ],
)
def test_invalid_or_oversized_group_is_reported_with_its_code(text: str, code: str) -> None:
    assert codes(text + "\n") == [("haresources", 1, code)]


def test_too_many_groups_are_rejected() -> None:
    assert codes("".join(f"node1 s{n}\n" for n in range(65))) == [("haresources", 65, "too-many-groups")]


def test_resource_names_contain_no_passwords() -> None:
    """Names are visible to every viewer and are sent over the network."""
    (group,) = parse_valid(
        "n ocf:heartbeat:mysql::passwd=a1::user=x ocf:heartbeat:mysql::passwd=b2::user=y db::s::c3 db::t::d4\n"
    )
    assert [r.name for r in group.resources] == [
        "ocf:heartbeat:mysql::user=x",
        "ocf:heartbeat:mysql::user=y",
        "db::s",
        "db::t",
    ]
    (group,) = parse_valid("n ocf:heartbeat:mysql::passwd=a1 ocf:heartbeat:mysql::passwd=b2\n")
    assert [r.name for r in group.resources] == ["ocf:heartbeat:mysql::1", "ocf:heartbeat:mysql::2"]


def test_group_names_with_colliding_digests_are_rejected() -> None:
    assert codes("node1 svc1f83d\nnode2 d-172798-x3\n") == [("haresources", 2, "group-hash-collision")]


def test_file_without_groups_gives_a_warning() -> None:
    assert codes("# nothing yet\n") == [("haresources", 0, "no-group")]


def test_peer_link_address_is_rejected_as_a_vip() -> None:
    assert codes("node1 10.0.0.2/24 httpd\n", HA_CF + "ucast eth1 10.0.0.2\n") == [("haresources", 1, "vip-is-link")]


@pytest.mark.parametrize(
    "yaml, line, code",
    [
        ("", 0, "yaml-no-schema"),
        ("- a\n", 1, "yaml-not-mapping"),
        ("groups: {}\n", 0, "yaml-no-schema"),
        ("schema: 2\n", 1, "yaml-schema"),
        ("schema: 1\nschema: 1\n", 2, "yaml-key-duplicate"),
        ("schema: 1\ntwo_node: fenced\n", 2, "yaml-key-unsupported"),
        ("schema: 1\ngruops: {}\n", 2, "yaml-key-unknown-near"),
        ("schema: 1\ngroups: [a]\n", 2, "yaml-not-mapping"),
        ("schema: 1\ngroups:\n  10.0.0.1: exclusive\n", 3, "yaml-not-mapping"),
        ("schema: 1\ngroups:\n  10.0.0.1: {name: 10.0.0.2}\n", 3, "yaml-group-name"),
        ("schema: 1\ngroups:\n  10.0.0.1: medium\n", 3, "yaml-not-mapping"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    exclusive: light\n", 4, "yaml-not-boolean"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    exclusive:\n", 4, "yaml-not-boolean"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    exclusive: [false]\n", 4, "yaml-not-boolean"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    prefers_apart: mail\n", 4, "constraint-unknown-group"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    starts_after: 10.0.0.1\n", 4, "constraint-self-reference"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    runs_with: {a: b}\n", 4, "constraint-bad"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    failover: later\n", 4, "yaml-choice"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    failover: after tea\n", 4, "duration-bad"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    failback: after tea\n", 4, "duration-bad"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    failover: after 5 parsecs\n", 4, "duration-bad"),
        ("schema: 1\ngroups:\n  10.0.0.1:\n    exlcusive: true\n", 4, "yaml-key-unknown-near"),
        ("schema: 1\ngroups:\n  10.0.0.2: {exclusive: true}\n", 3, "yaml-group-near"),
        ("schema: 1\ngroups:\n  10.0.0.2:\n    exclusive: true\n    name: web\n", 3, "yaml-group-near"),
        (
            "schema: 1\ngroups:\n 10.0.0.1:\n  resources:\n   htpd:\n    stop_timeout: 9\n",
            5,
            "policy-unknown-resource-near",
        ),
        ("schema: 1\ntiming: {deadtime: 2\n\nguard: off\n", 2, "yaml-syntax"),
        ("schema: 1\nwitness: [node2\n\nguard: off\n", 2, "yaml-syntax"),
        ("schema: 1\nprofile: 'vm\n\nguard: off\n", 2, "yaml-syntax"),
        ("schema: 1\nprofile vm\n\nguard: off\n", 2, "yaml-syntax"),
        ("schema: 1\ngroups:\n\t10.0.0.1: {exclusive: true}\n", 3, "yaml-syntax"),
        ("schema: 1\ngroups: {a: &x {exclusive: true}, b: *x}\n", 2, "yaml-unsupported-syntax"),
        ("schema: 1\ngroups: " + "[" * 5000 + "\n", 2, "yaml-unsupported-syntax"),
        ("schema: 1\n# b\x00d\n", 2, "yaml-character"),
        ("schema: 1\nguard: b\udcf6d\n", 2, "not-utf8"),
        ("schema: 1\ngroups:\n  ? [a]\n  : {exclusive: true}\n", 3, "yaml-key-not-string"),
    ],
)
def test_invalid_yaml_is_reported_with_line_and_code(yaml: str, line: int, code: str) -> None:
    assert codes("node1 10.0.0.1 httpd\n", yaml=yaml) == [("hbcore.yaml", line, code)]


def test_yaml_tags_do_not_construct_python_objects() -> None:
    assert codes("node1 10.0.0.1 httpd\n", yaml="schema: !!python/object/apply:os.getpid []\n") == [
        ("hbcore.yaml", 1, "yaml-tag"),
        ("hbcore.yaml", 1, "yaml-schema"),
    ]
