"""`hbctl explain` and `hbctl drill`: describe and simulate how a configuration handles failures."""
