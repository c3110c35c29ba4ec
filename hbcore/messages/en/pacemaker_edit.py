"""Messages for editing Pacemaker's constraints, clones, meta attributes and settings."""

MESSAGES: dict[str, str] = {
    # Constraints
    "help-constraint-role": "the instances of GROUP that are meant, if it is a promotable clone; started means all. "
    "The default is promoted for a colocation with anything but a plain clone",
    "help-constraint-other-role": "the same for OTHER; the default is promoted",
    "help-constraint-score": "INFINITY makes it mandatory, and a number a preference. The default is INFINITY, or 100 "
    "for prefers and 10000 for prefers-apart. For starts-after, 0 makes it optional",
    "help-constraint-id": "remove the constraint with this ID, as shown by `hbctl constraint list`",
    "usage-constraint-remove": "specify either GROUP, the kind of constraint and OTHER, or --id",
    "constraint-score-form": "Enter INFINITY or a number from 0 to 999999",
    "pcmk-constraint-avoids": "{group} avoids {other}.",
    "pcmk-constraint-score": "{text} Score: {score}.",
    "pcmk-no-constraint": "No constraint has the ID {id}.",
    "pcmk-not-promotable": "{name} is not a promotable clone, so it has no roles. To make it one, use `hbctl group "
    "edit GROUP --clone promotable`.",
    "pcmk-order-role": "An ordering refers to a start or a promotion. Use the role started or promoted.",
    "pcmk-order-score": "An ordering is either mandatory or optional. Use --score INFINITY or --score 0.",
    "pcmk-constraint-mandatory": "The constraint {id} is mandatory, and this would make it a preference. If that is "
    "intended, use `hbctl constraint add` with --score.",
    "pcmk-score-zero": "With --score 0, the constraint has no effect. Use a higher score, or `hbctl constraint "
    "remove`.",
    "tui-constraint-prefers": "prefers the node (location)",
    "tui-constraint-avoids": "avoids the node (location)",
    "tui-constraint-edit": "Edit the constraint {constraint}",
    "tui-role-started": "all instances",
    "tui-role-promoted": "promoted (primary)",
    "tui-role-unpromoted": "unpromoted (replicas)",
    # Clones
    "help-group-clone": "run it on every node (yes), also promote one instance (promotable), or run it on one node "
    "(no). A clone that loses either property is restarted",
    "pcmk-describe-clone": "Clone: runs on several nodes at once.",
    "pcmk-describe-promotable": "Promotable clone: runs on several nodes at once, with a primary.",
    "pcmk-clone-unsupported": "{group} is a bundle or a fence device, and cannot be made a clone.",
    "pcmk-clone-constraint": "Constraint {id} depends on the roles of {group}. Remove it first: hbctl constraint "
    "remove --id {id}",
    "pcmk-clone-single": "{name} must not be active on several nodes at once. Put it in a group of its own, and "
    "relate that to the clone with `hbctl constraint add`.",
    "pcmk-clone-no-promote": "{name} cannot be in a promotable clone, because {agent} has no promote action. Use "
    "--clone yes, or another agent.",
    "pcmk-clone-needed": "The agent of {name} serves only after a promotion. Use --clone promotable.",
    # Operations and meta attributes
    "help-meta": "set a meta attribute, such as resource-stickiness=100; an empty value removes it. Can be repeated",
    "help-resource-promote-timeout": "the timeout of the promote operation",
    "help-resource-demote-timeout": "the timeout of the demote operation",
    "help-resource-promoted-monitor-interval": "the time between monitor operations of the promoted instance. It must "
    "differ from --monitor-interval",
    "pcmk-same-interval": "Two monitors of {name} would have the interval {interval}, and Pacemaker would run only "
    "one. Give --monitor-interval and --promoted-monitor-interval different values.",
    "pcmk-meta-form": "--meta takes NAME=VALUE. To remove an attribute, write NAME= without a value.",
    "pcmk-meta-clone": "The meta attribute {name} does not apply to {resource}. Create and configure a clone with "
    "`hbctl group edit GROUP --clone promotable --meta NAME=VALUE`, or with `--clone yes`.",
    "pcmk-attribute-name": "`{name}` is not a valid attribute name: use a letter followed by letters, digits, dots, "
    "dashes or underscores.",
    "pcmk-attribute-text": "The value of {name} cannot contain control characters.",
    "pcmk-attribute-value": "`{value}` is not a valid value for {name}. Examples: {examples}.",
    "pcmk-attribute-unknown": "{name} is not a standard option, so it may have no effect{hint}.",
    "pcmk-property-renamed": "{name} has no effect, because its new name, {other}, is set too.",
    "pcmk-attribute-overridden": "{name} is also set in {sets}, which is not changed and may take precedence.",
    "tui-wizard-meta": "A meta attribute of Pacemaker. Leave it empty to use the default.",
    # Cluster properties, defaults and node attributes
    "help-config-set-defaults": "set a default of all resources, such as resource-stickiness, or of all operations, "
    "such as timeout",
    "help-config-set-node": "set a permanent attribute of this node",
    "pcmk-property-unknown": "Pacemaker has no cluster property {name}{hint}.",
    "pcmk-property-is-default": "{name} is not a cluster property. To set it as a default, add --defaults {kind}.",
    "pcmk-property-managed": "{name} is set by Pacemaker itself, and cannot be changed.",
    "pcmk-property-unverified": "{name} could not be checked, because Pacemaker's tools did not list the cluster "
    "properties.",
    "pcmk-property-unsafe": "With {name}={value}, two nodes may run the same resource after a network partition, and "
    "corrupt its data.",
    "pcmk-attribute-transient": "{node} also has a transient attribute {name}, which takes precedence until it leaves"
    " the cluster. To remove it: crm_attribute --node {node} --name {name} --lifetime reboot --delete",
    "tui-setting-add": "Add a setting",
    "tui-scope-cluster": "cluster property",
    "tui-scope-resource": "resource default",
    "tui-scope-operation": "operation default",
    "tui-scope-node": "attribute of {node}",
}
