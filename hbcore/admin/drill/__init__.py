"""`hbctl simulate drill`: run a configuration through random faults in the simulator.

`scenario` adapts the configuration to the simulator, and `transcript` formats its runs.
"""
