"""Edits to configuration text that preserve comments and layout."""
