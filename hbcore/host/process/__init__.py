"""Child processes, threads and scheduling.

- `run` runs programs from asyncio, with limits on time and output. Pulse uses `spawn` instead, which does not wait for
  the program to be loaded from disk.
- `worker_thread` moves blocking kernel calls out of pulse's loop, and `threads` starts thread pools in advance.
- `async_writer` writes log output without blocking the caller.
- `realtime` requests real-time scheduling, locked memory and protection from the OOM killer.
- `instance_lock` allows only one hbcored per runtime directory.
"""
