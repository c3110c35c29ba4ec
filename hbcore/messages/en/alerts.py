"""Messages of alert notifications and of `hbctl alert`."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # Notification texts
    "alert-resolved": "[RESOLVED] {cause} (lasted {duration})",
    "alert-recurring": "[RECURRING] {cause}",
    "alert-more": "{cause} (and {count} more)",
    "alert-since": "Since {at}.",
    "alert-between": "From {since} to {until}.",
    "alert-group-running": "{group} is running on {node}.",
    "alert-group-starting": "{group} is starting on {node}.",
    "alert-group-unknown": "{group} may still be running on {node}: {reason}.",
    "alert-down": "{group} is not running: {reason}.",
    "alert-stopped": "{group} was stopped by an operator.",
    "alert-no-reason": "see `hbctl status`",
    "alert-more-groups": Plural("{count} more group: see `hbctl status`.", "{count} more groups: see `hbctl status`."),
    "alert-also": "Also: {text}.",
    "alert-footer": "Reported by {node}. Run `hbctl status` there for details.",
    "alert-late": "This alert could not be sent at {at} and was delayed by {duration}.",
    "alert-dropped": Plural(
        "{count} older alert was dropped: see `hbctl events`.",
        "{count} older alerts were dropped: see `hbctl events`.",
    ),
    # Events
    "alert-sent": "alert sent: {cause}",
    "alert-resolved-sent": "alert sent: [RESOLVED] {cause}",
    "alert-failed": "alert delivery via {target} failed: {reason}. The alert is queued for retry",
    "alert-sender-failed": "alerts cannot be sent ({reason}). They are queued for retry",
    # Delivery results
    "alert-timeout": "no response within {seconds} s",
    "alert-unsupported-url": "not a URL that Apprise supports (see `apprise --details`). For email, use "
    "mailto://RELAY/TO@example.com?from=FROM@example.com",
    "alert-file": "cannot use {path}: {reason}",
    "alert-file-empty": "{path} contains no URL: add one per line",
    "alert-refused": "delivery was refused",
    "alert-unusable": "alerts cannot be delivered to this recipient: {reason}",
    "alert-secret-exposed": "other users can read the password or token in this line: move the URL to a file with "
    "mode 600 and put the file's path here",
    # hbctl alert
    "help-alert": "alert notifications (`alerts` in hbcore.yaml)",
    "help-alert-test": "send a test alert from this node to each recipient and show the results",
    "alert-test": "Test alert from hbtui",
    "alert-test-body": "This test alert was sent from {node} with `hbctl alert test`. No action is needed.",
    "alert-test-sent": "{target}: sent",
    "alert-test-failed": "{target}: not sent: {reason}",
    "alert-none": "No alert recipients are configured in {path}. Example:\n\nalerts:\n  to:\n    - "
    "mailto://relay.example.com/ops@example.com?from=cluster@example.com",
}
