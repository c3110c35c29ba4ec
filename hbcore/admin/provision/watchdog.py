"""Give a pair its watchdog during `hbctl cluster setup` (see `hbcore.admin.pair_watchdog`).

A new pair has no fence devices yet. Its files name the watchdog in advance, so that it takes effect however the devices
are added. An existing fenced pair gets it by an ordinary change once it runs, because its files are already committed.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hbcore.admin import watchdog_choice
from hbcore.admin.change.ha_cf_change import decode_file
from hbcore.admin.dispatch import ProgressCallback
from hbcore.admin.provision import plan
from hbcore.admin.provision.hosts import Host
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.config import SetSetting
from hbcore.api.schema.base import Message
from hbcore.config.edit import yaml_edit
from hbcore.config.load import HBCORE_YAML, parse_draft
from hbcore.host.storage.config_versions import FileContents
from hbcore.model.config import ClusterConfig


def choose_device(hosts: Sequence[Host], config: ClusterConfig) -> str:
    """Return the watchdog that both hosts of a pair offer, or ""."""
    request = watchdog_choice.build_request(config)
    try:
        offers = {host.node: host.channel.query(request) for host in hosts}
    except ControlError as error:
        if error.code != "unknown-request":  # that host is not upgraded yet, and would reject the setting too
            raise
        return ""
    return watchdog_choice.select_device(offers)[0]


def choose_addition(hosts: Sequence[Host], files: FileContents) -> str:
    """Return the watchdog to add to an existing configuration, or "" if it needs none or can have none."""
    config = parse_draft(files)
    if not watchdog_choice.is_applicable(config) or yaml_edit.has_key(
        decode_file(files, HBCORE_YAML), watchdog_choice.KEY
    ):
        return ""
    return choose_device(hosts, config)


def describe(config: ClusterConfig, addition: str) -> Iterator[Message]:
    """Yield what the watchdog will do, if there is one. `addition` is the result of `choose_addition`."""
    if len(config.nodes) == 2 and not config.watchdog and (device := addition or config.pair_watchdog):
        code = "pair-watchdog-planned" if watchdog_choice.is_applicable(config) else "pair-watchdog-prepared"
        yield make_message(code, device=device, seconds=watchdog_choice.build_request(config).timeout_s)


def add(host: Host, device: str, on_progress: ProgressCallback) -> None:
    """Set `pair_watchdog` through a running node. Raises ControlError if that fails."""
    request = SetSetting(key=watchdog_choice.KEY[0], values=[device])
    base = plan.preview(host.node, host.channel, request).base
    plan.ProvisionStep(host.node, host.channel, request, base, []).run(on_progress)
