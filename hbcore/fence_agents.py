"""What each known fence agent does to a node.

The configuration's parser and the clients both need this, and a client does not load the configuration's model.
"""

STORAGE_FENCE_AGENTS = ("fence_scsi", "fence_mpath")
RESET_ONLY_FENCE_AGENTS = ("fence_sbd",)
# The agents of ClusterLabs' fence-agents whose "off" powers a machine off, and that of `hbcore.lab`.
POWER_AGENTS = frozenset({
    "fence_aliyun", "fence_alom", "fence_amt", "fence_amt_ws", "fence_apc", "fence_apc_snmp", "fence_aws",
    "fence_azure_arm", "fence_bladecenter", "fence_cdu", "fence_cisco_ucs", "fence_cyberpower_ssh", "fence_docker",
    "fence_drac", "fence_drac5", "fence_eaton_snmp", "fence_eaton_ssh", "fence_ecloud", "fence_emerson", "fence_eps",
    "fence_gce", "fence_hds_cb", "fence_hpblade", "fence_ibm_powervs", "fence_ibm_vpc", "fence_ibmblade", "fence_ibmz",
    "fence_idrac", "fence_ilo", "fence_ilo2", "fence_ilo3", "fence_ilo3_ssh", "fence_ilo4", "fence_ilo4_ssh",
    "fence_ilo5", "fence_ilo5_ssh", "fence_ilo_moonshot", "fence_ilo_mp", "fence_ilo_ssh", "fence_imm",
    "fence_intelmodular", "fence_ipdu", "fence_ipmilan", "fence_ipmilanplus", "fence_ironic", "fence_kubevirt",
    "fence_lab", "fence_ldom", "fence_lindypdu", "fence_lpar", "fence_netio", "fence_openstack", "fence_powerman",
    "fence_pve", "fence_raritan", "fence_raritan_px3", "fence_redfish", "fence_rhevm", "fence_rsa", "fence_rsb",
    "fence_skalar", "fence_tripplite_snmp", "fence_vbox", "fence_virsh", "fence_virt", "fence_vmware",
    "fence_vmware_rest", "fence_vmware_soap", "fence_vmware_vcloud", "fence_wti", "fence_xenapi", "fence_xvm",
    "fence_zvmip",
})  # fmt: skip
DISK_AGENTS = (*STORAGE_FENCE_AGENTS, *RESET_ONLY_FENCE_AGENTS)
# These only disconnect a node, so the "on" that follows would reconnect it while it is still writing.
FABRIC_AGENTS = ("fence_brocade", "fence_cisco_mds", "fence_compute", "fence_ifmib", "fence_sanbox2")
FABRIC_OPTIONS = ("network_fencing", "network-fencing")  # of fence_azure_arm(8)
# The "off" of these succeeds without acting on the node.
PASSIVE_AGENTS = ("fence_dummy", "fence_heuristics_ping", "fence_kdump")
