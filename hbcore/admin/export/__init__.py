"""Translate a configuration into the files of a Pacemaker cluster, for `hbctl config export pacemaker`.

`source` loads the configuration with the line of each setting. `convert` is the entry point: it passes a `Conversion`
to `resources`, `placement` and `fencing`, which build the CIB, and to `corosync`. Each of them warns about the settings
that have no equivalent, and reports an error for one whose loss would endanger data. Nothing here writes a file or runs
a program.
"""
