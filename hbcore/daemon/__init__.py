"""The daemon, a child of pulse: feeds events to the engine, executes its effects and serves the API."""
