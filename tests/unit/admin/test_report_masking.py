"""The CIB that a report attaches."""

from __future__ import annotations

from hbcore.admin.report_masking import ReportMasker


def test_parameter_is_masked_unless_it_is_known_to_be_harmless() -> None:
    pairs = '<nvpair name="ip" value="192.0.2.1"/><nvpair name="extra_opts" value="-x CANARY"/>'
    primitive = f"<primitive><instance_attributes>{pairs}</instance_attributes></primitive>"
    masked = ReportMasker().mask_cib(f"<cib><configuration><resources>{primitive}</resources></configuration></cib>")
    assert "192.0.2.1" in masked and "extra_opts" in masked and "CANARY" not in masked
