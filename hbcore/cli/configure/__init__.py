"""hbctl commands that create and change the configuration.

`init` writes a first configuration, and `import_config` translates one from keepalived. The other modules turn their
arguments into the requests of `hbcore.api.requests`, which `hbcore.cli.changes` previews, confirms and applies.
"""
