"""The client API in one import: single connections, reconnecting sessions, status analysis and masking.

`hbtui` and `screens` may import only this module and `schema` from `hbcore.api`.
"""

from hbcore.api.action_commands import format_action
from hbcore.api.analysis.cluster_view import PeerStatus, merge_statuses
from hbcore.api.analysis.event_filter import SEVERITIES, BookkeepingFilter, select_related_events
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incident_advice import NextAction
from hbcore.api.analysis.incidents import Incident, build_status_document, list_incidents
from hbcore.api.analysis.log_causes import (
    Failure,
    LogLine,
    Rank,
    find_cause,
    get_log_name,
    list_failures,
    select_failure_events,
)
from hbcore.api.analysis.outages import (
    Outage,
    OutageStep,
    StepKind,
    find_outages,
    format_downtime,
    format_expected_downtime,
)
from hbcore.api.analysis.patroni import PatroniView, format_lag, format_role, list_patroni_views, view_patroni
from hbcore.api.analysis.replicas import find_worst_replica, format_progress, list_replica_notes, list_resource_replicas
from hbcore.api.analysis.risks import Risk, describe_acceptance, describe_risk, list_open_risks, list_risks
from hbcore.api.analysis.roll_progress import NodeProgress, RollProgress, describe_outcome, describe_turn, describe_work
from hbcore.api.analysis.split_brain import Contradiction, NodeView, build_node_view, find_contradictions
from hbcore.api.analysis.split_brain_advice import (
    ClusterPartition,
    RecoveryOption,
    build_split_brain_alarms,
    find_acknowledgment,
    find_joint_acknowledgment,
    find_partitions,
    format_acknowledgment,
    list_recovery_options,
    recommend_survivor,
)
from hbcore.api.analysis.standbys import can_test_failover, describe_last_served
from hbcore.api.analysis.status_delta import replay_records
from hbcore.api.analysis.summary import (
    count_links,
    describe_idle_node,
    format_applying,
    format_instances,
    format_quorum,
    get_address,
    get_check_state,
    get_fencing_state,
    get_node_state,
    is_in_standby,
    is_unfenced_pair,
    list_addresses,
    list_links,
)
from hbcore.api.analysis.timeline import Availability, Timeline, build_timelines, find_serving_groups
from hbcore.api.client.changes import apply_and_follow, build_apply_params
from hbcore.api.client.connection import (
    RELOAD_TIMEOUT_S,
    ApiClient,
    EventUpdate,
    Notification,
    StatusUpdate,
    connect,
    query_node,
)
from hbcore.api.client.history import OutageCollector
from hbcore.api.client.journal import (
    FIRST_ENTRIES,
    MAX_EVENTS,
    JournalFollower,
    has_more,
    iter_log_notes,
    list_log_lines,
    list_log_nodes,
    list_output_lines,
)
from hbcore.api.client.last_command import LastCommand, forget_last_command, format_destination, save_last_command
from hbcore.api.client.peer_sessions import (
    POLL_INTERVAL_S,
    PeerSession,
    fetch_cluster_view,
    fetch_incident_events,
    fetch_incidents,
    list_ssh_routes,
    resolve_node_target,
)
from hbcore.api.client.report import (
    Report,
    build_report,
    fetch_history,
    format_coverage,
    format_no_outages,
    list_totals,
)
from hbcore.api.client.roll import RollChange, RollSession
from hbcore.api.client.session import MANUAL_RETRY_CODES, ClientSession, Connected, Disconnected, SessionUpdate
from hbcore.api.client.ssh import build_remote_command, build_sudo_argv
from hbcore.api.client.ssh_config import list_ssh_hosts
from hbcore.api.client.ssh_login import SHARED_CONNECTIONS
from hbcore.api.client.ssh_program import build_login_argv
from hbcore.api.client.target import SUDO_PREFIX, ConnectionTarget, parse_host, parse_target
from hbcore.api.client.transport import HostKeyPrompt, UnknownHostKey
from hbcore.api.client.user_settings import (
    get_settings_path,
    read_settings_file,
    split_settings_lines,
    split_settings_words,
)
from hbcore.api.command_support import VERB_COMMANDS, describe_restriction, is_supported
from hbcore.api.doctor.examine import Diagnosis, ExaminedNode, diagnose_cluster, examine_node, gather_by_node
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.errors import INCONCLUSIVE_ERRORS, ControlError
from hbcore.api.node_facts import ClockReply
from hbcore.api.schema.events import Period
from hbcore.check_url import is_check_url
from hbcore.duration import parse_duration_ns
from hbcore.file_text import decode_text, encode_text, find_invalid, replace_invalid
from hbcore.group_options import AFTER, GROUP_OPTIONS, GroupOption
from hbcore.pasted_text import find_in_value, is_free_text
from hbcore.paths import get_config_dir
from hbcore.redact import MASK, find_secrets, is_secret_name, mask_secrets, redact_secrets, split_parameters
from hbcore.service_profiles import find_profile, has_role, is_database_agent
from hbcore.suggestions import find_closest

__all__ = [
    "AFTER",
    "FIRST_ENTRIES",
    "GROUP_OPTIONS",
    "INCONCLUSIVE_ERRORS",
    "MANUAL_RETRY_CODES",
    "MASK",
    "MAX_EVENTS",
    "POLL_INTERVAL_S",
    "RELOAD_TIMEOUT_S",
    "SEVERITIES",
    "SHARED_CONNECTIONS",
    "SUDO_PREFIX",
    "VERB_COMMANDS",
    "ApiClient",
    "Availability",
    "BookkeepingFilter",
    "ClientSession",
    "ClockReply",
    "ClusterPartition",
    "Connected",
    "ConnectionTarget",
    "Contradiction",
    "ControlError",
    "Diagnosis",
    "Disconnected",
    "DoctorFinding",
    "EventUpdate",
    "ExaminedNode",
    "Failure",
    "GroupOption",
    "HostKeyPrompt",
    "Incident",
    "JournalFollower",
    "LastCommand",
    "LogLine",
    "NextAction",
    "NodeProgress",
    "NodeView",
    "Notification",
    "Outage",
    "OutageCollector",
    "OutageStep",
    "PatroniView",
    "PeerSession",
    "PeerStatus",
    "Period",
    "Rank",
    "RecoveryOption",
    "Report",
    "Risk",
    "RollChange",
    "RollProgress",
    "RollSession",
    "SessionUpdate",
    "StatusUpdate",
    "StepKind",
    "Timeline",
    "UnknownHostKey",
    "apply_and_follow",
    "build_apply_params",
    "build_login_argv",
    "build_node_view",
    "build_remote_command",
    "build_report",
    "build_split_brain_alarms",
    "build_status_document",
    "build_sudo_argv",
    "build_timelines",
    "can_test_failover",
    "connect",
    "count_links",
    "decode_text",
    "describe_acceptance",
    "describe_idle_node",
    "describe_last_served",
    "describe_outcome",
    "describe_restriction",
    "describe_risk",
    "describe_turn",
    "describe_work",
    "diagnose_cluster",
    "encode_text",
    "evaluate_health",
    "examine_node",
    "fetch_cluster_view",
    "fetch_history",
    "fetch_incident_events",
    "fetch_incidents",
    "find_acknowledgment",
    "find_cause",
    "find_closest",
    "find_contradictions",
    "find_in_value",
    "find_invalid",
    "find_joint_acknowledgment",
    "find_outages",
    "find_partitions",
    "find_profile",
    "find_secrets",
    "find_serving_groups",
    "find_worst_replica",
    "forget_last_command",
    "format_acknowledgment",
    "format_action",
    "format_applying",
    "format_coverage",
    "format_destination",
    "format_downtime",
    "format_expected_downtime",
    "format_instances",
    "format_lag",
    "format_no_outages",
    "format_progress",
    "format_quorum",
    "format_role",
    "gather_by_node",
    "get_address",
    "get_check_state",
    "get_config_dir",
    "get_fencing_state",
    "get_log_name",
    "get_node_state",
    "get_settings_path",
    "has_more",
    "has_role",
    "is_check_url",
    "is_database_agent",
    "is_free_text",
    "is_in_standby",
    "is_secret_name",
    "is_supported",
    "is_unfenced_pair",
    "iter_log_notes",
    "list_addresses",
    "list_failures",
    "list_incidents",
    "list_links",
    "list_log_lines",
    "list_log_nodes",
    "list_open_risks",
    "list_output_lines",
    "list_patroni_views",
    "list_recovery_options",
    "list_replica_notes",
    "list_resource_replicas",
    "list_risks",
    "list_ssh_hosts",
    "list_ssh_routes",
    "list_totals",
    "mask_secrets",
    "merge_statuses",
    "parse_duration_ns",
    "parse_host",
    "parse_target",
    "query_node",
    "read_settings_file",
    "recommend_survivor",
    "redact_secrets",
    "replace_invalid",
    "replay_records",
    "resolve_node_target",
    "save_last_command",
    "select_failure_events",
    "select_related_events",
    "split_parameters",
    "split_settings_lines",
    "split_settings_words",
    "view_patroni",
]
