"""Messages of `hbctl init`: its output, and the explanatory comments in the configuration that it generates.

Codes that start with "file-" are comments in the three generated files. They are wrapped when written.
"""

FILE_COMMENTS = {
    "file-ha-head": "ha.cf of the cluster {nodes}, written by `hbctl init` on {node}. The same file belongs on every "
    "node. `hbctl check` finds mistakes in it. docs/reference/ha.cf.md explains every word.",
    "file-ha-log": "The log.",
    "file-ha-times": "No times are given, so profile standard applies: a heartbeat every {keepalive}, and a node "
    "that is silent for {deadtime} counts as lost. (heartbeat waited 30 s.) Virtual machines that are paused now and "
    "then, and nodes in two places, need more: write a file hbcore.yaml with the lines `schema: 1` and `profile: vm` "
    "(or `wan`).",
    "file-ha-mcast": "Where heartbeats go: device, multicast group, port, hops, loop. Add a second line with another "
    "device: then one broken cable does not look like a dead node.",
    "file-ha-ucast": "Where heartbeats go: device and address of every node, so that the file is the same on all "
    "(each skips its own line). Add such lines with another device: then one broken cable does not look like a "
    "dead node.",
    "file-ha-ping": "A third machine that always answers, here the router. With it a node can tell whether it is cut "
    "off itself or the other node is down.",
    "file-ha-no-ping": "No router was found. With a line `ping ADDRESS` of a third machine that always answers, a "
    "node can tell whether it is cut off itself or the other node is down.",
    "file-ha-failback": "`on`: a group returns to its home by itself, once its home has been well for two deadtimes. "
    "`off`: it stays until somebody moves it. `failback` in hbcore.yaml overrides this for one group.",
    "file-ha-node": "The nodes, as `uname -n` prints them.",
    "file-yaml-witness": "These nodes vote, and never run a group.",
    "file-keys": "The key that signs the heartbeats. Whoever has it can change the cluster's files, and so run "
    "programs as root on every node. Only root may read it; copy it only over SSH. `hbctl key renew` gives all nodes "
    "a new one.",
    "file-res-head": "One line is one group: the node that is its home, then its resources. They start from left to "
    "right and stop from right to left, and are always together on one node.",
    "file-res-script": "A word that is not an address is a script that knows start, stop and status, from resource.d "
    "beside this file or from /etc/init.d. The system itself must not start it at boot (systemctl disable).",
    "file-res-none": "There is no group yet. Write one like this, with an address that no machine has:",
}

COMMAND_OUTPUT = {
    "help-init": "write a first configuration: ha.cf, authkeys with a new key, haresources",
    "help-init-dir": "where to (default /etc/ha.d); no file there is overwritten",
    "help-init-peer": "the other node, as `uname -n` prints it there; may be given several times",
    "help-init-witness": "a further machine that only votes, so that two nodes and it make a majority",
    "help-init-node": "this node (default: what `uname -n` prints)",
    "help-init-peer-address": "another node's address on a network that all have: heartbeats go there (default: by "
    "multicast); may be given for each network and node",
    "help-init-device": "network device of the heartbeats (default: that of the address, or the one to the router); "
    "may be given several times",
    "help-init-address": "virtual address: IP, or IP/MASK/DEVICE",
    "help-init-service": "script that goes with the address; may be given several times",
    "help-init-ping": "address of a machine that always answers (default: the gateway)",
    "init-no-peer": "Say who the other node is: --peer NAME, with what `uname -n` prints there.",
    "init-peer-self": "{peer} is this node: give --peer the name of the other one.",
    "init-option": "{option}: {what}.",
    "init-exists": "{dir} has {files} already, and they may be in use, so nothing was written. Name another directory.",
    "init-cannot-write": "{path} cannot be written ({error}).",
    "init-no-device": "It is not clear which network device the heartbeats should use: name one with --device (here: "
    "{devices}).",
    "init-device": "--device: this machine has no {device}; it has {devices}.",
    "init-peer-far": "--peer-address: {ip} is in no subnet of this machine, so heartbeats cannot reach it directly: "
    "correct it, or write ha.cf by hand (docs/reference/ha.cf.md).",
    "init-far": "--address: {ip} is in no subnet of this machine, so its netmask and device are not known: write "
    "ADDRESS/MASK/DEVICE.",
    "init-refused": "Nothing was written: {what}",
    "init-wrote": "wrote {path}",
    "init-peer-unknown": "The name {peer} has no address here: correct it in ha.cf if it is mistyped; otherwise write "
    "it into /etc/hosts, so that the files can be copied there.",
    "init-next-read": "1. Read the files, and change what is not right.",
    "init-next-copy": "2. Copy them: ssh {hosts} mkdir -p {dir} && scp -p {paths} {hosts}:{dir}/",
    "init-next-copy-all": "2. Copy them: for n in {hosts}; do ssh $n mkdir -p {dir} && scp -p {paths} $n:{dir}/; done",
    "init-next-start": "{number}. On every node: hbctl check {dir}, then hbctl install-service, which prints the "
    "command "
    "that starts hbcored.",
    "init-next-boot": "3. On every node that runs groups, since the cluster starts it from now on: systemctl disable "
    "--now {units}",
    "init-next-doctor": "Compare the nodes: hbctl doctor --peer",
    "init-next-explain": "What this cluster does when something fails: hbctl explain {dir}",
}

MESSAGES: dict[str, str] = FILE_COMMENTS | COMMAND_OUTPUT
