"""Groups made, changed and deleted on a real Pacemaker cluster, by hbctl and by what the window asks.

Must not know how a change is written.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from functools import partial

import pytest

from tests.support.api.client_probe import PROBE_SOURCE
from tests.support.cluster.harness import Cluster
from tests.support.cluster.pacemaker import (
    NODES,
    REQUIREMENTS,
    START_TIMEOUT_S,
    crm_mon,
    online_nodes,
    status,
    website_owner,
)
from tests.support.cluster.queries import until

pytestmark = REQUIREMENTS

IP, DUMMY = "192.168.100.101/24", "ocf:heartbeat:Dummy"
NOTE = "crm_attribute", "--type", "crm_config", "--name", "note", "--update"


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster(command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=NODES) as cluster:
        cluster.start()
        until(lambda: website_owner(cluster) and len(online_nodes(cluster)) == 3, START_TIMEOUT_S, 0.5)
        yield cluster


def groups(c: Cluster) -> dict[str, list[str]]:
    """By name, the agents of those that run whole."""
    return {
        group["name"]: [one["agent"] for one in group["resources"]]
        for group in status(c)["groups"] if group["state"] == "started" and group["kind"] != "fencing"
    }  # fmt: skip


def test_a_group_comes_changes_and_goes(c: Cluster) -> None:
    new = "--name", "shop", "--home", "node2", "--starts-after", "website"
    done = c.hbctl("node1", "group", "add", IP, DUMMY, *new, "--yes")
    assert done.code == 0 and "shop starts after website." in done.out and "done in" in done.out, done
    assert groups(c)["shop"] == ["ocf:heartbeat:IPaddr2", DUMMY]
    shop = next(group for group in status(c)["groups"] if group["name"] == "shop")
    assert (shop["node"], shop["prefer"]) == ("node2", ["node2"])

    other = "ocf:pacemaker:Dummy"  # not httpd, which runs for website: Pacemaker would find it there and stop it
    changes = "--set", IP, "192.168.100.102/24", "--drop", "shop-dummy", "--add", other, "--never-with", "website"
    done = c.hbctl("node1", "group", "edit", "shop", *changes, "--yes")
    assert done.code == 0 and "shop-dummy is stopped first" in done.out, done
    assert groups(c)["shop"] == ["ocf:heartbeat:IPaddr2", other]
    assert "inet 192.168.100.102/24" in c.run("node2", "ip", "address").out

    assert c.hbctl("node1", "group", "delete", "shop", "--yes").code == 0
    assert list(groups(c)) == ["website"] and "shop" not in crm_mon(c)
    left = c.run("node2", "ip", "address").out  # the website's own address may be there
    assert "inet 192.168.100.101" not in left and "inet 192.168.100.102" not in left


def test_a_dry_run_and_a_wrong_word_change_nothing(c: Cluster) -> None:
    before = c.run("node1", "cibadmin", "--query", "--scope", "configuration").out
    assert c.hbctl("node1", "group", "add", IP, DUMMY, "--dry-run").code == 0
    for words, said in (
        (("192.168.100.100", DUMMY), "192.168.100.100 is the address of website already"),
        (("192.168.100.100/24", DUMMY), "192.168.100.100 is the address of website already"),
        ((IP, IP, DUMMY), "is the address of dummy already"),
        ((IP, f"{DUMMY}::password=****"), "Write -, and hbctl asks for it"),
        ((IP, "httpdd"), "Did you mean httpd?"),
        ((IP, "ocf:heartbeat:Dumy"), "did you mean ocf:heartbeat:Dummy?"),
        ((IP, f"{DUMMY}::stat=/run/x"), "did you mean state?"),
        ((IP, "--starts-after", "websit3"), "nearest: website"),
        ((IP, "--weight", "light"), "--weight"),
    ):
        done = c.hbctl("node1", "group", "add", *words, "--yes")
        assert done.code == 1 and said in done.out + done.err, done
    assert c.run("node1", "cibadmin", "--query", "--scope", "configuration").out == before


def test_what_others_change_meanwhile_stays(c: Cluster) -> None:
    """ClusterLabs/crmsh#1201: one tool wrote back the whole configuration, and with it what it had been before."""
    words = ["add", IP, DUMMY, "--name", "shop"]
    shown = c.call_api("node1", "draft", timeout=START_TIMEOUT_S, words=words)
    assert c.run("node1", *NOTE, "1").code == 0
    assert c.call_api("node1", "apply", timeout=START_TIMEOUT_S, words=words, base=shown["base"])["refused"] is None
    assert c.run("node1", *NOTE[:-1], "--query", "--quiet").out.strip() == "1"

    words = ["edit", "shop", "--set", "shop-ip", "192.168.100.103/24"]
    shown = c.call_api("node1", "draft", timeout=START_TIMEOUT_S, words=words)
    address = "crm_resource", "--resource", "shop-ip", "--set-parameter", "ip", "--parameter-value", "192.168.100.104"
    assert c.run("node1", *address).code == 0
    refused = c.call_api("node1", "apply", timeout=START_TIMEOUT_S, words=words, base=shown["base"])["refused"]
    assert refused["code"] == "state-changed"
    assert c.hbctl("node1", "group", "delete", "shop", "--yes").code == 0


def test_what_is_taken_away_interrupts_no_more_than_the_review_says(c: Cluster) -> None:
    assert c.hbctl("node1", "group", "add", IP, "192.168.100.102/24", DUMMY, f"{DUMMY}::state=/run/x", "--name", "two",
                   "--yes").code == 0  # fmt: skip
    began = {one["name"]: one["since"] for group in status(c)["groups"] for one in group["resources"]}
    time.sleep(1)  # Pacemaker counts in seconds
    done = c.hbctl("node1", "group", "edit", "two", "--drop", "two-ip", "--yes")
    assert done.code == 0 and "stopped first" not in done.out, done
    after = {one["name"]: one["since"] for group in status(c)["groups"] for one in group["resources"]}
    assert "two-ip" not in after and after == {name: since for name, since in began.items() if name != "two-ip"}
    done = c.hbctl("node1", "group", "edit", "two", "--drop", "two-dummy", "--dry-run")
    assert "two-dummy is stopped first" in done.out and "restart: it starts after what is taken away" in done.out, done
    assert c.hbctl("node1", "group", "delete", "two", "--yes").code == 0


def test_a_clone_is_stopped_before_it_is_deleted(c: Cluster) -> None:
    clone = '<clone id="many"><primitive id="one" class="ocf" provider="heartbeat" type="Dummy"/></clone>'
    assert c.run("node1", "cibadmin", "--create", "--scope", "resources", "--xml-text", clone).code == 0
    until(
        lambda: [len(one["placements"]) for one in status(c)["groups"] if one["name"] == "many"] == [3],
        START_TIMEOUT_S,
        0.3,
    )
    done = c.hbctl("node1", "group", "delete", "many", "--yes")
    assert done.code == 0 and "many is stopped first" in done.out, done
    assert 'id="one"' not in crm_mon(c)


def test_no_word_of_a_caller_reaches_a_tool(c: Cluster) -> None:
    """crm_standby is a shell script that splits its arguments, and a viewer may ask for plans."""
    for node in ("node2 --output-to=/run/evil --", "--output-to=/run/evil"):
        for verb in ("standby", "fence", "if-off", "maintenance-on"):
            plan = c.call_api("node1", "plan", timeout=START_TIMEOUT_S, verb=verb, node=node)
            assert plan["refused"]["code"] == "pcmk-not-there", plan
    plan = c.call_api("node1", "plan", timeout=START_TIMEOUT_S, verb="cleanup", group="website", resource="--help")
    assert plan["refused"]["code"] == "pcmk-no-group"
    assert c.run("node1", "test", "-e", "/run/evil").code == 1


def test_what_would_be_in_vain_is_refused_with_its_reason(c: Cluster) -> None:
    """ClusterLabs/pacemaker#3210 and pcs#954: the tools said that it was done, and nothing had happened."""
    here = website_owner(c)
    done = c.hbctl("node1", "group", "move", "website", here, "--yes")
    assert done.code == 1 and f"website runs on {here} already" in done.err, done
    assert c.hbctl("node1", "group", "unmanage", "website", "--yes", "--wait").code == 0
    done = c.hbctl("node1", "group", "restart", "website", "--yes", "--wait")
    assert done.code == 1 and "First: hbctl group manage website" in done.err, done
    assert c.hbctl("node1", "group", "manage", "website", "--yes", "--wait").code == 0
    assert "a lost node cannot be switched off" in c.hbctl("node1", "group", "stop", "power", "--dry-run").out
    assert "Pacemaker starts nothing" in c.hbctl("node1", "group", "delete", "power", "--dry-run").out


def test_a_node_that_no_device_can_switch_off_is_named(c: Cluster) -> None:
    """Red Hat's solution 2619961: a name in pcmk_host_list was wrong, and the group waited when its node was lost."""
    agent = "stonith:fence_lab"
    assert c.hbctl("node1", "group", "edit", "power", "--set", agent, f"{agent}::pcmk_host_list=node1 node2",
                   "--yes").code == 0  # fmt: skip
    holes = until(lambda: status(c)["protection"]["holes"], START_TIMEOUT_S, 0.3)
    assert "No fencing device can switch these nodes off: node3" in holes[0]["text"]
    done = c.hbctl("node1", "group", "edit", "power", "--set", "power", f"{agent}::pcmk_host_lst=node1", "--dry-run")
    assert "Pacemaker knows no parameter pcmk_host_lst" in done.out, done
    assert c.hbctl("node1", "group", "edit", "power", "--set", "power", agent, "--yes").code == 0
    until(lambda: status(c)["protection"]["holes"] == [], START_TIMEOUT_S, 0.3)


def test_a_group_made_in_maintenance_is_made(c: Cluster) -> None:
    """ansible-collections/community.general#10426: it was reported as failed."""
    assert c.hbctl("node1", "maintenance", "on", "--yes", "--wait").code == 0
    done = c.hbctl("node1", "group", "add", IP, DUMMY, "--name", "later", "--yes")
    assert done.code == 0 and "The cluster is in maintenance mode" in done.out, done
    assert c.hbctl("node1", "maintenance", "off", "--yes", "--wait").code == 0
    until(lambda: "later" in groups(c), START_TIMEOUT_S, 0.3)
    assert c.hbctl("node1", "group", "delete", "later", "--yes").code == 0


def test_what_does_not_stop_is_not_deleted(c: Cluster) -> None:
    """It would run on, and nothing would know of it."""
    assert c.hbctl("node1", "group", "unmanage", "website", "--yes", "--wait").code == 0
    done = c.hbctl("node1", "group", "delete", "website", "--yes")
    assert done.code == 1 and "this does not stop: website-ip, website-httpd" in done.err, done
    assert c.hbctl("node1", "group", "manage", "website", "--yes", "--wait").code == 0
    assert list(groups(c)) == ["website"]


def test_a_group_that_would_not_start_says_why_before_it_is_made(c: Cluster) -> None:
    assert c.hbctl("node1", "group", "delete", "power", "--yes").code == 0
    done = c.hbctl("node1", "group", "add", IP, DUMMY, "--dry-run")
    assert "Pacemaker starts nothing, since fencing is switched on" in done.out, done
    assert c.hbctl("node1", "group", "add", "stonith:fence_lab", "--name", "power", "--yes").code == 0


SERVICE = f"{sys.executable} -m hbcore.pacemaker --listen"
RUNNING = SERVICE.replace(sys.executable, ".*")
AGAIN = f"""
cat /etc/group >/run/group && rm /etc/group && cp /run/group /etc/group && echo haviewer:x:9876: >>/etc/group
pkill -f -x '{RUNNING}'
while pgrep -f -x '{RUNNING}' >/dev/null; do sleep 0.1; done
rm -f /run/hbcore/hbcore.sock
setsid {SERVICE} </dev/null >/dev/null 2>&1 &
"""
AS_VIEWER = "setpriv", "--reuid=65534", "--regid=65534", "--groups=9876", "/usr/bin/python3", "-I", "-c"


def test_the_service_keeps_the_history_and_lets_viewers_only_look(c: Cluster) -> None:
    """Pacemaker forgets what it did with a resource that is deleted, and lets members of haclient do everything."""
    events = partial(c.hbctl, "node1", "events")
    assert "shop-dummy: start on" in events().out
    done = c.run("node1", "sh", "-ec", AGAIN)
    assert done.code == 0, done
    until(lambda: c.run("node1", "test", "-S", "/run/hbcore/hbcore.sock").code == 0, START_TIMEOUT_S)
    assert "shop-dummy: start on" in events().out
    done = c.run("node1", *AS_VIEWER, PROBE_SOURCE, "/run/hbcore/hbcore.sock")
    hello, answer = map(json.loads, done.out.splitlines())
    assert (hello["role"], answer["error"]["data"]) == ("viewer", "role-too-low"), done
