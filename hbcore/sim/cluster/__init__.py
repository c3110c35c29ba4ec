"""The simulated cluster: machines, kernels, the network, and each node's daemon and pulse."""
