"""Replacements for heartbeat's commands, such as cl_status, hb_standby and send_arp."""
