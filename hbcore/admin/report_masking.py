"""Remove the secrets from Pacemaker's configuration and logs before they are attached to a report.

The logs quote earlier versions of the CIB, whose passwords are not known any more. Every value that they quote from it
is therefore masked, whatever its name. So is every parameter of an agent, except those known to be harmless.
"""

from __future__ import annotations

import re
from xml.etree import ElementTree

from hbcore.pacemaker import tools
from hbcore.pacemaker.cib.attributes import SECRET_PLACEHOLDER
from hbcore.redact import MASK, SecretValues, find_secrets, may_be_secret_name, redact_secrets

# What a diagnosis needs of addresses, file systems and fence devices.
_PUBLIC_PARAMETER = re.compile(r"ip|ipaddr|cidr_netmask|nic|port|plug|devices?|directory|fstype|drbd_resource|pcmk_\w+")
_COROSYNC_SECRET = re.compile(r"^([ \t]*(?:key|[\w.]*(?:pass|secret)\w*)[ \t]*:[ \t]*)\S.*", re.MULTILINE)
# A value in a CIB diff, in an XML element or in an update of a node attribute, and the command line of a tool.
_LOGGED_VALUE = re.compile(r"(@value=|\bInvoked: \S+ |\bSetting \S+\[[^\]\n]{0,255}\][^:\n]{0,255}: ).*")
_LOGGED_XML_VALUE = re.compile(r'(\bvalue=")[^"\n]*')


class ReportMasker:
    """A masker that also removes the secrets of the CIB from each text that it is given afterward."""

    def __init__(self) -> None:
        self._secrets = SecretValues()

    def mask_cib(self, text: str) -> str:
        """Return the CIB without passwords, alert recipients, parameter digests and comments."""
        cib = tools.parse_xml(text)
        if cib is None:
            return self.mask_log(text)
        alert_parts = {*cib.iterfind("configuration/alerts//recipient"), *cib.iterfind("configuration/alerts//nvpair")}
        pairs = cib.iterfind("configuration/resources//instance_attributes/nvpair")
        parameters = {pair for pair in pairs if not _PUBLIC_PARAMETER.fullmatch(pair.get("name", ""))}
        for element in cib.iterfind(".//*[@value]"):
            name, value = element.get("name", ""), element.get("value", "")
            self._secrets.add(*find_secrets([value]))
            is_secret = may_be_secret_name(name)
            if (is_secret or element in alert_parts or element in parameters) and value not in ("", SECRET_PLACEHOLDER):
                self._secrets.add(*([value] if is_secret or "://" in value else []))
                element.set("value", MASK)
        for element in cib.iter():
            element.attrib = {name: self._mask(value) for name, value in element.items()}
            if element.text and element.text.strip():
                element.text = MASK
        return ElementTree.tostring(cib, encoding="unicode")

    def mask_corosync_conf(self, text: str) -> str:
        """Return corosync.conf without an inline key. `token` is a timeout there."""
        return self._secrets.mask(_COROSYNC_SECRET.sub(rf"\1{MASK}", text))

    def mask_log(self, text: str) -> str:
        return self._mask(_LOGGED_XML_VALUE.sub(rf"\1{MASK}", _LOGGED_VALUE.sub(rf"\1{MASK}", text)))

    def _mask(self, text: str) -> str:
        return redact_secrets(self._secrets.mask(text))
