"""A stand-in for fence_ipmilan(8), which checks an address and a password and then uses the lab's power switch.

It gives the demo a second kind of fence device to add. Like `server`, this file is copied to each node.
"""

import re
import subprocess
import sys

USER, PASSWORD = "admin", "letmein"
BMC_ADDRESS = re.compile(r"10\.0\.2\.(\d+)")  # the last number is that of the node
METADATA = f"""<?xml version="1.0"?>
<resource-agent name="fence_ipmilan" shortdesc="Fence agent for IPMI">
<longdesc>Powers a node off through its management controller. In the demo, a stand-in.</longdesc>
<parameters>
<parameter name="ip" required="1"><content type="string"/>
<shortdesc lang="en">Address of the controller: 10.0.2.1 for node1, 10.0.2.2 for node2, ...</shortdesc></parameter>
<parameter name="username" required="1"><content type="string"/>
<shortdesc lang="en">Login name: {USER}</shortdesc></parameter>
<parameter name="password" required="1"><content type="string"/>
<shortdesc lang="en">Login password, which is "{PASSWORD}" here</shortdesc></parameter>
</parameters>
<actions><action name="on"/><action name="off"/><action name="reboot"/><action name="status"/><action name="monitor"/>
<action name="metadata"/></actions>
</resource-agent>
"""


def main() -> int | str:
    """Return the exit code, or the text of an error."""
    options = dict(line.strip().split("=", 1) for line in sys.stdin if "=" in line)
    action = options.get("action", "reboot")
    if action == "metadata":
        sys.stdout.write(METADATA)
        return 0
    if (address := BMC_ADDRESS.fullmatch(options.get("ip", ""))) is None:
        return "no controller at this address; that of node1 is 10.0.2.1"
    if (options.get("username"), options.get("password")) != (USER, PASSWORD):
        return "wrong user name or password"
    request = f"action={action}\nport=node{address[1]}\n"
    return subprocess.run(["/usr/sbin/fence_lab"], input=request, text=True, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
