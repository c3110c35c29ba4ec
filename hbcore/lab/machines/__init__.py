"""Lab machines built from Linux namespaces, with their file systems, switch and power control."""
