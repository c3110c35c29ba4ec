"""Messages of the lab, which runs a cluster in network namespaces for the demo and the tests."""

MESSAGES: dict[str, str] = {
    "lab-no-namespaces": "Cannot create the lab's namespaces ({reason}). Run as root, or allow user namespaces: sysctl "
    "user.max_user_namespaces, kernel.unprivileged_userns_clone=1, kernel.apparmor_restrict_unprivileged_userns=0.",
    "lab-no-program": "The lab requires {program}, which is not installed.",
    "lab-command-failed": "{command}: {output}",
    "lab-kernel": "System call failed: {reason}.",
    "lab-node-count": "A lab requires 2 to 32 nodes, not {count}.",
    "lab-unknown-node": "Unknown node {node} (available: {nodes}).",
    "lab-node-off": "{node} is powered off.",
    "lab-node-on": "{node} is already powered on.",
    "lab-unknown-kind": "Unknown process kind {kind} (available: {kinds}).",
    "lab-nothing-to-kill": "No process of kind {kind} is running on {node}.",
    "lab-output-too-long": "{program} printed more than {limit} bytes. Filter its output on the node.",
    "lab-bad-command": "Invalid lab command: {reason}.",
    "lab-no-capture": "No packet capture is running.",
    "lab-client-failed": "The lab's test client failed: {reason}.",
    "lab-once-begin": "Nodes: {nodes}. A client probes {address} every 2 ms and fetches its web page every 15 ms.",
    "lab-once-start": "{node} holds the virtual IP and serves the page {seconds:.1f} s after power-on.",
    "lab-once-off": "Powering off {node}.",
    "lab-once-takeover": "Failover to {node}: virtual IP down for {echo}, page for {page}.",
    "lab-once-on": "Powering on {node}.",
    "lab-once-failback": "Failback to {node} {seconds:.1f} s after power-on: virtual IP down for {echo}, page for "
    "{page}.",
    "lab-once-not-served": "{node} is not serving after {seconds} s (probe replies from: {echo}, page from: {page}).",
    "lab-once-log": "{node}, end of {file}:\n  {lines}",
    "lab-once-split-brain": "SPLIT-BRAIN: two nodes held the virtual IP at once: {conflicts}",
    "lab-once-passed": "Failover and failback succeeded, with no split-brain.",
    "lab-once-failed": "The failover and failback test failed.",
}
