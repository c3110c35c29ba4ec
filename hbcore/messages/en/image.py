"""Messages of the container image: its start, its variables, and what it refuses."""

_USE_PACKAGE = "Install the package hbtui on the hosts instead: docs/guide/install.md"

MESSAGES: dict[str, str] = {
    "image-configured": "Created the configuration in {dir}. From now on, change it with hbctl or hbtui.",
    "image-capabilities": "The container lacks capabilities. Run it as root, with {options}.",
    "image-rootless": "The container may not change the host's network. Start it as root, and without a user "
    "namespace: with Docker's userns-remap, add --userns host.",
    "image-no-volume": "{dir} is not on a volume, and would be lost with the container. Add --volume NAME:{dir}.",
    "image-variable-unknown": "{variable} is not a variable of this image. Those are: {known}.",
    "image-variable-encoding": "{variable} is not valid UTF-8. Save the file that sets it in that encoding.",
    "image-variable-missing": "{variable} is not set, and {dir} has no ha.cf. Set HB_NODES and HB_ADDRESSES, or mount "
    "a configuration there: docs/recipes/image.md",
    "image-variable-changed": "{variable} has changed, but the variables only create the first configuration. Restore "
    "{variable}='{first}', and make the change with hbctl. To discard the cluster and start over, delete the "
    "containers and their volumes on all hosts.",
    "image-variables-unused": "{variable} is set, but {dir} has a configuration that was not created from variables. "
    "Remove the variables, or use an empty volume.",
    "image-variables-invalid": "The variables give an invalid configuration, so none was created:\n{errors}",
    "image-nodes-syntax": "HB_NODES is '{value}', but needs two or more host names with their addresses, as in "
    "node1=192.168.1.1,node2=192.168.1.2.",
    "image-nodes-repeated": "HB_NODES has a name or an address twice: {value}",
    "image-node-unlisted": "The host name {node} is not in HB_NODES, which has {nodes}. Correct the list, or give the "
    "container its name with --hostname. It also needs --network host.",
    "image-address-absent": "HB_NODES gives {node} the address {ip}, which no interface has. Correct it, or add "
    "--network host.",
    "image-node-no-subnet": "HB_NODES gives {node} the address {ip}, but this host has no route to its subnet. Check "
    "the address's mask and interface, or mount a configuration: docs/recipes/image.md",
    "image-peer-no-subnet": "HB_NODES gives {node} the address {ip}, which is not in this host's subnet {subnet}. "
    "Correct it, or mount a configuration: docs/recipes/image.md",
    "image-peer-not-host": "HB_NODES gives {node} the address {ip}, which is a virtual IP, or belongs to this host or "
    "to the whole subnet. Correct it.",
    "image-address-no-subnet": "HB_ADDRESSES has {ip}, which is not in a subnet of this host. Correct it, or write it "
    "as ADDRESS/MASK/DEVICE.",
    "image-address-no-device": "HB_ADDRESSES names the interface {device}, but this host has only: {devices}.",
    "image-profile": "HB_PROFILE is '{value}', but must be one of: {known}.",
    "image-check-secret": "HB_CHECK contains a password, which anyone who inspects the container could read. Use a "
    "check with a secret file instead: docs/guide/checks.md",
    "image-check-virtual-ip": "HB_CHECK names the virtual IP {ip}, so every host would check the owner, and the "
    "address would never move. Use 127.0.0.1.",
    "image-secret-unreadable": "The secret file cannot be read: {error}. Mount it at {default}, or set HB_SECRET_FILE "
    "to its path. It must be readable by root without special privileges.",
    "image-secret-invalid": "{path} must contain 64 hexadecimal digits. Create the secret with `openssl rand -hex 32`, "
    "and use the same one on every host.",
    "image-port-busy": "Another program has UDP port {port}, probably another hbcored on this host. Stop it first.",
    "image-resource": "{resource} cannot run in the container image, which has only addresses and the scripts in "
    f"resource.d, and no access to the host's services and disks. {_USE_PACKAGE}",
    "image-exclusive": "{group} is exclusive, so its addresses would outlast a killed container. If a brief overlap is "
    "harmless, use --exclusive false. Otherwise install the package hbtui on the hosts: docs/guide/install.md",
    "image-systemd-check": "the check {check} needs the host's systemd, which the container image cannot reach. Check "
    "a port or a URL, or install the package hbtui on the hosts: docs/guide/install.md",
    "image-fencing": f"the container image runs no exclusive groups, and has no fence agents. {_USE_PACKAGE}",
    "image-watchdog": f"the container image cannot use a watchdog, which would reset its host. {_USE_PACKAGE}",
    "image-command": "`hbctl {command}` acts on the host, which the container image cannot do. It needs the package "
    "hbtui: docs/guide/install.md",
    "image-rotate-key": "The container image cannot replace the keys of other nodes. Stop all containers, change the "
    "secret file or the mounted keys on every host, and start them again.",
    "image-command-runtime": "In the container image, hbcored starts and stops with its container. Use Podman or "
    "Docker for that, or `hbctl standby` to move the addresses away.",
}
