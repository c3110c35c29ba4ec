"""Find and run resource agents: heartbeat and LSB scripts, OCF agents and systemd units."""
