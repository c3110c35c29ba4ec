"""hbctl commands that set up a host: service units, monitoring files, firewall rules, real servers.

`service` and `monitoring` fill in the templates in `hbcore/cli/files` and pass the results to the `files` module, which
installs or removes them and also implements `install-compat`. `firewall` only prints rules. `real_server` configures a
host to serve behind an IPVS director.
"""
