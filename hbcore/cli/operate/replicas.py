"""`hbctl drbd status`: show the DRBD replicas, as reported by each node."""

from __future__ import annotations

import sys

from hbcore.admin import name_matching
from hbcore.cli import status_text
from hbcore.cli.command import Invocation, argument, command
from hbcore.cli.operate.status import query_status
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines
from hbcore.cli.render import Colorizer
from hbcore.messages import format_message


@command
@argument("group", required=False, help="help-replicated-group")
def status(invocation: Invocation, group: str | None) -> int:
    """Print the replicas of one group or of all, and the alarms of their groups. It fails if there is no replica."""
    current = query_status(invocation)
    name = name_matching.resolve_cluster_group(group, current) if group else ""
    replicas = [replica for replica in current.replicas if name in ("", replica.group)]
    if invocation.json:
        print_json(replicas)
    elif replicas:
        print_lines(status_text.format_replica_details(current, replicas, Colorizer(sys.stdout)))
    elif name:
        print_lines([format_message("group-no-drbd", group=current.display_names[name])])
    else:
        print_lines([format_message("show-no-replicas")])
    return EXIT_OK if replicas else EXIT_FAILURE
