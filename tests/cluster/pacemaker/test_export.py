"""Follow "Installing the files" in docs/reference/pacemaker.md on two servers, with the guide's own commands."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

from tests.support.cluster.containers import NET, VIP
from tests.support.cluster.migration import (
    LEDGER_GROUP,
    LEDGER_VIP,
    LEDGER_VIP6,
    REQUIREMENTS,
    TIMEOUT_S,
    TUTORIAL_GROUP,
    run_cluster,
)
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.paths import ROOT

pytestmark = REQUIREMENTS
SECRET = "it's a $ecret"
# Starts only if it receives its secret.
VAULT_SCRIPT = f"""#!/bin/sh
case $1 in
start) [ "$password" = {shlex.quote(SECRET)} ] && touch /run/vault ;;
stop) rm -f /run/vault ;;
status) [ -e /run/vault ] && echo running ;;
esac
"""
YAML = f"""groups:
  {VIP}: {{failback: manual}}
  {LEDGER_VIP}:
    resources:
      vault: {{monitor_interval: never, secrets: {{password: secrets/vault}}}}
"""


def read_guide() -> tuple[list[str], list[str]]:
    """Return the section's blocks of commands, and the commands in its text."""
    guide = (ROOT / "docs/reference/pacemaker.md").read_text()
    section = re.split(r"\n##+ ", guide.partition("### Installing the files\n")[2])[0]
    return re.findall(r"```sh\n(.*?)```", section, re.S), re.findall(r"`([^`\n]+)`", section)


def test_exported_files_run_the_groups_fence_a_lost_node_and_can_be_undone(tmp_path: Path) -> None:
    (disable, install, go_back), inline = read_guide()

    def quote(command: str) -> str:
        assert command in inline
        return command

    files = {"resource.d/vault": VAULT_SCRIPT, "secrets/vault": f"{SECRET}\n"}
    with run_cluster(tmp_path, f"{TUTORIAL_GROUP}{LEDGER_GROUP.strip()} vault\n", YAML, files) as c:
        addresses = f"--address node1={NET}.1 --address node2={NET}.2"
        c.node1.run(f"cd; hbctl config export pacemaker --config /etc/ha.d --output pcmk {addresses}")
        c.start_default_pacemaker()
        c.node1.run(f"cd && {quote('crm_verify --xml-file pcmk/cib.xml')} && {quote('scp -rp')} pcmk node2:")
        c.node1.run(quote("hbctl cluster stop --all"))
        c.run_everywhere(f"set -e; cd\n{disable}{install}")
        c.run_everywhere(quote("systemctl enable --now corosync pacemaker"))
        c.run_everywhere("rm -r /root/pcmk")
        c.wait_page(c.node1)
        c.wait_healthy()
        assert all(node.execute("timeout 60 hbcored").returncode not in (0, 124) for node in c.nodes)
        assert "ecret" not in c.node1.run("cibadmin --query") and c.node1.path("/run/vault").exists()
        assert c.list_holders(LEDGER_VIP6) == ["node1"]
        assert c.node2.run("attrd_updater --query --name ping --all").count('value="1"') == 2

        with SqlWriter(c.connect) as writer:
            writer.wait_for_writes("node1", TIMEOUT_S)
            with c.rack.power_loss(c.node1):
                writer.wait_for_writes("node2", TIMEOUT_S)
                c.wait_writing(c.node2)
                assert c.rack.resets[-1:] == [("node1", "On")] and c.list_holders(LEDGER_VIP6) == ["node2"]
            c.wait_writing(c.node1)
            c.wait_healthy()
            assert c.list_holders(VIP) == ["node2"], "only the ledger's group fails back"

            c.run_everywhere(f"set -e\n{go_back}")
            c.node1.run(quote("hbctl cluster start --all"))
            c.wait_healthy()
            assert writer.find_lost() == []
        assert c.list_calls()[-1] == ("start", "node1", "hbcored.service")
        assert {node for node, _ in c.rack.resets} == {"node1"}
