"""Load balancer configuration: the data model, and parsers for ldirectord.cf and ipvsadm rules."""
