"""MySQL and MariaDB health check: the server is healthy if the configured query returns a row."""

from __future__ import annotations

from hbcore.checks.base import CheckFailedError, CheckResult, HealthCheck, make_result, sanitize_reply
from hbcore.checks.stream import MAX_STREAM_BYTES


async def check_mysql(check: HealthCheck) -> CheckResult:
    """Log in and run `check.request`."""
    import aiomysql  # imported on demand, because it also loads `cryptography`

    connection = aiomysql.Connection(
        check.ip, check.login, check.passwd, check.database or None, check.port, charset="utf8mb4"
    )
    remaining, read = MAX_STREAM_BYTES, connection._read_bytes

    async def read_bounded(count: int) -> bytes:
        """Read at most MAX_STREAM_BYTES in total. aiomysql alone reads any length that the server announces."""
        nonlocal remaining
        remaining -= count
        if remaining < 0:
            raise CheckFailedError("server-response-too-long")
        return bytes(await read(count))

    connection._read_bytes = read_bounded
    try:
        await connection._connect()
        cursor = await connection.cursor(aiomysql.SSCursor)  # unbuffered, because only the first row is needed
        await cursor.execute(check.request)
        row = await cursor.fetchone()
    except aiomysql.MySQLError as error:
        if isinstance(error.__cause__, OSError | EOFError):
            raise error.__cause__ from None
        raise CheckFailedError("server-response", response=sanitize_reply(str(error.args[-1]))) from None
    finally:
        connection.close()
    return make_result(row is not None, "server-healthy" if row else "server-empty")
