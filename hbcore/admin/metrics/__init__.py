"""Export the cluster status to Prometheus, for `hbctl metrics`.

`prometheus` converts a status to metrics and formats them. `http_server` serves that text at /metrics.
"""
