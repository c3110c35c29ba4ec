"""Takeover, with Pacemaker's real tools and scheduler on a CIB file."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.api.schema.actions import Action
from tests.support.pacemaker.file_cluster import SteppedCluster, get_refusal, list_codes
from tests.support.pacemaker.samples import APP, DB, PREFERS_A, WITH_PRIMARY, meta, primitive

pytestmark = [pytest.mark.needs("crm_mon", "crm_simulate"), pytest.mark.slow]

TAKEOVER = Action(verb="takeover", node="b")
MAIL_ON_C = '<rsc_location id="mail-home" rsc="mail" node="c" score="50"/>'


@pytest.fixture
def c(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SteppedCluster:
    return SteppedCluster(tmp_path, monkeypatch)


def list_pinned(c: SteppedCluster) -> set[str]:
    return {item.attrib["rsc"] for item in c.find("rsc_location") if item.attrib["id"].startswith("cli-prefer-")}


@pytest.mark.parametrize("duration_s", [0, 3600])
def test_groups_and_primaries_move_and_undo_returns_them(c: SteppedCluster, duration_s: int) -> None:
    stopped = primitive("idle", more=meta("off", "target-role", "Stopped"))
    clone = f'<clone id="pings">{primitive("ping")}</clone>'
    c.start(DB + APP + primitive("mail") + stopped + clone, WITH_PRIMARY + MAIL_ON_C)
    action = replace(TAKEOVER, duration_s=duration_s)
    assert c.execute(action).ok and not c.plan(action).changed
    assert c.locate("web") == c.locate("mail") == c.locate("db", "Promoted") == ["b"]
    assert list_pinned(c) == {"app", "dbs", "mail"}
    assert "INFINITY" not in c.run("cibadmin --query --xpath \"//rsc_location[@rsc='mail']\"")
    assert c.execute(Action(verb="undo", undo_id=c.undo_id)).ok and not list_pinned(c)
    assert (c.locate("web"), c.locate("db", "Promoted"), c.locate("mail")) == (["a"], ["a"], ["c"])


def test_stale_replica_is_not_promoted_and_its_dependent_stays(c: SteppedCluster) -> None:
    c.start(DB + APP + primitive("mail"), WITH_PRIMARY + MAIL_ON_C)
    c.run("crm_attribute --type status --node b --name master-db --delete")
    assert {effect.subject for effect in c.plan(TAKEOVER).effects if effect.kind == "blocked"} == {"dbs", "app"}
    assert c.execute(TAKEOVER).ok and list_pinned(c) == {"mail"}
    assert c.locate("web") == c.locate("db", "Promoted") == ["a"]
    assert get_refusal(c.plan(TAKEOVER)) == "pcmk-would-not-promote"


@pytest.mark.parametrize(
    "action", [TAKEOVER, Action(verb="group-promote", group="dbs", node="b")], ids=lambda a: a.verb
)
def test_stale_replica_is_not_promoted_after_the_loss_of_the_primary(c: SteppedCluster, action: Action) -> None:
    c.start(DB, nodes="ab")
    c.run("crm_attribute --type status --node b --name master-db --delete")
    c.transition("--node-fail a")
    assert get_refusal(c.plan(action)) == "pcmk-would-not-promote"


def test_groups_that_exclude_each_other_keep_running(c: SteppedCluster) -> None:
    apart = '<rsc_colocation id="apart" rsc="mail" with-rsc="app" score="-INFINITY"/>'
    c.start(APP + primitive("mail"), PREFERS_A + MAIL_ON_C + apart)
    assert c.execute(TAKEOVER).ok and len(list_pinned(c)) == 1
    assert (c.locate("web"), c.locate("mail")) in ((["b"], ["c"]), (["a"], ["b"]))


def test_failed_takeover_leaves_no_pin_and_a_standby_node_is_refused(c: SteppedCluster) -> None:
    c.start(APP + primitive("mail"), PREFERS_A + MAIL_ON_C)
    result = c.execute(TAKEOVER, interference="crm_standby --node b --update on")
    assert not result.ok and list_codes(result).count("pcmk-pin-removed") == 2 and not list_pinned(c)
    assert get_refusal(c.plan(TAKEOVER)) == "pcmk-would-not-move"
