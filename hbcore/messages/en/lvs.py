"""Messages of `hbctl lvs` and of the load balancer process."""

from __future__ import annotations

MESSAGES: dict[str, str] = {
    "help-lvs": "load balancers of the kernel (LVS), and the machines behind them",
    "help-lvs-real-server": "make this machine a real server for a load balancer's address, by direct routing: the "
    "address on lo, without an answer to who asks for it, now and after each boot. It needs no hbcored here",
    "help-lvs-status": "which servers are healthy, on each node, and how many connections they have",
    "help-lvs-drain": "give a server no new connections: those that it has go on (weight 0 in ldirectord.cf)",
    "help-lvs-restore": "give a drained server its weight back",
    "help-lvs-add": "add a server to a service in ldirectord.cf, on all nodes",
    "help-lvs-remove": "take a server out of ldirectord.cf, on all nodes; its connections break, so drain it before",
    "help-lvs-server": "its address or name as in ldirectord.cf, with a port where it has several",
    "help-lvs-new": "its address or name, with a port if that is another one than the service's",
    "help-lvs-service": "only in this service; without it in each",
    "help-lvs-where": "the service that gets it; needed where there are several",
    "help-lvs-weight": "how much it gets beside the others; as the last one without it",
    "help-lvs-forward": "how packets reach it; as the other servers without it",
    "tui-lvs-title": "Servers behind the load balancers",
    "tui-lvs-asking": "The nodes are asked...",
    "tui-lvs-new": "address of the new server, e.g. 192.168.100.13   Enter: review   Esc: back",
    "tui-lvs-serves": "{node} balances",
    "tui-lvs-waits": "no node balances now; {node} says how its servers are",
    "tui-lvs-up-there": "{node} finds this server healthy, so only one of the two reaches it",
    "tui-lvs-down-there": "{node} finds this server down: {said}",
    "tui-lvs-drain": "Drain {server} of {service}",
    "tui-lvs-restore": "Put {server} back into {service}",
    "tui-lvs-remove": "Remove {server} from {service}",
    "tui-lvs-add": "Add {server} to {service}",
    "help-group-servers": "of a new load balancer (ldirectord): the servers behind the group's address, such as "
    "10.0.0.11:80,10.0.0.12:80. They get a service in ldirectord.cf",
    "group-servers": "--servers needs an address and a load balancer in the group: hbctl group add 192.168.100.100 "
    "ldirectord::ldirectord.cf --servers 10.0.0.11,10.0.0.12",
    "lvs-service-there": "{path} has a service {service} already, with other servers: add the group without --servers, "
    "and change them with `hbctl lvs add` and `hbctl lvs remove`.",
    "lvs-none": "No group has a load balancer: ldirectord::ldirectord.cf in haresources is one.",
    "lvs-serves": "{node} balances, by {file}",
    "lvs-waits": "{node} checks the servers, and balances when its group starts there ({file})",
    "lvs-weight": "weight {weight}",
    "lvs-connections": "{count} open",
    "lvs-since": "for {age}",
    "lvs-no-file": "There is no {path}. The file of another load balancer is edited by hand.",
    "lvs-no-server": "{path} has no server {server}: it has {known}.",
    "lvs-server-of-many": "Line {line} of {path} names {server} together with others: write one line for each first.",
    "lvs-server-there": "{service} has the server {server} already.",
    "lvs-file-wrong": "Line {line} of {path} is wrong, so nothing was changed: `hbctl check` says what to write.",
    "lvs-which-service": "{path} has several services: name one of {known} with --service.",
    "lvs-no-service": "{path} has no service {service}: it has {known}.",
    "help-lvs-address": "the load balancer's address, that clients connect to",
    "help-lvs-undo": "take back what it did; the settings go back with the last address",
    "usage-lvs-address": "{given} is no address that a load balancer can have: write one like 192.168.100.100 or "
    "2001:db8::100, without a mask",
    "lvs-own-address": "{ip} is this machine's own address on {device}. Give the load balancer's address, that clients "
    "connect to.",
    "lvs-elsewhere": "{ip} is on {device}, too. It stays there, and {device} goes on answering for it, as it must "
    "where this machine is the load balancer now. On any other machine it has to go: `ip address del {address} dev "
    "{device}`",
    "lvs-off": "take {address} off lo",
    "lvs-on": "put {address} on lo",
    "lvs-set": "set net.ipv4.conf.all.{key} to {value}",
    "lvs-write": "write {path}:",
    "lvs-delete": "delete {path}",
    "lvs-no-systemd": "This machine is not run by systemd, so nothing runs that file at boot yet: add the line "
    "`sh {path}` to /etc/rc.local, or to what else is run at boot here.",
    "lvs-here": "This machine is a real server for {ip} already. Nothing changes.",
    "lvs-not-here": "hbctl has not made this machine a real server for {ip}. Nothing changes.",
    "lvs-done": "This machine is a real server for {ip}. `hbctl lvs real-server {ip} --undo` takes it back.",
    "lvs-undone": "This machine is no real server for {ip} any more.",
    "lvs-unfinished": "It is not done: {why}. `hbctl lvs real-server {ip} --undo` takes back what was.",
    "lvs-root-only": "Only root may change the addresses of this machine.",
    # The load balancer process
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
    # Check results: healthy
    "server-well": "It answers as it should.",
    "server-connected": "It takes connections.",
    "server-pinged": "It answers a ping.",
    "server-on": "It is not checked, and counts as healthy (checktype=on).",
    "server-none": "It is not checked, and counts as healthy (service=none).",
    # Check results: healthy or unhealthy
    "server-command": "{command} ended with status {status}.",
    # Check results: unhealthy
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
