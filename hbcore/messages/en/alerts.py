"""Messages of alert notifications and of `hbctl alert`."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # Notification texts
    "alert-in-cluster": "{cluster}: {cause}",
    "alert-resolved": "[RESOLVED] {cause} (lasted {duration})",
    "alert-recurring": "[RECURRING] {cause}",
    "alert-more": "{cause} (and {count} more)",
    "alert-outage": "{group} failed on {node}, and was down for {duration}",
    "alert-outage-node-lost": "{group} was down for {duration} after the loss of {node}",
    "alert-outages": Plural(
        "{group} was down {count} time, for {duration} in total",
        "{group} was down {count} times, for {duration} in total",
    ),
    "alert-outage-line": "{group} was down from {at} for {duration}: {reason}.",
    "alert-more-outages": Plural(
        "{count} earlier outage: see `hbctl report`.", "{count} earlier outages: see `hbctl report`."
    ),
    "alert-since": "Since {at}.",
    "alert-between": "From {since} to {until}.",
    "alert-group-running": "{group} is running on {node}.",
    "alert-group-starting": "{group} is starting on {node}.",
    "alert-group-unknown": "{group} may still be running on {node}: {reason}.",
    "alert-down": "{group} is not running: {reason}.",
    "alert-stopped": "{group} was stopped by an operator.",
    "alert-no-reason": "see `hbctl status`",
    "alert-more-groups": Plural("{count} more group: see `hbctl status`.", "{count} more groups: see `hbctl status`."),
    "alert-impact": "Impact: {impact}",
    "alert-next": "Next: {action}",
    "alert-command": "Command: {command}",
    "alert-also": "Also: {action}",
    "alert-detail": "Detail: {text}",
    "alert-footer": "Reported by {node}. Run `hbctl status` there for details.",
    "alert-late": "This alert could not be sent at {at} and was delayed by {duration}.",
    "alert-dropped": Plural(
        "{count} older alert was dropped: see `hbctl events`.",
        "{count} older alerts were dropped: see `hbctl events`.",
    ),
    # Events
    "alert-sent": "alert sent: {cause}",
    "alert-outage-sent": "alert sent: {cause}",
    "alert-resolved-sent": "alert sent: [RESOLVED] {cause}",
    "alert-failed": "alert delivery via {target} failed: {reason}. The alert is queued for retry",
    "alert-sender-failed": "alerts cannot be sent ({reason}). They are queued for retry",
    "alarm-alert-delivery": "{node} cannot deliver alerts to {target}: {reason}",
    "alert-any-recipient": "any recipient",
    # Delivery results
    "alert-timeout": "no response within {seconds} s",
    "alert-unsupported-url": "not a URL that Apprise supports (see `apprise --details`). For email, use "
    "mailto://RELAY/TO@example.com?from=FROM@example.com",
    "alert-file": "cannot use {path}: {reason}",
    "alert-file-empty": "{path} contains no URL: add one per line",
    "alert-refused": "delivery was refused",
    "alert-unusable": "alerts cannot be delivered to this recipient: {reason}",
    # hbctl alert
    "help-alert-list": "List the recipients of alerts. Their passwords and tokens are not shown.",
    "example-alert-list": "hbctl alert list",
    "help-alert-add": "Send alerts to a webhook, chat or mailbox. The recipient's URL may contain a token, so hbctl "
    "prompts for it, or reads it from standard input or --url-file. It is stored in a private file "
    "on each node. Use a webhook's https:// URL, mailto://RELAY/TO@example.com?from=FROM@example.com, or any other URL "
    "that Apprise supports.",
    "example-alert-add": "hbctl alert add ops\nhbctl alert add pager --url-file pager-url.txt\n"
    "echo 'mailto://relay/ops@example.com?from=ha@example.com' | hbctl alert add mail",
    "help-alert-remove": "Stop sending alerts to a recipient.",
    "example-alert-remove": "hbctl alert remove ops",
    "help-alert-test": "Send a test alert and show the results. Any node may have to send a real alert, so use "
    "--all-nodes after a change.",
    "example-alert-test": "hbctl alert test\nhbctl alert test ops --all-nodes",
    "help-alert-new-name": "a name for the recipient, such as ops",
    "help-alert-name": "the recipient's name in `hbctl alert list`",
    "help-alert-test-name": "send it only to this recipient",
    "help-alert-url-file": "read the URL from the first line of this file on the local machine",
    "help-alert-replace": "replace the URL of an existing recipient",
    "help-alert-all-nodes": "send one from every node",
    "usage-alert-name": "Give only a name for the recipient, such as ops: up to 40 letters, digits, - and _. A URL is "
    "never an argument, because other users could see its token. `hbctl alert add NAME` prompts for it.",
    "ask-alert-url": "URL (not shown)",
    "alert-columns": "NAME|RECIPIENT|SENT FROM|RESULT",
    "alert-result-sent": "sent",
    "alert-url-invalid": "The URL is empty or not supported. Enter a webhook's https:// URL, "
    "mailto://RELAY/TO@example.com?from=FROM@example.com, or another URL that `apprise --details` lists.",
    "alert-exists": "The recipient {name} already has another URL. Add --replace to change it, or use another name.",
    "alert-unknown": "No recipient has that name. The recipients are: {names}.",
    "alert-added": "{name} sends to {host}. To try it, run `hbctl alert test {name} --all-nodes`",
    "pcmk-alert-added": "{name} sends to {host}. To try it, run `hbctl alert test {name}`",
    "alert-last-removed": "no recipient remains, so no alerts will be sent",
    "alert-test": "Test alert from hbtui",
    "alert-test-body": "This test alert was sent from {node} with `hbctl alert test`. No action is needed.",
    "alert-none": "No alert recipients are configured. To add one, see `hbctl alert add --help`.",
    "witness-sends-no-alerts": "{node} is a witness, and sends no alerts. Run this command on a server.",
}
