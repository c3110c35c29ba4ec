"""Form, templates and choices of the group wizard."""
