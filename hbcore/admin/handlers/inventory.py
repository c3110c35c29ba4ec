"""Answer the group wizard's queries, with hbcored or Pacemaker."""

from __future__ import annotations

import asyncio
import os

from hbcore.admin import inventory
from hbcore.admin.change import cib
from hbcore.admin.change.rollout import Rollout, query_peers
from hbcore.admin.dispatch import AdminContext, answer_query
from hbcore.admin.groups import cib_editor, defaults, file_editor
from hbcore.api.errors import ControlError
from hbcore.api.requests.inventory import DescribeGroup, ListGroupDefaults, ListInventory
from hbcore.api.schema.inventory import GroupConfigInfo, GroupDefaults, NodeInventory
from hbcore.pacemaker import snapshot
from hbcore.paths import get_local_node_name


@answer_query.register
def list_inventory(request: ListInventory, context: AdminContext) -> list[NodeInventory]:
    if context.is_pacemaker:  # there is no tunnel to the other nodes
        return [inventory.survey_node(os.uname().nodename, cib.AGENT_PATHS.config_dir)]
    inventories = [inventory.survey_node(get_local_node_name(), context.config_dir)]
    if not context.local_only and (rollout := Rollout.from_config_dir(context.config_dir)):
        for reply in query_peers(rollout, rollout.peers, request).values():
            if not isinstance(reply, ControlError):
                inventories += reply
    return inventories


@answer_query.register
def describe_group(request: DescribeGroup, context: AdminContext) -> GroupConfigInfo:
    if context.is_pacemaker:
        return asyncio.run(cib_editor.read_group_definition(request.group))
    return file_editor.read_group_definition(context, request.group)


@answer_query.register
def list_group_defaults(request: ListGroupDefaults, context: AdminContext) -> GroupDefaults:
    if context.is_pacemaker:
        return defaults.list_pacemaker_defaults(request, asyncio.run(snapshot.capture()).cib)
    return defaults.list_hbcored_defaults(request, context)
