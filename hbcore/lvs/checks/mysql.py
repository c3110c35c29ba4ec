"""Does a MySQL or MariaDB server answer a query with a row?"""

from __future__ import annotations

from hbcore.lvs.checks.base import Answer, Check, Failure, answer, quoted
from hbcore.lvs.checks.stream import MAX_STREAM


async def mysql(check: Check) -> Answer:
    import aiomysql  # with cryptography, which only those need who check such a server

    connection = aiomysql.Connection(
        check.ip, check.login, check.passwd, check.database or None, check.port, charset="utf8mb4"
    )
    left, read = MAX_STREAM, connection._read_bytes

    async def bounded(count: int) -> bytes:
        """The library itself reads as much as the server says."""
        nonlocal left
        left -= count
        if left < 0:
            raise Failure("server-endless")
        return bytes(await read(count))

    connection._read_bytes = bounded
    try:
        await connection._connect()
        cursor = await connection.cursor(aiomysql.SSCursor)  # gives row after row, and we take one
        await cursor.execute(check.request)
        row = await cursor.fetchone()
    except aiomysql.MySQLError as error:
        if isinstance(error.__cause__, OSError | EOFError):
            raise error.__cause__ from None
        raise Failure("server-said", said=quoted(str(error.args[-1]))) from None
    finally:
        connection.close()
    return answer(row is not None, "server-well" if row else "server-empty")
