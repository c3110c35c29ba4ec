"""Put a watchdog in the plan of a change that leaves a fenced pair without one (docs/design/fencing.md#watchdog).

A pair does not fence a silent peer whose host answers, so only a watchdog lets a hung owner fail over by itself.
"""

from __future__ import annotations

from hbcore.admin.change.changeset import find_daemon, is_host_config
from hbcore.admin.change.ha_cf_change import decode_file
from hbcore.admin.change.rollout import query_peers
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups.file_editor import GroupFileEditor
from hbcore.admin.groups.settings import make_finding
from hbcore.admin.watchdog_choice import KEY, build_request, is_applicable, select_device
from hbcore.api.errors import ControlError
from hbcore.api.requests.fence import ChooseWatchdog, WatchdogOffer
from hbcore.config.edit import yaml_edit
from hbcore.config.load import parse_draft
from hbcore.host.watchdog_setup import choose_watchdog
from hbcore.model.config import ClusterConfig
from hbcore.model.watchdog import is_fenced_pair


def add_to_plan(editor: GroupFileEditor, context: AdminContext) -> None:
    """Add a watchdog to the editor's draft if that describes a fenced pair, with a note that says what it does.

    Call this after the last edit of the fence devices, and before `editor.plan`. If a node has no suitable device, the
    note gives the reason instead. Nothing is added to `watchdog` in ha.cf, or after `pair_watchdog: off`.
    """
    config = editor.config
    if not is_applicable(config) or not is_host_config(context.config_dir):
        return
    files = context.read_files()
    was_in_effect = is_fenced_pair(parse_draft(files)) and yaml_edit.has_key(decode_file(files, "hbcore.yaml"), KEY)
    if was_in_effect or (yaml_edit.has_key(editor.yaml, KEY) and not config.pair_watchdog):
        return
    request = build_request(config)
    offers = _collect_offers(request, config, context)
    device, obstacle = select_device(offers)
    # `cluster setup` may have chosen a device long ago, before Patroni was installed.
    is_taken = any(offer.obstacle == "in-use" for offer in offers.values())
    if config.pair_watchdog and is_taken:
        editor.yaml = yaml_edit.remove_key(editor.yaml, KEY)
    elif device and not config.pair_watchdog:
        editor.yaml = yaml_edit.set_data(editor.yaml, KEY, device)
    if device := editor.config.pair_watchdog:
        editor.notes.append(make_finding("note", "pair-watchdog-added", device=device, seconds=request.timeout_s))
    else:
        editor.notes.append(make_finding("note", "pair-watchdog-omitted", reason=obstacle))


def make_local_offer(request: ChooseWatchdog) -> WatchdogOffer:
    choice = choose_watchdog(request.timeout_s)
    return WatchdogOffer(device=choice.device, obstacle=choice.obstacle, program=choice.program)


def _collect_offers(request: ChooseWatchdog, config: ClusterConfig, context: AdminContext) -> dict[str, WatchdogOffer]:
    """Ask both nodes. One that is down, or whose release does not know the request, offers nothing."""
    offers = dict.fromkeys(config.nodes, WatchdogOffer())
    if context.local_only or (rollout := find_daemon(context.config_dir)) is None:
        return offers
    local = make_local_offer(request)
    if local.obstacle == "container":  # the peer's answer would change nothing
        return {rollout.local_node: local}
    replies = query_peers(rollout, config.peers_of(rollout.local_node), request)
    answers = {node: reply for node, reply in replies.items() if not isinstance(reply, ControlError)}
    return offers | answers | {rollout.local_node: local}
