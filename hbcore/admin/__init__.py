"""Administrative logic shared by hbctl and the daemon's helper processes."""
