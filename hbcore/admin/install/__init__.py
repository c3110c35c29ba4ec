"""Install hbtui's system files: units, log rotation, documentation, heartbeat's commands and monitoring templates.

`components` fills in the files in `templates` and lists what each component consists of. `files` compares such a list
with the disk, and installs or removes it.
"""
