"""Configure lab nodes with the README's `hbctl cluster setup` command, over real SSH."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping
from functools import cache

from tests.support.cluster.harness import Cluster
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import write_file
from tests.support.paths import ROOT


def read_readme_options(service: str = "httpd") -> list[str]:
    """Return the options of the README's command for another service. Lab nodes have no systemd, hence the default."""
    lines = (ROOT / "README.md").read_text().splitlines()
    (command,) = (line for line in lines if line.startswith("    hbctl cluster setup "))
    return shlex.split(command[command.index("--") :].replace("apache2", service))


def run_setup(c: Cluster, *options: str) -> None:
    """Replace the configuration of all nodes, which must be powered on without hbcored. It is not started either."""
    nodes = list(c.ready["nodes"])
    for node in nodes:
        # This is a link to the host's directory. If Pacemaker is installed there, setup would refuse the node.
        assert c.run(node, "rm", "-f", "/etc/corosync").code == 0
        for path in c.directory(node, "config").iterdir():
            if path.is_file():
                path.unlink()
    hbctl = set_up_ssh(c, nodes[0], {node: node for node in nodes})
    result = hbctl("cluster", "setup", *nodes, *read_readme_options(), *options, "--yes", "--json")
    assert json.loads(result.out)["error"]["code"] == "setup-start-manually", result


@cache
def generate_files(nodes: tuple[str, ...]) -> Mapping[str, str]:
    """Run the command in a temporary lab, and return the files that it wrote to /etc/ha.d, by name."""
    with Cluster(command=(), nodes=nodes) as c:
        c.start()
        run_setup(c)
        return {path.name: path.read_text() for path in c.directory(nodes[0], "config").iterdir() if path.is_file()}


def write_config(c: Cluster) -> None:
    """Give all nodes the files that the command generates. Their host names must be node1, node2 and so on."""
    nodes = tuple(c.ready["nodes"])
    for node in nodes:
        for name, text in generate_files(nodes).items():
            write_file(c.directory(node, "config") / name, text)
