"""Edits to Pacemaker's configuration (the CIB): groups, primitives and constraints."""
