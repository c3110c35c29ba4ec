"""Status history and engine recordings on disk, and their disk quota."""
