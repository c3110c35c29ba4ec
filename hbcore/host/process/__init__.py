"""Helper processes, threads, real-time scheduling, non-blocking output and the single-instance lock."""
