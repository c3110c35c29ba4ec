"""Sentences of the load balancer's process: how its servers are, and what keeps it from balancing."""

SENTENCES: dict[str, str] = {
    "director-troubled": "{path}: this node cannot balance: {why}",
    "lvs-trouble": "{said} (the load balancer of {file})",
    "lvs-came": "{servers}: healthy again",
    "lvs-went": "{servers}: not healthy, so no new connections go there: {said}",
    "lvs-name": "no address is known for {name}, which is looked up again; until then it gets no connections",
    "lvs-no-kernel": "the kernel has no IPVS, which balances connections: load it with `modprobe ip_vs`; a container "
    "cannot, so load it on its host",
    "lvs-no-right": "the kernel's table of IPVS cannot be read: {error}",
    "lvs-no-copies": "connections are not copied to the other director, so they break when this one dies: {error}",
    "lvs-no-scheduler": "{service}: the kernel has no scheduler {scheduler}: load it with "
    "`modprobe ip_vs_{scheduler}`, or write rr, wrr, lc or wlc",
    "lvs-refused": "{service}: the kernel refuses {server}: {error}",
    # healthy
    "server-well": "It answers as it should.",
    "server-connected": "It takes connections.",
    "server-pinged": "It answers a ping.",
    "server-on": "It is not checked, and counts as healthy (checktype=on).",
    "server-none": "It is not checked, and counts as healthy (service=none).",
    # either
    "server-command": "{command} ended with status {status}.",
    # not healthy
    "server-off": "It gets no connections (checktype=off).",
    "server-refused": "It cannot be reached: {why}.",
    "server-unasked": "It cannot be asked, since this machine is in trouble: {why}.",
    "server-silent": "It gave no answer within {seconds} s.",
    "server-hung-up": "It ended the connection before it had answered.",
    "server-broke-off": "It broke its answer off, or that is no HTTP ({why}).",
    "server-foreign": "Its answer is not what {kind} servers give ({why}).",
    "server-endless": "Its answer is longer than a check reads.",
    "server-status": "It answered with status {status} {reason}.",
    "server-said": "It answered: {said}",
    "server-login": "It refuses the login.",
    "server-empty": "It knows nothing that the request asks for.",
    "server-hard-text": "Its answer takes too long to be searched for receive={pattern}.",
    "server-other-text": "Its answer has nothing that fits receive={pattern}.",
}
