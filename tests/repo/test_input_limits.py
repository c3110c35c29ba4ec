"""The figures in docs/reference/input-limits.md are those of the code."""

from __future__ import annotations

import re

from hbcore.admin.keepalived import syntax as keepalived
from hbcore.admin.metrics import http_server
from hbcore.agents import output
from hbcore.api import job_log, methods, sanitize
from hbcore.api.client import transport
from hbcore.api.client.user_settings import MAX_SETTINGS_BYTES
from hbcore.api.requests import roll
from hbcore.api.server import connection, log_quota, server
from hbcore.checker import protocol as checker
from hbcore.checks import base, stream
from hbcore.cli import command
from hbcore.config import load, members
from hbcore.config.lvs import ldirectord, limits
from hbcore.config.parsers import (
    accepted_risks,
    alert_targets,
    authkeys,
    checks,
    commands,
    fence_devices,
    ha_cf,
    ha_cf_ping,
    haresources,
    hooks,
    params,
)
from hbcore.config.syntax import lines, values, yaml_tree
from hbcore.daemon.drivers import fencing
from hbcore.history import recording_format
from hbcore.host.storage import config_versions, secret_files
from hbcore.model import heartbeat
from hbcore.pacemaker import tools
from hbcore.tunnel import proxy
from hbtui.widgets import form
from screens import filter_bar
from tests.support.paths import ROOT

UNITS = {"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "hour": 3600}
# The numbers in each row, by its first cell.
LIMITS = {
    "`ha.cf`, `authkeys`, `haresources` or `hbcore.yaml`": [load.get_size_limit("ha.cf")],
    "`ldirectord.cf`, or another load balancer's file": [load.get_size_limit("ldirectord.cf")],
    "A line in these files, except in `hbcore.yaml`": [lines.MAX_LINE_BYTES],
    "Nesting in `hbcore.yaml`": [yaml_tree.MAX_DEPTH],
    "A file of the keepalived import": [load.get_size_limit("/etc/keepalived/keepalived.conf")],
    "A node's `keepalived.conf` with its includes": [keepalived.MAX_FILES, keepalived.MAX_LINES, keepalived.MAX_DEPTH],
    "`hbtui.conf`": [MAX_SETTINGS_BYTES],
    "A recording for `hbctl replay`, uncompressed": [recording_format.MAX_UNCOMPRESSED_BYTES],
    "A file with alert URLs": [load.MAX_FILE_BYTES],
    "`/etc/hosts` or `/etc/services`": [values.MAX_HOSTS_CHARS],
    "Nodes": [members.MAX_CLUSTER_NODES, members.MAX_SUPPORTED_NODES],
    "Groups, which must fit into a heartbeat": [heartbeat.max_groups(nodes) for nodes in (2, 3, 5, 9)],
    "Resources in all groups": [haresources.MAX_RESOURCES],
    "A node's name": [heartbeat.MAX_NAME],
    "A resource in `haresources`, with its arguments": [haresources.MAX_RESOURCE_CHARS],
    "A value in `params`, or a secret": [params.MAX_VALUE_BYTES],
    "A key in `authkeys`": [authkeys.MAX_KEY_CHARS],
    "Heartbeat links; each `ucast` line is one": [heartbeat.MAX_LINKS],
    "Ping addresses": [ha_cf_ping.MAX_PING_TARGETS],
    "`respawn` programs": [ha_cf.MAX_RESPAWN_PROGRAMS],
    "Fence devices": [fence_devices.MAX_DEVICES],
    "Health checks": [checks.MAX_CHECKS],
    "A check's target": [checks.MAX_TARGET_CHARS],
    "A command of a check or hook": [commands.MAX_COMMAND_CHARS],
    "Hooks for one event of a group": [hooks.MAX_HOOKS_PER_EVENT],
    "Alert recipients": [alert_targets.MAX_TARGETS],
    "A text of an accepted risk": [accepted_risks.MAX_TEXT_CHARS],
    "Real servers in a range": [ldirectord.MAX_RANGE_SERVERS],
    "Real servers in a file, counting each time that one is listed": [limits.MAX_REAL_SERVERS],
    "The distinct `receive` patterns of a file, compiled": [limits.MAX_PATTERN_ELEMENTS],
    "Real servers in a file that is committed despite the limit": [limits.MAX_EXPANDED_SERVERS],
    "A resource, or a secret that is read from a file or standard input": [sanitize.MAX_TEXT_BYTES],
    "The command of a roll": [roll.MAX_COMMAND_BYTES],
    "Any other text in a request": [sanitize.MAX_TEXT_BYTES],
    "`--reason`": [heartbeat.MAX_REASON],
    "`--timeout`": [command.MAX_TIMEOUT_S, roll.MAX_TIMEOUT_S],
    "A field of a form": [form.MAX_INPUT_LENGTH],
    "The filter": [filter_bar.MAX_FILTER_LENGTH],
    "Clients of one daemon": [server.MAX_CLIENTS, server.RESERVED_ADMIN_SLOTS],
    "TUIs among them": [server.MAX_TUIS],
    "Connections from one node to a peer": [proxy.MAX_CONNECTIONS_PER_NODE],
    "A request": [methods.MAX_REQUEST_BYTES["admin"], methods.MAX_REQUEST_BYTES["operator"]],
    "A reply": [transport.MAX_REPLY_BYTES],
    "Concurrent requests of one client": [connection.ClientConnection.MAX_IN_FLIGHT],
    "Commands of an operator": [log_quota.MAX_COMMANDS_PER_MINUTE],
    "Concurrent changes on one node": [job_log.MAX_RUNNING_JOBS],
    "Clients of the metrics exporter": [http_server.MAX_CONNECTIONS, http_server.MAX_REQUEST_BYTES],
    "The output of an agent's operation": [output.TAIL_BYTES],
    "The error output of a fence agent": [fencing.MAX_STDERR_BYTES],
    "The output of a check's command": [checker.MAX_OUTPUT_CHARS],
    "The body of a response to a check": [base.MAX_BODY_BYTES],
    "All that a server sends to one check": [stream.MAX_STREAM_BYTES, stream.MAX_LINE_BYTES],
    "The output of a Pacemaker tool": [tools.MAX_OUTPUT_BYTES],
}


def test_page_states_the_limits_of_the_code() -> None:
    page = (ROOT / "docs/reference/input-limits.md").read_text()
    stated = {
        label: [
            int(digits.replace(",", "")) * UNITS[unit]
            for digits, unit in re.findall(r"(\d+(?:,\d{3})*) ?([KMG]iB|hour|)", limit)
        ]
        for label, limit in re.findall(r"^\| (?!Input \|)(.+) \| (.+) \|$", page, re.MULTILINE)
    }
    assert stated == LIMITS


def test_limits_that_share_a_row_are_equal() -> None:
    assert config_versions.MAX_FILE_BYTES == load.MAX_FILE_BYTES
    assert config_versions.MAX_LDIRECTORD_CF_BYTES == load.MAX_LVS_FILE_BYTES
    assert secret_files.MAX_SECRET_BYTES == params.MAX_VALUE_BYTES
    assert methods.MAX_REQUEST_BYTES["viewer"] == methods.MAX_REQUEST_BYTES["operator"]
