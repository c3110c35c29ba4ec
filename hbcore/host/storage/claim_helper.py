"""The process that holds a disk claim; see `block_devices.DiskClaim`.

It opens the block device in its argument with O_EXCL, and prints the error number, or 0. It then keeps the device open
until its standard input is closed, which also happens if the daemon dies.
"""

import os
import sys


def main() -> None:
    try:
        # Read-only, because udev examines a device again whenever a writer closes it.
        fd = os.open(sys.argv[1], os.O_RDONLY | os.O_EXCL | os.O_NONBLOCK)
    except OSError as error:
        os.write(1, f"{error.errno}\n".encode())
        return
    os.set_inheritable(fd, True)
    os.write(1, b"0\n")
    os.execv("/bin/cat", ["cat"])  # it needs a fraction of Python's memory


if __name__ == "__main__":
    main()
