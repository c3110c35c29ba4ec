"""The decision engine: `Engine.step(now_ns, *events)` returns the effects to carry out.

The engine has no clock, I/O or randomness of its own, so the daemon, the simulator and the model check run the same
code.
"""
