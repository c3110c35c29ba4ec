"""`hbctl cluster migrate pacemaker`: hand the running cluster to Pacemaker, resume that, or roll it back."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack

import click
import msgspec

from hbcore.admin.migration import coordinator
from hbcore.api.requests.migration import MigrationStep
from hbcore.api.schema.base import Message
from hbcore.cli.changes import review_plan
from hbcore.cli.command import Invocation, command, confirmation_options, option
from hbcore.cli.operate.service import bypass_socket
from hbcore.cli.output import print_notice
from hbcore.messages import format_message


@command
@option("--address", "addresses", metavar="NODE=IP[,IP]", multiple=True, help="help-migrate-address")
@option("--trust-witness", is_flag=True, help="help-trust-witness")
@option("--rollback", is_flag=True, help="help-migrate-rollback")
@option("--confirm-off", "absent", metavar="NODE", multiple=True, help="help-migrate-confirm-off")
@confirmation_options
def pacemaker(
    invocation: Invocation, addresses: Sequence[str], trust_witness: bool, rollback: bool, absent: Sequence[str]
) -> int:
    if rollback and addresses:
        raise click.UsageError(format_message("migration-usage-address"))
    invocation = bypass_socket(invocation)
    absent = sorted({node.lower() for node in absent})

    def report_step(step: MigrationStep, node: str, message: Message) -> None:
        event = {"step": step, "node": node, "text": message.text}
        print_notice(msgspec.json.encode(event).decode() if invocation.json else message.text)

    with ExitStack() as stack:
        nodes = coordinator.open_cluster(stack, stack.enter_context(invocation.open_channel()), invocation.open_channel)
        if rollback:
            return review_plan(invocation, coordinator.plan_rollback(nodes, absent, report_step))
        plan = coordinator.plan_migration(nodes, addresses, absent, report_step, trusts_witnesses=trust_witness)
        return review_plan(invocation, plan)
