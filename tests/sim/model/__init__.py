"""The model checks (docs/internals/model.md). `replication`, `versions` and `votes` each describe their own model.

The other modules model a pair. They run the production `Engine`, `PulseCore` and lease renewal on the simulator's
kernel and network, so there is no second implementation of the rules. `runs` lists the searches and the gaps that each
may find, and `search` judges the states. The test suite runs a subset with up to two faults. The full check takes an
hour and a half on two cores, and its report has the shortest path to each protection gap.

Time. A is the preferred node and the initial owner. keepalive is 100 ms, deadtime 490 ms, the lease 290 ms, the renewal
token's lifetime 50 ms, and initdead 790 ms. A tick is one keepalive interval. The lease and the deadtime are not
multiples of it, so `<` and `<=` give the same result. Either node may run first in a tick, and both orders are
searched. The kernel closes a gate on its own timer. A freeze of more than 12 ticks is recorded as 12 ticks. Of the
heartbeats that arrive during a freeze, six ticks' worth and the newest are kept.

Faults. `topology` lists the components that can fail in each network:

- T1 has heartbeats on a dedicated cable, and a ping node on the service switch.
- T2 has multicast heartbeats and the ping node on the service switch.
- T3b has heartbeats on a management switch, and pings the gateway on the service switch. A ping node on the management
  network is not modeled, because it is no group's connectivity check.

Either node can also lose power, or have all its hbcored processes frozen. A repair undoes a network fault, boots a
node, or resumes a frozen one, with pulse first or the daemon first.

Searches. A name has the topology, the kind of group, the limits (2F1H is two faults and one repair) and the options of
its `SearchSpec`. A non-exclusive group is an address, "web" adds a service that may run twice, and "exclusive" one that
must not. "bare" is such a service without an address. "timed" omits the wait for the owner's stop, which would multiply
the states. Only "paced" has the periodic address probes of production; without them, an idle pair repeats its state
after one tick.

Verdicts. A node is an owner if the address answers there or, for an exclusive or bare group, if the service runs there.
A node could serve if it is healthy, clients reach it, its connectivity check succeeds, and its peer is off, frozen or
in two-way contact. For a timed takeover, it must also have heard a peer that is off since its own boot, because a node
that starts alone waits for the operator. An exclusive or bare group may wait for proof while the nodes are not in
two-way contact, or be blocked by row S7.

Encoding. Three things keep it faithful. `codec` rebuilds a node from its tuple for every tick, so state that is not
encoded cannot affect a result. A new field of the engine fails a test until `fields` declares it. Live pairs under
random faults are compared with the model tick by tick, in tests/sim/test_model.py.
"""
