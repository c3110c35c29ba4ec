"""Parsers for ha.cf, haresources, authkeys and hbcore.yaml."""
