"""How a real server is asked whether it is healthy: a module for each way to ask.

Invariant: no check looks at more than MAX_BODY bytes of an answer. `runner.py` limits the time and turns errors of the
network into answers, so a check lets them pass.
"""
