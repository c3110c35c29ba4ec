"""Configuration changes: draft, stage and roll out to all nodes, or patch Pacemaker's CIB."""
