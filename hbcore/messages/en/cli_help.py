"""Messages of hbctl's help pages and usage errors, and the texts of Click and argparse."""

MESSAGES: dict[str, str] = {
    # The help of hbctl and of its groups of commands
    "help-hbctl": "Manage a high-availability cluster.",
    "example-hbctl": "hbctl cluster setup root@node1 root@node2\n"
    "hbctl status\n"
    "hbctl group add 192.168.100.100/24 systemd:apache2 --name web\n"
    "hbctl group move web node2\n"
    "hbctl standby node1 --dry-run\n"
    "hbctl --host admin@node1 --sudo events --follow",
    "help-exit-codes": "Exit codes: 0 success, 1 refused or failed, 2 usage error, 3 no daemon, 4 permission denied.",
    "help-see-commands": "Run `{command} COMMAND --help` for the options and examples of a command.",
    "help-cluster": "Set up, start and stop the cluster, and rotate its key.",
    "help-node": "List, add, remove and fence nodes.",
    "help-group": "Add, edit, move, start and stop groups of resources. A group, such as a virtual IP and a web "
    "server, runs on one node and fails over as a unit.",
    "help-resource": "Add, change, check and restart the resources of a group. A resource is a virtual IP, a file "
    "system or a service.",
    "help-constraint": "Order groups, or keep them together or apart.",
    "help-fence": "Add and test fence devices, or confirm that a node is off. To power off a node through its device,"
    " use `hbctl node fence`.",
    "help-alert": "Send alerts by mail or webhook, and acknowledge alarms.",
    "help-agent": "List resource and fence agents, and show their parameters.",
    "help-lb": "Show and change the real servers of the load balancer.",
    "help-simulate": "Predict what happens in a failure, without causing one.",
    "help-system": "Reload hbcored, install its files, or print firewall rules.",
    "help-system-install": "Install the systemd unit and optional components.",
    "help-help": "Show the help of a command.",
    "example-help": "hbctl help group move",
    "help-help-command": "the command, such as `group move`",
    "help-version": "Show the version of hbctl.",
    "example-version": "hbctl version",
    "heading-everyday": "Everyday commands",
    "heading-manage": "Cluster management",
    "heading-diagnose": "Diagnostics and monitoring",
    "heading-other": "Other commands",
    "heading-commands": "Commands",
    "heading-arguments": "Arguments",
    "heading-options": "Options",
    "heading-shared-options": "Common options",
    "heading-examples": "Examples",
    "option-required": "{text} (required)",
    # Usage errors
    "usage-error": "{reason}",
    "usage-line": "Usage: {usage}",
    "usage-see-help": "Run `{command} --help` for details and examples.",
    "usage-no-command": "A command is required. Run `{command} --help` for a list.",
    "usage-or": " or ",
    # Click's own messages, exactly as it passes them to gettext
    "click-help": "Show this message and exit.",
    "click-no-option": "No such option {name!r}.",
    "click-suggestion": "Did you mean {possibility}?",
    "click-suggestions": "(Did you mean one of: {possibilities}?)",
    "click-missing-argument": "Missing argument",
    "click-missing-option": "Missing option",
    "click-choices": "Choose from:\n\t{choices}",
    "click-extra-argument": "Got unexpected extra argument ({args})",
    "click-extra-arguments": "Got unexpected extra arguments ({args})",
    "click-needs-value": "Option {name!r} requires an argument.",
    "click-needs-values": "Option {name!r} requires {nargs} arguments.",
    "click-takes-no-value": "Option {name!r} does not take a value.",
    "click-invalid": "Invalid value: {message}",
    "click-invalid-for": "Invalid value for {param_hint}: {message}",
    "click-not-the-choice": "{value!r} is not {choice}.",
    "click-not-a-choice": "{value!r} is not one of {choices}.",
    "click-not-a-number": "{value!r} is not a valid {number_type}.",
    "click-out-of-range": "{value} is not in the range {range}.",
    # argparse's own messages, likewise, for hbcored, hbtui and the compatibility commands
    "argparse-usage": "usage: ",
    "argparse-positionals": "positional arguments",
    "argparse-options": "options",
    "argparse-help": "show this help message and exit",
    "argparse-version": "show program's version number and exit",
    "argparse-error": "%(prog)s: error: %(message)s\n",
    "argparse-required": "the following arguments are required: %s",
    "argparse-argument": "argument %(argument_name)s: %(message)s",
    "argparse-expected-one": "expected one argument",
    "argparse-expected-at-least-one": "expected at least one argument",
    "argparse-not-both": "not allowed with argument %s",
    "argparse-value": "invalid %(type)s value: %(value)r",
}
