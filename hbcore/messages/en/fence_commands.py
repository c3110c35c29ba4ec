"""Messages of `hbctl fence list`, `agents`, `add`, `remove` and `test`."""

MESSAGES: dict[str, str] = {
    # Help
    "help-fence-list": "List the fence devices and unprotected nodes. Devices are tried in the order of their LEVEL, "
    "and all devices of a level must succeed. No device is contacted; use `hbctl fence test` for that.",
    "example-fence-list": "hbctl fence list",
    "help-fence-add": "Add a fence device for a node. Run this once for each node, and install the fence agents "
    "on all nodes first (<package:fence-agents>). The password is stored in a private file on each node. The device is "
    "then tested from the other nodes, without powering anything off. The device that completes a pair's fencing also "
    "adds a watchdog, if both nodes can have one. To use a watchdog instead of fence devices, with three or more "
    "nodes, run `hbctl config set watchdog /dev/watchdog`.",
    "example-fence-add": "hbctl fence add node1 fence_ipmilan ip=10.0.0.11 lanplus=1 username=admin password=-\n"
    "hbctl fence add node2 fence_apc ip=10.0.0.20 plug=4 username=apc --password-file apc.txt --fallback\n"
    "hbctl fence add node3 fence_virsh ip=kvm1 plug=node3 username=root identity_file=/root/.ssh/id_ed25519",
    "help-fence-remove": "Remove a node's fence devices. The preview shows what protection is lost. Devices that are "
    "used together are removed together.",
    "example-fence-remove": "hbctl fence remove node1\nhbctl fence remove node2 fence_apc ip=10.0.0.20",
    "help-fence-test": "Test the fence devices without powering anything off. Each device is asked for its node's "
    "power state from every other node. To really fence a node, use `hbctl node fence`.",
    "example-fence-test": "hbctl fence test\nhbctl fence test node2\n"
    "hbctl fence test node1 fence_ipmilan ip=10.0.0.11 lanplus=1 username=admin password=-",
    "help-fence-target": "the node that the device powers off",
    "help-fence-agent": "the fence agent, such as fence_ipmilan; `man AGENT` lists its parameters",
    "help-fence-params": "the agent's parameters. Write password=- to be prompted for the password, or to read it from "
    "standard input. action=off leaves a fenced node off, and timeout=DURATION limits each call (default 60)",
    "help-fence-password-file": "read the password from the first line of this file on the local machine",
    "help-fence-replace": "replace the node's devices with this one, for example to change a password",
    "help-fence-fallback": "keep the node's devices, and try this one if they fail",
    "help-fence-together": "use it together with the node's last device, as for a second power supply",
    "help-fence-selectors": "remove only the devices with this agent and these parameters (default: all)",
    "help-fence-test-node": "test only the devices that fence this node",
    "help-fence-test-agent": "test a new device with this fence agent instead, without saving it",
    "usage-fence-agent": "Give the node and the fence agent before the parameters.",
    # Tables
    "fence-columns": "NODE|METHOD|LEVEL|AGENT|PARAMETERS",
    "fence-label-device": "device",
    "fence-label-watchdog": "watchdog",
    "fence-label-timeout": "none",
    "fence-label-manual": "manual",
    "fence-label-not-needed": "not needed (witness)",
    "fence-check-columns": "NODE|LEVEL|AGENT|TESTED FROM|POWER|RESULT",
    "fence-power-on": "on",
    "fence-power-off": "off",
    "fence-power-unknown": "unknown",
    "check-result-ok": "ok",
    "check-result-failed": "failed",
    # Protection
    "fence-method-device": "a fence device is configured for {nodes}",
    "fence-stays-off": "fencing leaves {nodes} off, because a suspended virtual machine would resume with its disks "
    "mounted. If no node is ever suspended, run `hbctl config set vm_pauses never`",
    "fence-method-watchdog": "protected only by the watchdog: {nodes}",
    "fence-method-timeout": "no fence device for {nodes}. After a node failure, groups with `unfenced_disk: accept` "
    "fail over without proof that they have stopped, which can corrupt data. Other exclusive groups stay down. Run "
    "`hbctl fence add {node} AGENT ...`",
    "fence-method-manual": "no fence device for {nodes}. After a node failure, exclusive groups stay down until you "
    "run `hbctl fence confirm NODE`. Run `hbctl fence add {node} AGENT ...`",
    "fence-no-exclusive-group": "no group is exclusive, so no node is fenced automatically",
    "fence-protection-lost": "{node} can no longer be fenced",
    "fence-fallback-lost": "{node} will depend on its remaining fence devices; check them with `hbctl fence test "
    "{node}`",
    # Refusals
    "fence-device-exists": "{node} already has a fence device ({agent}) with other settings. Add --replace to replace "
    "it, --fallback to try the new one if it fails, or --together if both must switch off.",
    "fence-replace-together": "{node} has devices that must switch off together, and --replace would leave only one. "
    "Change them with `hbctl config edit`.",
    "fence-together-ambiguous": "{node} has several levels of devices, and this one may not belong to the last. Add it "
    "with `hbctl config edit`, or remove the fallback and add that again afterward.",
    "fence-device-used-alone": "{node} already has this device, but uses it alone. Remove it with `hbctl fence remove` "
    "first, and then add it with --together.",
    "fence-agent-invalid": "That is not a fence agent. Use a name such as {example}.",
    "fencing-offer-question": "Set up storage fencing for {group}?",
    "fencing-offer-advice": "The disks support SCSI reservations, which let one node lock another out. Only the "
    "cluster's nodes can then write to them, and a node that is locked out reboots.",
    "fencing-offer-if-yes": "{group} fails over by itself if its node is lost",
    "fencing-offer-if-no": "no node is locked out of {disks}, so a failover may need `hbctl fence confirm`",
    "fencing-offer-prompt": "Set up storage fencing? [y/N]",
    "fencing-offer-available": "storage fencing on {disks} would let {group} fail over by itself: add "
    "`--storage-fencing yes`",
    "fencing-offer-blocked": "storage fencing would let {group} fail over by itself, but {reason}",
    "fencing-offer-refused": "Storage fencing cannot be set up: {reason}.",
    "fencing-offer-added": "storage fencing reserves {disks}, and the disks of groups that are added later. A node "
    "that is locked out reboots",
    "fencing-offer-then": "then run `{command}`",
    "fencing-offer-remains": "To complete storage fencing, run `{command}`.",
    "fencing-offer-failed": "The group was added, but `{command}` failed: {reason}",
    "fencing-offer-configured": "the cluster already has a fence device; see `hbctl fence list`",
    "fencing-offer-not-covered": "{group} does not keep all its data in file systems on shared disks",
    "fencing-offer-no-daemon": "the disks can be asked only from a server of the running cluster",
    "fencing-offer-pacemaker": "with Pacemaker, add a resource `stonith:fence_scsi` instead",
    "fencing-offer-silent": "{nodes} could not be asked about the disks",
    "fencing-offer-differs": "{disk} is not the same disk on all servers",
    "fencing-offer-disk": "{disk} on {node} {reason}",
    "fencing-offer-missing": "is not a block device",
    "fencing-offer-stacked": "is a multipath device or another volume, which needs `hbctl fence add`",
    "fencing-offer-reserved": "has reservation keys already; see `sg_persist --read-keys`",
    "fencing-offer-rejected": "does not answer a query for SCSI reservations ({error})",
    "fencing-offer-no-agent": "fence_scsi is missing on {nodes}: install the fence agents (<package:fence-agents>)",
    "fencing-offer-no-sg-persist": "sg_persist is missing on {nodes}: install it (<package:sg3-utils>)",
    "fencing-offer-in-use": "shared disks are in use on {nodes}: move the groups with disks to one node first",
    "help-group-storage-fencing": "yes also sets up storage fencing, if the cluster has no fencing and the disks "
    "support SCSI reservations. Default: ask on a terminal, otherwise no",
    "tui-fencing-offer-title": "Storage fencing?",
    "fence-storage-in-use": "{owner} runs {group}, and would lose write access to the disks once {node} reserves them. "
    "Stop the group or move it to {node}, or add the device for {owner} first.",
    "fence-storage-no-key": "no storage fence device for {nodes}. A node without one registers no key, and cannot "
    "write to the reserved disks",
    "pair-watchdog-added": "the watchdog {device} will reset a node on which hbcored hangs for {seconds} s, so that "
    "its groups can fail over. If the device is missing, hbcored loads softdog. To do without it, run `hbctl config "
    "set pair_watchdog off`",
    "pair-watchdog-prepared": "Once both nodes have a fence device, the watchdog {device} resets a node on which "
    "hbcored hangs for {seconds} s. If the device is missing, hbcored loads softdog.",
    "pair-watchdog-planned": "The watchdog {device} will reset a node on which hbcored hangs for {seconds} s "
    "(`pair_watchdog` in hbcore.yaml). If the device is missing, hbcored loads softdog.",
    "pair-watchdog-omitted": "no watchdog is added, so a hung owner will need an operator: {reason}",
    "pair-watchdog-unused": "the watchdog {device} will be disarmed, because `pair_watchdog` applies only while both "
    "nodes have a fence device",
    "pair-watchdog-container": "{node} runs in a container",
    "pair-watchdog-in-use": "another program ({program}) uses a watchdog on {node}",
    "pair-watchdog-unsuitable": "{node} cannot load softdog, and has no other watchdog that is known to be safe",
    "pair-watchdog-unknown": "{node} could not be asked. Repeat this command once both nodes run this release",
    "pair-watchdog-differs": "the nodes have different devices ({devices})",
    "fence-agent-watchdog": "A watchdog is set for the whole cluster: run `hbctl config set watchdog /dev/watchdog`. "
    "It replaces fence devices only with three or more nodes.",
    "fence-agent-manual": "Manual fencing needs no device. When a node is lost, verify that it is powered off, and run "
    "`hbctl fence confirm NODE`.",
    "fence-agent-missing": "{agent} is not installed on {node}. Install the fence agents on all nodes "
    "(<package:fence-agents>).",
    "fence-agent-misspelled": "{agent} is not installed on {node}. Did you mean {closest}?",
    "fence-cuts-power": "Set to true to confirm that this agent powers the node off. Disconnecting it is not enough.",
    "fence-no-metadata": "{agent} returned no valid metadata. To see why, run `{agent} -o metadata` on the node.",
    "fence-param-unknown": "{agent} has no parameter {name}{hint}. Its parameters are: {known}.",
    "fence-param-missing": "{agent} requires {name}=VALUE ({text}).",
    "fence-param-unusable": "The value of {name} cannot be used. It must be one line of text, and not empty.",
    "fence-params-rejected": "{agent} rejects these parameters: {error}",
    "fence-no-match": "{node} has no such fence device; see `hbctl fence list`.",
    "fence-none": "No fence devices are configured. To add one, see `hbctl fence add --help`.",
    "fence-none-for-node": "{node} has no fence device. To add one, see `hbctl fence add --help`.",
    # Tests
    "fence-checking": "Testing the fence devices of {node}...",
    "fence-checking-all": "Asking the fence devices for their status...",
    "fence-checked": "The fence devices of {node} respond to {nodes}.",
    "fence-unchecked": "The device was not tested, because no other node is up. Run `hbctl fence test` later.",
    "fence-check-failed": "{agent} on {node}: {error}",
    "fence-agent-failed": "the agent failed: {error}",
    "fence-wrong-machine": "the device reports that {node} is off, but it is running. Check that the parameters "
    "select the right machine or outlet",
    "fence-was-wrong": "the device has reported {node} as off while it was running, and has not reported it as on "
    "since",
    "fence-sbd-timeout": "sbd needs {seconds} s (the disk's msgwait), so fencing would time out. Set the device's "
    "timeout to more than that",
    "fence-sbd-unreadable": "`sbd dump` could not read the disk's msgwait",
    "fence-reservation-remains": "the disks stay reserved, so a node that loses its key can no longer write to them. "
    "After this change, clear each disk with `sg_persist --out --clear --param-rk=KEY DISK`",
    "fence-not-on-peer": "{node} does not have this device in its configuration",
    "fence-added-unusable": "The device was saved, but the test failed, so fencing {node} may fail. Correct it with "
    "`hbctl fence add ... --replace`, or undo the change. {reason}",
}
