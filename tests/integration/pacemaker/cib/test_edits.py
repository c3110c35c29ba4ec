"""Constraints, clones, operations and settings, changed with hbctl and judged by Pacemaker's tools."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.change import cib
from hbcore.api.requests.config import ListSettings, ShowConfig
from hbcore.api.requests.constraint import ListConstraints
from hbcore.api.schema.changes import DraftResult
from hbcore.messages import format_message
from tests.support.daemon.advice import extract_advice
from tests.support.pacemaker.file_cluster import NODES, FileCluster

pytestmark = [pytest.mark.slow, pytest.mark.needs("crm_mon", "crm_simulate", "crm_verify")]

# The schema pacemaker-3.0 dates from Pacemaker 2.0, and knows only the roles Master and Slave.
SCHEMAS = pytest.mark.parametrize("schema", ["pacemaker-3.0", ""], ids=["old-schema", "newest-schema"])
PRIMITIVE = '<primitive id="{}" class="ocf" provider="pacemaker" type="{}"/>'
DB, WEB = PRIMITIVE.format("db", "Stateful"), PRIMITIVE.format("web", "Dummy")
PROMOTABLE = f"""<clone id="db-clone">{DB}
<meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes></clone>"""


def list_effects(preview: DraftResult) -> list[tuple[str, str, str | None]]:
    return [(effect.kind, effect.subject, effect.to or effect.node) for effect in preview.effects]


def spell_promoted(c: FileCluster) -> str:
    """Return the role's name in the file's schema. The crm_simulate of Pacemaker 3 upgrades an old one."""
    return "Master" if 'validate-with="pacemaker-3.0"' in c.path.read_text() else "Promoted"


def set_promotion_scores(c: FileCluster) -> None:
    """Do what the agent does on a real cluster."""
    for node, score in zip(NODES, (10, 20, 30), strict=True):
        c.change(f"config set master-db {score} --node {node}")


@SCHEMAS
def test_complex_ordering_is_listed_under_the_group_that_waits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, schema: str
) -> None:
    c = FileCluster(tmp_path, monkeypatch, schema, PROMOTABLE + WEB)
    c.add_constraint('<rsc_order id="o" first="db-clone" then="web" symmetrical="false"/>')
    assert [(item.group, item.other) for item in c.query(ListConstraints())] == [("web", "db-clone")]


@SCHEMAS
def test_group_follows_the_promoted_instance(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, schema: str) -> None:
    c = FileCluster(tmp_path, monkeypatch, schema, PROMOTABLE + WEB)
    set_promotion_scores(c)
    c.change("group edit web --runs-with db-clone")
    c.change("constraint add web starts-after db")
    assert c.find(f"rsc_colocation[@with-rsc='db-clone'][@with-rsc-role='{spell_promoted(c)}']")
    assert c.find("rsc_order[@first='db-clone'][@first-action='promote'][@then-action='start']")
    assert c.locate("web") == c.locate("db", "Promoted") == ["node3"]
    assert c.is_unchanged_by("constraint add web runs-with db")

    preview = c.change("constraint add db-clone prefers node1 --role promoted --score 500")
    assert ("move", "web", "node1") in list_effects(preview)
    assert c.locate("web") == c.locate("db", "Promoted") == ["node1"]
    c.change("constraint add db-clone prefers node1 --role promoted --score 1")
    c.change("constraint add db-clone avoids node3 --role promoted")
    assert c.locate("web") == c.locate("db", "Promoted") == ["node2"] and c.locate("db") == list(NODES)
    c.change("constraint add web runs-with db --other-role unpromoted --score 200")
    assert c.locate("web") in (["node1"], ["node3"])
    assert [(item.kind, item.role, item.other_role, item.score) for item in c.query(ListConstraints())] == [
        ("runs-with", "started", "unpromoted", "200"),
        ("starts-after", "started", "promoted", "INFINITY"),
        ("prefers", "promoted", "", "1"),
        ("avoids", "promoted", "", "INFINITY"),
    ]
    c.change("constraint add web starts-after db --score 0")
    assert len(c.find("rsc_order")) == len(c.find("rsc_order[@kind='Optional']")) == 1
    c.change("constraint remove db avoids node3")
    assert c.locate("db", "Promoted") == ["node3"]
    assert c.refuse("constraint add web prefers node1 --role promoted") == "pcmk-not-promotable"
    assert c.refuse("constraint add web starts-after db --score 5") == "pcmk-order-score"
    assert c.refuse("constraint add db runs-with db-clone") == "constraint-self-reference"


def test_groups_that_prefer_to_be_apart_share_the_last_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    resources = "".join(PRIMITIVE.format(name, "Dummy") for name in "xy")
    preference = '<rsc_location id="all" rsc-pattern=".*" node="node1" score="100"/>'
    c = FileCluster(tmp_path, monkeypatch, "", resources, preference)
    c.change("constraint add y prefers-apart x")
    assert c.locate("x", "Started") != c.locate("y", "Started")
    for ban in ("x avoids node2", "x avoids node3", "y avoids node2", "y avoids node3"):
        c.change(f"constraint add {ban}")
    assert c.locate("x", "Started") == c.locate("y", "Started") == ["node1"]
    preview = c.change("constraint add y prefers-apart x --score INFINITY")
    assert list_effects(preview) == [("stop", "y", "node1")]
    assert c.locate("y", "Started") == []


def test_resource_that_is_alone_in_a_set_is_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    sets = "".join(f'<resource_set id="s{name}"><resource_ref id="{name}"/></resource_set>' for name in "xyz")
    resources = "".join(PRIMITIVE.format(name, "Dummy") for name in "xyz")
    pattern = '<rsc_location id="all" rsc-pattern=".*" node="node2" score="5"/>'
    c = FileCluster(tmp_path, monkeypatch, "", resources, f'<rsc_order id="o">{sets}</rsc_order>{pattern}')
    assert c.change("group remove x").stops == ["x"]
    assert [item.get("id") for item in c.find("rsc_order//resource_ref")] == ["y", "z"]
    c.change("constraint remove --id o")
    c.change("constraint remove --id all")
    assert not c.find("constraints/*") and c.is_unchanged_by("constraint remove --id o")


@SCHEMAS
def test_resource_becomes_a_clone_and_a_single_resource_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, schema: str
) -> None:
    order = '<rsc_order id="o" first="db" then="web"/>'
    c = FileCluster(tmp_path, monkeypatch, schema, DB + WEB, order)
    set_promotion_scores(c)
    preview = c.change("group edit db --clone yes --meta clone-max=2 --meta resource-stickiness=1")
    assert [kind for kind, subject, _ in list_effects(preview) if subject == "db-clone"] == ["start"], "one is kept"
    assert len(c.locate("db")) == 2 and c.is_unchanged_by("group edit db --clone yes")
    c.change("group edit db-clone --clone promotable --meta clone-max=")
    assert c.locate("db") == list(NODES) and len(c.locate("db", "Promoted")) == 1
    assert c.find(f"op[@role='{spell_promoted(c)}'][@interval='11s']") and c.find("rsc_order[@first-action='promote']")

    assert c.change("group edit db-clone --clone yes").stops == ["db-clone"]
    assert c.locate("db", "Started") == list(NODES), "the temporary stop is lifted"
    assert not c.find("op[@role]") and not c.find("rsc_order[@first-action]")
    preview = c.change("group edit db-clone --clone no")
    assert [kind for kind, subject, _ in list_effects(preview) if subject == "db"] == [*["stop"] * 3, "start"]
    assert len(c.locate("db")) == len(c.locate("web")) == 1 and not c.find("clone")
    assert c.find("primitive[@id='db']//nvpair[@name='resource-stickiness']") and c.find("rsc_order[@first='db']")
    assert c.is_unchanged_by("group edit db-clone --clone no")


def test_unit_that_starts_at_boot_is_refused_unless_it_is_cloned(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    c = FileCluster(tmp_path, monkeypatch)
    monkeypatch.setattr(cib, "is_enabled_at_boot", lambda unit: unit == "systemd-timedated.service")
    assert c.refuse("group add systemd:systemd-timedated") == "pcmk-unit-enabled"
    c.change("group add systemd:systemd-timedated --name clock --clone yes")
    assert c.refuse("group edit clock --clone no") == "pcmk-unit-enabled"


def test_new_clones_and_their_operations(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    c = FileCluster(tmp_path, monkeypatch)
    dummy, disk = "ocf:pacemaker:Dummy", "Filesystem::/dev/sdb1::/srv::ext4"
    assert c.refuse(f"group add {dummy} --clone promotable") == "pcmk-clone-no-promote"
    assert c.refuse(f"group add {disk} --clone yes") == "pcmk-clone-single"
    assert c.refuse(f"group add {dummy} --meta clone-max=2") == "pcmk-meta-clone"
    c.change(f"group add {dummy} ocf:heartbeat:Dummy --name pair --clone yes")
    assert c.find("clone[@id='pair']/group") and c.locate("pair-dummy") == list(NODES)
    add = "group add ocf:pacemaker:Stateful --name db --clone promotable --policy 1:monitor_interval=30"
    c.change(add)
    assert c.is_unchanged_by(add) and c.find("clone[@id='db']/meta_attributes/nvpair[@name='notify']")
    assert [op.get("interval") for op in c.find("clone[@id='db']//op")] == ["30s", "31s"]
    c.change("resource edit db-stateful --promote-timeout 2m --promoted-monitor-interval 5 --monitor-timeout 45")
    assert [(op.get("name"), op.get("interval"), op.get("timeout")) for op in c.find("clone[@id='db']//op")] == [
        ("monitor", "30s", "45s"),
        ("monitor", "5s", "45s"),
        ("promote", "0s", "120s"),
    ]
    assert c.refuse("resource edit db-stateful --monitor-interval 5000ms") == "pcmk-same-interval"
    assert c.refuse("resource edit pair-dummy --promote-timeout 5") == "pcmk-not-promotable"
    preview = c.change("resource edit db-stateful --meta target-role=Stopped")
    assert {kind for kind, _, _ in list_effects(preview)} == {"stop"} and not c.locate("db-stateful")
    assert c.refuse("group edit db --meta resource-stickiness=high") == "pcmk-attribute-value"
    c.change("group edit db --meta target-role=Started --meta stickiness=1")
    assert sorted(c.list_findings()) == ["pcmk-attribute-overridden", "pcmk-attribute-unknown"]


def test_properties_defaults_and_node_attributes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rule = '<rule id="r" score="50"><expression id="e" attribute="site" operation="eq" value="far east"/></rule>'
    c = FileCluster(tmp_path, monkeypatch, "", WEB, f'<rsc_location id="l" rsc="web">{rule}</rsc_location>')
    assert list_effects(c.change("config set site 'far east' --node node2")) == [("move", "web", "node2")]
    (advice,) = extract_advice(format_message("roll-needs-stickiness", group="web", count="3"), "")
    c.change(advice.command)  # it sets resource-stickiness
    c.change("config set site 'far east' --node node3")
    assert list_effects(c.change("config set site --unset --node node2")) == [] and c.locate("web") == ["node2"]
    c.change("config set resource-stickiness --unset --defaults resource")
    assert c.locate("web") == ["node3"]
    c.change("config set timeout 90s --defaults operation")
    c.change("resource edit web --start-timeout 20")  # Pacemaker's default, but no longer that of this cluster
    assert list_effects(c.change("config set stop-all-resources true")) == [("stop", "web", "node3")]
    assert c.list_findings() == ["pcmk-why-stop-all"] and c.is_unchanged_by("config set stop-all-resources true")
    c.change("config set no-quorum-policy ignore")
    assert c.list_findings() == ["pcmk-property-unsafe"]
    for line, code in (
        ("no-quorum-polcy stop", "pcmk-property-unknown"),
        ("no-quorum-policy halt", "option-choice"),
        ("cluster-recheck-interval soon", "pcmk-attribute-value"),
        ("resource-stickiness 1", "pcmk-property-is-default"),
        ("dc-version 1", "pcmk-property-managed"),
        ("'#uname' x --node node1", "pcmk-attribute-name"),
        ("site x --node node9", "unknown-node"),
    ):
        assert c.refuse(f"config set {line}") == code
    settings = {(item.key, item.defaults, item.node): item for item in c.query(ListSettings())}
    assert settings["site", None, "node3"].values == ["far east"]
    assert settings["timeout", "operation", ""].effective == "90s"
    assert (settings["stonith-action", None, ""].values, settings["stonith-action", None, ""].effective) == (
        [],
        "reboot",
    )
    assert c.query(ShowConfig()).files["operation defaults"] == b"timeout=90s"


def test_setting_succeeds_only_if_its_preview_comes_true(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    c = FileCluster(tmp_path, monkeypatch, "", WEB)
    c.context = replace(c.context, wait=True)
    assert [kind for kind, _, _ in list_effects(c.change("config set symmetric-cluster false"))] == ["stop"]
    c.fail_operation("web_start_0")
    assert c.hbctl("config set symmetric-cluster --unset") == 1 and not c.locate("web")


def test_mandatory_constraint_is_weakened_only_with_a_score(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    c = FileCluster(tmp_path, monkeypatch, "", DB + WEB)
    for line in ("constraint add web prefers-apart db", "constraint add web prefers node1"):
        c.change(f"{line} --score INFINITY")
        assert c.refuse(line) == "pcmk-constraint-mandatory"
        c.change(f"{line} --score 50")
    assert [item.get("score") for item in c.find("constraints/*")] == ["-50", "50"]


def test_configuration_history_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert FileCluster(tmp_path, monkeypatch).refuse("config history") == "command-needs-hbcored"


def test_unlisted_service_raises_no_question_and_takes_no_answer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    c = FileCluster(tmp_path, monkeypatch, resources=f'<group id="site">{WEB}</group>')
    assert c.refuse("resource add site ocf:pacemaker:HealthCPU --exclusive false") == "pcmk-option"
    assert c.change("resource add site ocf:pacemaker:HealthCPU").overlap is None
