"""The views that temporarily cover the current tab, one module per page."""
