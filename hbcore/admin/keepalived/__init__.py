"""Translate the keepalived.conf files of a cluster into a configuration for hbcored.

`syntax` parses a file into a tree of directives. `vrrp` and `virtual_servers` read from that tree what keepalived
really does on one node, with the help of `scripts` and `routes`. `leftovers` reports every directive that they did not
use. `plan` combines the nodes into one cluster, and `render` writes its files. `importer` is the entry point, and
`sources` finds its input.

The behavior that is reproduced is that of keepalived 2.2.7 (docs/design/administration.md#keepalived).
"""
