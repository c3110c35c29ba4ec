"""The simulated cluster: machines, kernels, the network, and each node's daemon and pulse.

`world` advances virtual time and delivers packets along the paths that `network` allows. Each `machine` has its own
clock, a `kernel` with the addresses, services and disk, and the two hbcored processes. `pulse` and `daemon` wrap the
real `PulseCore` and `Engine`, and execute their effects on the simulated kernel and network.

World time is the simulator's true time. Machine time has an offset and a drift, and stops while the machine is paused.
"""
