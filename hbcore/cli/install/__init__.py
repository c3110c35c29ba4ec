"""hbctl commands that set up a host: service units, monitoring files, firewall rules, real servers.

`service` has the commands of `hbctl system` that install files or print rules, and `real_server` has `hbctl lb
setup-real-server`. `documentation` generates the manual pages and the shell completion that they and the packages
install.
"""
