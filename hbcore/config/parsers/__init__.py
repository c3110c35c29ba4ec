"""Parsers for ha.cf, haresources, authkeys and hbcore.yaml.

`ha_cf`, `haresources`, `authkeys` and `hbcore_yaml` each have a pure `parse` function that takes the text of a file and
returns a typed result and a list of problems. `ha_cf` delegates to the `ha_cf_*` modules, and `hbcore_yaml` to
`fence_devices`, `alert_targets` and `constraints`. Each parser sees only its own file; `hbcore.config.cluster` combines
the results and checks them against each other.
"""
