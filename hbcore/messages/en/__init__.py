"""English message templates by code, one module per subject."""
