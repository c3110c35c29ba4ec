"""Report the directives that the translation did not use, so that none is dropped silently.

The severity depends on what is lost: an error if the cluster would serve or fail over differently, a warning if a side
effect is lost or keepalived itself ignores the line, and a note for settings of VRRP or of keepalived's processes.
"""

from __future__ import annotations

import re

from hbcore.admin.keepalived.syntax import Directive, ImportReport
from hbcore.model.config import Severity

# Rows of (severity, message code, pattern of keywords). The first match applies.
KNOWN_KEYWORDS = (
    (Severity.ERROR, "import-vmac", r"use_vmac(_addr)?|use_ipvlan"),
    (Severity.ERROR, "import-static", r"static_(ipaddress|routes|rules)"),
    (Severity.ERROR, "import-tracker", r"track_(file|bfd)"),
    (Severity.ERROR, "import-server-hook", r"notify_(up|down)|quorum_(up|down)"),
    (
        Severity.ERROR,
        "import-unsupported",
        r"net_namespace(_ipvs)?|vrf|virtual_rules|(startup|shutdown)_script|(vrrp_|lvs_)?notify_fifo(_script)?"
        r"|(DNS|UDP|BFD|FILE)_CHECK|misc_dynamic|regex_no_match|persistence_engine|quorum_max|full_command|param_match",
    ),
    (Severity.NOTE, "import-authentication", r"authentication"),
    (
        Severity.WARNING,
        "import-no-equivalent",
        r"notify_(deleted|master_rx_lower_pri)|(vrrp_)?notify_priority_changes|no_accept|vrrp_strict|strict_mode"
        r"|lvs_(sync_daemon(_interface)?|timeouts)|enable_(snmp\w*|traps|dbus)|quorum|hysteresis|digest|regex_\w+"
        r"|bindto|bind_(port|if)|fwmark|SSL|flag-[123]|promote_secondaries|interface_up_down_delays|host"
        r"|(terminate_|fork_)?delay",
    ),
    (Severity.NOTE, "import-retry-delay", r"delay_before_retry"),
    (
        Severity.NOTE,
        "import-not-needed",
        r"(vrrp_|checker_|lvs_|bfd_|smtp_|snmp_|dbus_|vmac_|garp_|nftables|linkbeat_|reload_|process_|namespace_)\w*"
        r"|router_id|use_pid_dir|instance|child_wait_time|(startup|shutdown)_script_timeout|m(ax|in)_auto_priority\w*"
        r"|dynamic_interfaces|no_(email_faults|checker_emails)|default_interface|disable_local_igmp|rs_init_notifies"
        r"|log_(unknown_vrids|all_failures)|umask|random_seed|include_check|config_save_dir|tmp_config_directory"
        r"|data_use_instance|fifo_write_\w+|track_(group|src_ip)|unicast_(fault_no_peer|ttl)|check_unicast_src"
        r"|old_unicast_checksum|native_ipv6|mcast_dst_ip|version|accept|skip_check_adv_addr|debug|kernel_rx_buf_size"
        r"|(lower_prio_no|higher_prio_send)_advert|init_fail|ip_family|warmup|hashed|ha_suspend|alpha|omega|helo_name"
        r"|sorry_server_inhibit|http_protocol|enable_sni|fast_recovery",
    ),
)
# Blocks that keepalived accepts only at the top level. Elsewhere, they indicate a missing brace.
TOP_LEVEL_BLOCKS = ("global_defs", "vrrp_instance", "vrrp_script", "vrrp_sync_group", "virtual_server")


def report_leftovers(block: Directive, report: ImportReport) -> None:
    """Report each directive below `block` that is not marked as handled."""
    for directive in block.children:
        if directive.handled:
            report_leftovers(directive, report)
            continue
        keyword = directive.keyword
        is_nested = bool(block.keyword)
        known = next((row for row in KNOWN_KEYWORDS if re.fullmatch(row[2], keyword)), None)
        if keyword == "track_file" and not is_nested:  # only a definition; its use in an instance is the error
            report.note(directive.location, "import-not-needed", keyword=keyword)
        elif known and keyword not in TOP_LEVEL_BLOCKS:
            report.add(directive.location, known[0], known[1], keyword=keyword)
        elif directive.has_block and is_nested:  # keepalived would end the enclosing block at its closing brace
            report.error(directive.location, "import-misplaced-block", keyword=keyword, block=block.keyword)
        else:
            report.warning(directive.location, "import-unknown", keyword=keyword)
