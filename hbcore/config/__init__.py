"""Read and edit the configuration files.

`hbcore.config.load.load(config_dir)` returns the typed configuration and its problems, each with file and line. The
parsers are pure functions of a text and a file name.
"""
