"""Messages of alert notifications and of `hbctl alert`."""

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # Notification texts
    "alert-over": "It is over after {span}: {cause}",
    "alert-again": "Again: {cause}",
    "alert-more": "{cause} (and {count} more)",
    "alert-since": "Since {at}.",
    "alert-between": "From {since} to {until}.",
    "alert-runs": "{group} runs on {node}.",
    "alert-starts": "{group} is being started on {node}.",
    "alert-unsure": "{group} may still run on {node}: {why}.",
    "alert-down": "{group} does not run: {why}.",
    "alert-stopped": "{group} is stopped, as somebody ordered.",
    "alert-no-reason": "`hbctl status` says why",
    "alert-rest": Plural(
        "{count} more group: `hbctl status` shows it.", "{count} more groups: `hbctl status` shows them."
    ),
    "alert-also": "Also: {text}.",
    "alert-look": "Told by {node}. To look: `hbctl status` there.",
    "alert-late": "This message could not be sent at {at}, and comes {span} late.",
    "alert-dropped": Plural(
        "{count} older message was never sent: `hbctl events` shows what happened.",
        "{count} older messages were never sent: `hbctl events` shows what happened.",
    ),
    # Events
    "alert-sent": "message sent: {cause}",
    "alert-end-sent": "message sent: it is over: {cause}",
    "alert-failed": "a message could not be sent by {target}: {why}. It is kept, and tried again",
    "alert-broken": "messages cannot be sent from this node ({why}). They are kept, and tried again",
    # Delivery results
    "alert-silent": "no answer within {seconds} s",
    "alert-unknown": "this is no address that apprise knows. `apprise --details` lists them; for mail write "
    "mailto://RELAY/TO@example.com?from=FROM@example.com",
    "alert-file": "{path} cannot be used: {why}",
    "alert-file-empty": "{path} has no address: write one a line",
    "alert-refused": "it was refused",
    "alert-unusable": "no message reaches anybody by this line: {why}",
    "alert-token": "others may read the password or token in this line: move it into a file with mode 600, and write "
    "the name of that file here",
    # hbctl alert
    "help-alert": "messages to people when something is wrong (`alerts` in hbcore.yaml)",
    "help-alert-test": "send a message to each address from this node, and say what came of it",
    "alert-test": "Test: hbtui can reach you",
    "alert-test-body": "This is a test of {node}, by `hbctl alert test`. Nothing is wrong.",
    "alert-test-sent": "{target}: sent",
    "alert-test-failed": "{target}: not sent: {why}",
    "alert-none": "{path} names nobody to tell: write\n\nalerts:\n  to:\n    - "
    "mailto://relay.example.com/ops@example.com?from=cluster@example.com",
}
