"""hbctl commands for diagnosis: doctor, explain, drill, report and replay."""
