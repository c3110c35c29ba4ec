"""Source of a client process that calls the API over the control socket."""

from __future__ import annotations

PROBE_SOURCE = """
import socket, sys
s = socket.socket(socket.AF_UNIX)
try:
    s.connect(sys.argv[1])
except PermissionError:
    sys.exit("EACCES")
f = s.makefile("rw")
hello = f.readline()
print(hello, end="")
if "error" in hello:
    sys.exit(0)
f.write('{"id":1,"method":"act","params":{"verb":"standby"}}\\n'); f.flush()
print(f.readline(), end="")
"""
