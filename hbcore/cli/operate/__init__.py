"""hbctl commands that inspect and operate a running cluster."""
