"""Edit configuration text while preserving its comments and layout.

The functions take the text of a file and return the new text; the caller validates and writes it. `haresources_edit`
and `yaml_edit` change single words and keys without interpreting them. `group_edit` and `node_edit` build on them to
apply one change consistently across files. `ldirectord_edit` changes the servers and services in ldirectord.cf.
"""
