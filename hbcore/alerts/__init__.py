"""Alerts: detect incidents, compose notifications and deliver them from a helper process."""
