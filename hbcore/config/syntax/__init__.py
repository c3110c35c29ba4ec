"""Building blocks of the configuration parsers.

`lines` splits a text into lines and words, and defines `ProblemReport`, which collects a file's problems. It rejects
lines in which `paste_artifacts` finds damage from copying and pasting. `yaml_tree` is its counterpart for YAML.
`values` and `address` parse single words, and return a `ParseFailure` that the caller reports with the line number.
"""
