"""The errors of fence agents, as they are shown."""

from __future__ import annotations

from hbcore.daemon.drivers.fencing import summarize_agent_error

UNREACHABLE = (
    "Failed: send_get_request: HTTPSConnectionPool(host='192.168.100.253', port=443): Max retries exceeded with url: "
    "/redfish/v1/Systems/node2 (Caused by NewConnectionError('<urllib3.connection.HTTPSConnection object at "
    "0x7f24aec226d0>: Failed to establish a new connection: [Errno 113] No route to host'))"
)


def test_boilerplate_does_not_displace_the_address_and_the_cause() -> None:
    prefix = "2027-01-04 13:33:46,695 ERROR:"
    summary = summarize_agent_error(f"{prefix} {UNREACHABLE}\n\n{prefix} Please use '-h' for usage\n\n")
    assert "'192.168.100.253'" in summary and summary.endswith("No route to host'))")
