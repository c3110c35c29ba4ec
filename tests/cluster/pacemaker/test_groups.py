"""Adding, editing and deleting groups on a real Pacemaker cluster, with hbctl and the TUI's API calls.

Judged by command output, the cluster status and Pacemaker's own tools.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest

from tests.support.api.client_probe import PROBE_SOURCE
from tests.support.cluster.harness import Cluster
from tests.support.cluster.pacemaker import (
    NODES,
    REQUIREMENTS,
    START_TIMEOUT_S,
    crm_mon,
    status,
    wait_for_website,
    website_owner,
)
from tests.support.cluster.queries import find_undo_id, until
from tests.support.cluster.remote_admin import CLIENT

pytestmark = REQUIREMENTS

IP, DUMMY = "192.168.100.101/24", "ocf:heartbeat:Dummy"
NOTE = "crm_attribute", "--type", "crm_config", "--name", "note", "--update"


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster(command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=NODES) as cluster:
        cluster.start()
        wait_for_website(cluster)
        # Each service polls the cluster after a change. hbctl runs only on node1, node2 and the first owner.
        if website_owner(cluster) != "node3":
            cluster.kill("node3", "hbcore")
        yield cluster


def groups(c: Cluster) -> dict[str, list[str]]:
    """Return the agents of each fully started group, by group name. Fence devices are left out."""
    return {
        group["name"]: [resource["agent"] for resource in group["resources"]]
        for group in status(c)["groups"]
        if group["state"] == "started" and group["kind"] != "fencing"
    }


@pytest.mark.slow
def test_failover_test_connects_only_from_its_own_node_and_says_so(c: Cluster) -> None:
    owner = website_owner(c)
    result = c.hbctl(owner, "group", "test", "website", "--json", timeout=300)
    assert result.code == 0, result
    report = json.loads(result.out)
    assert [move["client"] for move in report["moves"]] == [owner, owner, None]
    assert [message["code"] for message in report["untested"]] == ["group-test-no-client"]
    assert website_owner(c) == owner and status(c)["location_overrides"] == []


def test_group_is_added_edited_and_deleted(c: Cluster) -> None:
    new = "--name", "shop", "--prefer", "node2", "--starts-after", "website"
    result = c.hbctl("node1", "group", "add", IP, DUMMY, *new, "--yes")
    assert result.code == 0 and "shop starts after website." in result.out, result
    assert groups(c)["shop"] == ["ocf:heartbeat:IPaddr2", DUMMY]
    shop = next(group for group in status(c)["groups"] if group["name"] == "shop")
    assert (shop["node"], shop["prefer"]) == ("node2", ["node2"])

    other = "ocf:pacemaker:Dummy"  # not httpd, which runs for website: Pacemaker would find it there and stop it
    changes = "--set", IP, "192.168.100.102/24", "--drop", "shop-dummy", "--add", other, "--prefers-apart", "website"
    result = c.hbctl("node1", "group", "edit", "shop", *changes, "--yes")
    assert result.code == 0 and "shop-dummy will be stopped first" in result.out, result
    assert groups(c)["shop"] == ["ocf:heartbeat:IPaddr2", other]
    assert "inet 192.168.100.102/24" in c.run("node2", "ip", "address").out

    assert c.hbctl("node1", "group", "remove", "shop", "--yes").code == 0
    assert list(groups(c)) == ["website"] and "shop" not in crm_mon(c)
    addresses = c.run("node2", "ip", "address").out  # the website's own address may be there
    assert "inet 192.168.100.101" not in addresses and "inet 192.168.100.102" not in addresses


@pytest.mark.slow
def test_resources_and_constraints_are_edited_and_repeating_changes_nothing(c: Cluster) -> None:
    def change(*args: str) -> None:
        for expected in (True, False):
            result = c.hbctl("node1", *args, "--json")
            assert result.code == 0 and json.loads(result.out)["changed"] is expected, result

    def query(xpath: str) -> bool:
        return c.run("node1", "cibadmin", "--query", "--xpath", xpath).code == 0

    change("group", "add", IP, DUMMY, "--name", "mail", "--no-wait")
    change("resource", "add", "mail", "ocf:pacemaker:Dummy", "fake=a b::c=d", "--monitor-interval", "1m", "--no-wait")
    assert query("//nvpair[@name='fake'][@value='a b::c=d']") and query("//group[@id='mail']//op[@interval='60s']")
    change("resource", "edit", "mail-dummy-2", "fake=", "--restarts", "2", "--no-wait")
    assert query("//nvpair[@name='migration-threshold'][@value='3']") and not query("//nvpair[@name='fake']")
    change("constraint", "add", "mail", "runs-with", "website")
    assert next(group["node"] for group in status(c)["groups"] if group["name"] == "mail") == website_owner(c)
    listed = json.loads(c.hbctl("node1", "constraint", "list", "--json").out)
    assert ("mail", "runs-with", "website") in [(item["group"], item["kind"], item["other"]) for item in listed]
    change("constraint", "remove", "mail", "runs-with", "website", "--no-wait")
    change("resource", "remove", "mail-dummy-2", "--no-wait")
    assert not query("//rsc_colocation[@rsc='mail']") and not query("//primitive[@id='mail-dummy-2']")
    change("group", "remove", "mail")


@pytest.mark.slow
def test_dry_run_and_invalid_arguments_change_nothing(c: Cluster) -> None:
    before = c.run("node1", "cibadmin", "--query", "--scope", "configuration").out
    assert c.hbctl("node1", "group", "add", IP, DUMMY, "--dry-run").code == 0
    for args, message in (
        (("192.168.100.100", DUMMY), "192.168.100.100 is already used by website"),
        (("192.168.100.100/24", DUMMY), "192.168.100.100 is already used by website"),
        ((IP, IP, DUMMY), "is already used by dummy"),
        ((IP, f"{DUMMY}::password=****"), "Replace it with -, and hbctl will prompt for the password"),
        ((IP, "httpdd"), "Did you mean httpd?"),
        ((IP, "ocf:heartbeat:Dumy"), "did you mean ocf:heartbeat:Dummy?"),
        ((IP, f"{DUMMY}::stat=/run/x"), "did you mean state?"),
        ((IP, "--starts-after", "websit3"), "closest match: website"),
        ((IP, "--exclusive", "false"), "--exclusive"),
    ):
        result = c.hbctl("node1", "group", "add", *args, "--yes")
        assert result.code == 1 and message in result.out + result.err, result
    assert c.run("node1", "cibadmin", "--query", "--scope", "configuration").out == before


@pytest.mark.slow
def test_apply_keeps_unrelated_changes_and_rejects_conflicting_ones(c: Cluster) -> None:
    """ClusterLabs/crmsh#1201: a tool wrote back the whole configuration, reverting concurrent changes."""
    request: dict[str, Any] = {"type": "add-group", "resources": [IP, DUMMY], "settings": {"name": "shop"}}
    draft = c.call_api("node1", "draft", timeout=START_TIMEOUT_S, request=request)
    assert c.run("node1", *NOTE, "1").code == 0
    assert c.apply_request("node1", request, draft["base"])["refusal"] is None
    assert c.run("node1", *NOTE[:-1], "--query", "--quiet").out.strip() == "1"

    request = {"type": "edit-group", "group": "shop", "set": [["shop-ip", "192.168.100.103/24"]]}
    draft = c.call_api("node1", "draft", timeout=START_TIMEOUT_S, request=request)
    address = "crm_resource", "--resource", "shop-ip", "--set-parameter", "ip", "--parameter-value", "192.168.100.104"
    assert c.run("node1", *address).code == 0
    refused = c.apply_request("node1", request, draft["base"])["refusal"]
    assert refused["code"] == "review-changed"
    assert c.hbctl("node1", "group", "remove", "shop", "--yes").code == 0


@pytest.mark.slow
def test_dropping_a_resource_restarts_only_what_the_review_lists(c: Cluster) -> None:
    assert (
        c.hbctl(
            "node1", "group", "add", IP, "192.168.100.102/24", DUMMY, f"{DUMMY}::state=/run/x", "--name", "two", "--yes"
        ).code
        == 0
    )
    before = {resource["name"]: resource["since"] for group in status(c)["groups"] for resource in group["resources"]}
    time.sleep(1)  # Pacemaker counts in seconds
    result = c.hbctl("node1", "group", "edit", "two", "--drop", "two-ip", "--yes")
    assert result.code == 0 and "stopped first" not in result.out, result
    after = {resource["name"]: resource["since"] for group in status(c)["groups"] for resource in group["resources"]}
    assert "two-ip" not in after and after == {name: since for name, since in before.items() if name != "two-ip"}
    result = c.hbctl("node1", "group", "edit", "two", "--drop", "two-dummy", "--dry-run")
    assert (
        "two-dummy will be stopped first" in result.out and "restart: it is ordered after a resource" in result.out
    ), result
    assert c.hbctl("node1", "group", "remove", "two", "--yes").code == 0


@pytest.mark.slow
def test_clone_is_stopped_before_it_is_deleted(c: Cluster) -> None:
    clone = '<clone id="many"><primitive id="one" class="ocf" provider="heartbeat" type="Dummy"/></clone>'
    assert c.run("node1", "cibadmin", "--create", "--scope", "resources", "--xml-text", clone).code == 0
    until(
        lambda: [len(group["placements"]) for group in status(c)["groups"] if group["name"] == "many"] == [3],
        START_TIMEOUT_S,
        0.3,
    )
    result = c.hbctl("node1", "group", "remove", "many", "--yes")
    assert result.code == 0 and "many will be stopped first" in result.out, result
    assert 'id="one"' not in crm_mon(c)


def test_caller_cannot_inject_arguments_into_pacemaker_tools(c: Cluster) -> None:
    """crm_standby is a shell script that splits its arguments, and even a viewer may request plans."""
    for node in ("node2 --output-to=/run/evil --", "--output-to=/run/evil"):
        for verb in ("standby", "fence", "if-off", "maintenance-on"):
            plan = c.call_api("node1", "plan", timeout=START_TIMEOUT_S, verb=verb, node=node)
            assert plan["refusal"]["code"] == "pcmk-node-unavailable", plan
    plan = c.call_api("node1", "plan", timeout=START_TIMEOUT_S, verb="cleanup", group="website", resource="--help")
    assert plan["refusal"]["code"] == "pcmk-no-group"
    assert c.run("node1", "test", "-e", "/run/evil").code == 1


@pytest.mark.slow
def test_ineffective_commands_say_why_nothing_happens(c: Cluster) -> None:
    """ClusterLabs/pacemaker#3210 and pcs#954: the tools reported success although nothing had happened."""
    owner = website_owner(c)
    result = c.hbctl("node1", "group", "move", "website", owner, "--yes")
    assert result.code == 0 and f"website is already running on {owner}" in result.out, result
    assert [(item["kind"], item["node"]) for item in status(c)["location_overrides"]] == [("pin", owner)]
    assert c.hbctl("node1", "group", "unpin", "website", "--yes").code == 0
    assert "an unreachable node cannot be fenced" in c.hbctl("node1", "group", "stop", "power", "--dry-run").out
    assert "Pacemaker starts no resources" in c.hbctl("node1", "group", "remove", "power", "--dry-run").out


@pytest.mark.slow
def test_group_add_succeeds_in_maintenance_mode(c: Cluster) -> None:
    """ansible-collections/community.general#10426: this was reported as a failure."""
    assert c.hbctl("node1", "maintenance", "on", "--yes", "--wait").code == 0
    assert "The cluster is in maintenance mode" in status(c)["alarms"][0]["text"]
    result = c.hbctl("node1", "group", "add", IP, DUMMY, "--name", "later", "--yes")
    assert result.code == 0 and "The cluster is in maintenance mode" in result.out, result
    assert c.hbctl("node1", "maintenance", "off", "--yes", "--wait").code == 0
    until(lambda: "later" in groups(c), START_TIMEOUT_S, 0.3)
    assert c.hbctl("node1", "group", "remove", "later", "--yes").code == 0


@pytest.mark.slow
def test_unmanaged_group_is_neither_restarted_nor_deleted(c: Cluster) -> None:
    """After a deletion, its resources would keep running, unknown to the cluster."""
    assert c.hbctl("node1", "maintenance", "on", "--group", "website", "--yes", "--wait").code == 0
    website = next(group for group in status(c)["groups"] if group["name"] == "website")
    assert website["reasons"][0]["code"] == "pcmk-group-unmanaged"
    result = c.hbctl("node1", "group", "restart", "website", "--yes", "--wait")
    assert result.code == 1 and "First run: hbctl maintenance off --group website" in result.err, result
    result = c.hbctl("node1", "group", "remove", "website", "--yes")
    assert result.code == 1 and "these did not: website-ip, website-httpd" in result.err, result
    assert c.hbctl("node1", "maintenance", "off", "--group", "website", "--yes", "--wait").code == 0
    assert list(groups(c)) == ["website"]


SERVICE = f"{sys.executable} -m hbcore.pacemaker --listen"
RUNNING = SERVICE.replace(sys.executable, ".*")
RESTART_SERVICE = f"""
cat /etc/group >/run/group && rm /etc/group && cp /run/group /etc/group && echo haviewer:x:9876: >>/etc/group
pkill -f -x '{RUNNING}'
while pgrep -f -x '{RUNNING}' >/dev/null; do sleep 0.1; done
rm -f /run/hbcore/hbcore.sock
setsid {SERVICE} </dev/null >/dev/null 2>&1 &
"""
AS_VIEWER = "setpriv", "--reuid=65534", "--regid=65534", "--groups=9876", "/usr/bin/python3", "-I", "-c"


def test_backend_service_keeps_history_and_gives_viewers_read_only_access(c: Cluster) -> None:
    """Pacemaker itself drops a deleted resource's history, and gives members of haclient full access."""
    events = partial(c.hbctl, "node1", "events")
    assert "shop-dummy: start on" in events().out
    result = c.run("node1", "sh", "-ec", RESTART_SERVICE)
    assert result.code == 0, result
    until(lambda: c.run("node1", "test", "-S", "/run/hbcore/hbcore.sock").code == 0, START_TIMEOUT_S)
    assert "shop-dummy: start on" in events().out
    result = c.run("node1", *AS_VIEWER, PROBE_SOURCE, "/run/hbcore/hbcore.sock")
    hello, answer = map(json.loads, result.out.splitlines())
    assert (hello["role"], answer["error"]["data"]) == ("viewer", "role-too-low"), result


def test_report_has_the_configuration_and_logs_but_no_current_or_former_password(c: Cluster) -> None:
    for password in ("formerword", "currentword"):
        result = c.run("node1", "crm_resource", "-r", "power", "--set-parameter", "password", "-v", password)
        assert result.code == 0, result
    until(lambda: c.run("node1", "grep", "-q", "currentword", "/var/log/pacemaker.log").code == 0, START_TIMEOUT_S, 0.5)
    assert c.hbctl("node1", "report", "--output", "/run/report.txt").code == 0
    report = c.run("node1", "cat", "/run/report.txt").out
    assert all(text in report for text in ('name="password"', "ring0_addr", "pacemaker-based", "[TOTEM ]"))
    assert [line for line in report.splitlines() if "formerword" in line or "currentword" in line] == []


@pytest.mark.slow
def test_dry_run_warns_of_an_address_that_another_host_uses(c: Cluster) -> None:
    result = c.hbctl("node1", "--json", "group", "add", CLIENT, "--name", "other", "--dry-run")
    assert result.code == 0, result
    (findings,) = json.loads(result.out)["findings"].values()
    assert [item["values"] for item in findings if item["code"] == "setup-address-in-use"] == [[CLIENT]]


@pytest.mark.slow
def test_move_and_deletion_are_undone_through_another_node(c: Cluster) -> None:
    def change(node: str, *args: str) -> str:
        result = c.hbctl(node, *args, "--yes", "--json")
        assert result.code == 0, result
        return result.out

    def read_state(node: str = "node1") -> object:
        current = status(c, node)  # the status on other nodes may not reflect the change yet
        return {group["name"]: group["node"] for group in current["groups"]}, current["location_overrides"]

    initial = read_state()
    added = change("node1", "group", "add", IP, DUMMY, "--name", "shop", "--prefer", "node2")
    before_move = read_state()
    moved = change("node1", "group", "move", "shop", "node3", "--for", "1h")
    before_deletion = read_state()
    deleted = change("node1", "group", "remove", "shop")
    refused = json.loads(c.hbctl("node2", "undo", find_undo_id(added), "--json").out)
    assert refused["error"]["code"] == "pcmk-undo-changed"
    for output, state in ((deleted, before_deletion), (moved, before_move), (added, initial)):
        change("node2", "undo", find_undo_id(output))
        assert read_state("node2") == state
