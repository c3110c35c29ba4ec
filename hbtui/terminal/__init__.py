"""Terminal handling: type-ahead, hangup, job control and the clipboard."""
