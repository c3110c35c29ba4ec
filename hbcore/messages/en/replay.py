"""Sentences of `hbctl replay`, and of the recorder."""

SENTENCES: dict[str, str] = {
    "recording-ended": "this node records its decisions no more, until hbcored is started again: {error}",
    "help-replay": "play recorded decisions again, and say whether hbcored would decide the same",
    "help-replay-file": "a recording, e.g. from a bug report (default: this node's own)",
    "help-replay-since": "this node's own recordings since then, e.g. 10m, 3d or 03:15 (default: the last hour)",
    "replay-none": "there is no recording in {path} of that time; hbcored keeps the last hour, and what is near an "
    "incident",
    "replay-no-recording": "{path} cannot be played: hbcored {release} does not understand it ({why})",
    "replay-file": "{path}: {node}, hbcored {release}",
    "replay-other-release": "it was recorded by hbcored {then}, and is played by {now}, which may decide otherwise",
    "replay-start": "{group}: starts {resource}",
    "replay-stop": "{group}: stops {resource}",
    "replay-fence": "has the power of {node} switched off",
    "replay-gone": "all is stopped, and hbcored ends",
    "replay-failure": "hbcored failed: {error}",
    "replay-same": "{steps} steps, {decisions} decisions: the same",
    "replay-quiet": "{steps} steps, nothing was decided: the same",
    "replay-differs": "{steps} steps, and in {count} of them it is decided otherwise now. The first one, at {at}:",
    "replay-then": "  then: {what}",
    "replay-now": "  now:  {what}",
    "replay-nothing": "nothing",
    "replay-broke": "It could not be played to its end: {why}",
}
