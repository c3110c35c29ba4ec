"""The actions that belong to no single view. Each module exports them as `ACTIONS`."""
