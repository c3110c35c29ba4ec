"""Pure functions of status snapshots: cluster health, split-brain detection and status deltas."""
