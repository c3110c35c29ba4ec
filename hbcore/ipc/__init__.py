"""Protocol between the pulse process and the daemon."""
