"""Persistent data: atomic file writes, node state, configuration versions and SCSI reservations."""
