"""Prometheus metrics: the text format and the HTTP exporter."""
