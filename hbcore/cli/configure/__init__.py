"""hbctl commands that create and change the configuration.

`init` writes a first configuration, and `import_config` translates one from keepalived. `group`, `lvs` and `config`
(for a rollback) compute new file contents and pass them to `hbcore.cli.confirm`, which previews the change and applies
it on all nodes. `node` does the same in several steps. `config_copy` and `key` send files to other nodes over SSH, and
`group_pacemaker` edits groups through the API of a Pacemaker cluster.
"""
