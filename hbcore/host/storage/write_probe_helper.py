"""The process that writes to a file system once; see `write_probe`.

Its argument is a mount point, and its exit code is the error number, or 0 if a block has reached the disk. It runs
periodically, so it imports nothing that the interpreter does not have built in.
"""

import os
import sys

BLOCK_BYTES = 4096  # too large to be stored in the inode


def main() -> int:
    directory = sys.argv[1]
    try:
        try:
            fd = os.open(directory, os.O_TMPFILE | os.O_WRONLY | os.O_EXCL, 0o600)
        except OSError:
            os.statvfs(directory)  # where unnamed files do not exist, as on NFS, this at least asks the server
            raise
        os.write(fd, os.urandom(BLOCK_BYTES))  # ZFS would store zeros as a hole
        os.fsync(fd)
    except OSError as error:
        return error.errno or 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
