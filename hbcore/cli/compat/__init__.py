"""Replacements for heartbeat's commands, such as cl_status, hb_standby and send_arp.

`hbctl system install compat` links the old command names to one script that calls `main`, which dispatches on the name
under which it was invoked. hb_standby, hb_takeover and ha_propagate become hbctl commands, and hb_gui starts the TUI.
`cl_status` and `send_arp` have their own modules.
"""
