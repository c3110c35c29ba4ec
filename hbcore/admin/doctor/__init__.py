"""Collect the facts about this host that `hbcore.api.doctor` diagnoses.

`collect` returns its `NodeFacts`, and `owners` the accounts that own files on shared disks. `known_services` finds the
services with a profile that the groups depend on, and `service_files` computes digests of their configuration files.
"""
