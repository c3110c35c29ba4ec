"""Safety and liveness checks that run during a simulation."""
