"""`hbctl doctor`: collect facts about the host and evaluate diagnostic rules."""
