"""The differential test: give the same situations to hbcored's engine and to Pacemaker's scheduler.

`cases` generates the situations, and `subject` takes a cluster manager through one and records its actions. The
subjects are `engine` (real engines in the simulator), `reference` (crm_simulate, through `scheduler`) and `real`
(daemons in the lab). The reference applies the rules of docs/reference/pacemaker-differences.md, so that the two lists
of actions must be equal.
"""
