"""Data types shared by all layers: configuration, heartbeats, events, effects, commands and timing. No I/O."""
