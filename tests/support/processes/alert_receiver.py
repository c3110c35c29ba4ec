"""A minimal mail server (RFC 5321) and webhook receiver (HTTP/1.1) that record the alerts they receive.

    python alert_receiver.py FILE MAIL_PORT HOOK_PORT STOP_FILE

Each alert is appended to FILE as a JSON line with the keys "by" ("mail" or "hook"), "at" (CLOCK_MONOTONIC seconds, as
in the lab), "title", "text", and a webhook's "type" and further fields. The process exits when STOP_FILE exists.
"""

from __future__ import annotations

import asyncio
import email
import json
import sys
import time
from asyncio import StreamReader, StreamWriter
from email.message import EmailMessage
from email.policy import default
from pathlib import Path

SMTP_REPLIES = {"DATA": "354 go on", "QUIT": "221 bye"}


class AlertReceiver:
    def __init__(self, file: Path) -> None:
        self._file = file

    async def serve(self, host: str, mail_port: int, hook_port: int) -> tuple[int, int]:
        """Start both servers and return their ports. Port 0 selects a free port."""
        servers = [
            await asyncio.start_server(self._handle_smtp, host, mail_port),
            await asyncio.start_server(self._handle_webhook, host, hook_port),
        ]
        self.servers = servers
        bound_mail_port, bound_hook_port = (server.sockets[0].getsockname()[1] for server in servers)
        return bound_mail_port, bound_hook_port

    def _record(self, channel: str, title: str, text: str, kind: str = "", **fields: object) -> None:
        with self._file.open("a") as file:
            alert = {"by": channel, "at": time.monotonic(), "title": title, "text": text, "type": kind}
            file.write(json.dumps(alert | fields) + "\n")

    async def _handle_smtp(self, reader: StreamReader, writer: StreamWriter) -> None:
        writer.write(b"220 letterbox\r\n")
        while line := (await reader.readline()).decode().strip():
            verb = line.split()[0].upper()
            writer.write(f"{SMTP_REPLIES.get(verb, '250 ok')}\r\n".encode())
            if verb == "DATA":
                text = await reader.readuntil(b"\r\n.\r\n")
                text = text.removesuffix(b".\r\n").replace(b"\r\n..", b"\r\n.")  # RFC 5321, section 4.5.2
                message = email.message_from_bytes(text, policy=default)
                assert isinstance(message, EmailMessage)
                body = message.get_body(("plain", "html"))
                self._record("mail", str(message["Subject"]), str(body.get_content()) if body else "")
                writer.write(b"250 taken\r\n")
            if verb == "QUIT":
                break
        writer.close()

    async def _handle_webhook(self, reader: StreamReader, writer: StreamWriter) -> None:
        headers = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
        length = next(int(line.split(":")[1]) for line in headers.splitlines() if line.startswith("content-length"))
        payload = json.loads(await reader.readexactly(length))
        fields = {name: payload.get(name) for name in ("cluster", "group", "node", "cause", "downtime")}
        self._record("hook", payload["title"], payload["message"], payload["type"], **fields)
        writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        writer.close()


def read_alerts(file: Path) -> list[dict[str, str]]:
    """Return the alerts recorded in `file` so far."""
    return [json.loads(line) for line in file.read_text().splitlines()] if file.exists() else []


async def main(file: str, mail_port: str, hook_port: str, stop_file: str) -> None:
    await AlertReceiver(Path(file)).serve("0.0.0.0", int(mail_port), int(hook_port))
    while not Path(stop_file).exists():  # noqa: ASYNC110, ASYNC240 - there is no event for a file
        await asyncio.sleep(0.1)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
