"""Answer the queries about the configuration files of known services."""

from __future__ import annotations

import asyncio

from hbcore.admin.dispatch import AdminContext, answer_query
from hbcore.admin.doctor import known_services, service_files
from hbcore.api.requests.service_files import DigestServiceFiles, KnownServices, ListKnownServices, ServiceFile
from hbcore.pacemaker import snapshot


@answer_query.register
def list_known_services(request: ListKnownServices, context: AdminContext) -> KnownServices:
    if context.is_pacemaker:
        return known_services.find_in_cib(asyncio.run(snapshot.capture()))
    config, _ = context.load_draft()
    return known_services.find_in_config(config)


@answer_query.register
def digest_service_files(request: DigestServiceFiles, context: AdminContext) -> list[ServiceFile]:
    return service_files.digest_files(request)
