"""Rules that decide where a group runs: two-node table, majority voting, placement, constraints, fencing."""
