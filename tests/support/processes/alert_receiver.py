"""`alert_receiver.py FILE MAIL_PORT HOOK_PORT STOP`: a mail server and a webhook. What arrives is written to FILE, a
JSON line each: {"by", "at", "title", "text"}. Ends when there is a file STOP.

Owns the two dialogues (RFC 5321, HTTP/1.1), as far as a client needs them. `at`: CLOCK_MONOTONIC seconds, as the lab's.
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

ANSWERS = {"DATA": "354 go on", "QUIT": "221 bye"}


class Letterbox:
    def __init__(self, file: Path) -> None:
        self._file = file

    async def serve(self, host: str, mail: int, hook: int) -> tuple[int, int]:
        """Both ports; 0 takes any."""
        servers = [
            await asyncio.start_server(self._mail, host, mail),
            await asyncio.start_server(self._hook, host, hook),
        ]
        self.servers = servers
        one, two = (server.sockets[0].getsockname()[1] for server in servers)
        return one, two

    def _put(self, by: str, title: str, text: str) -> None:
        with self._file.open("a") as file:
            file.write(json.dumps({"by": by, "at": time.monotonic(), "title": title, "text": text}) + "\n")

    async def _mail(self, reader: StreamReader, writer: StreamWriter) -> None:
        writer.write(b"220 letterbox\r\n")
        while line := (await reader.readline()).decode().strip():
            word = line.split()[0].upper()
            writer.write(f"{ANSWERS.get(word, '250 ok')}\r\n".encode())
            if word == "DATA":
                text = await reader.readuntil(b"\r\n.\r\n")
                letter = email.message_from_bytes(text.removesuffix(b".\r\n"), policy=default)
                assert isinstance(letter, EmailMessage)
                body = letter.get_body(("plain", "html"))
                self._put("mail", str(letter["Subject"]), str(body.get_content()) if body else "")
                writer.write(b"250 taken\r\n")
            if word == "QUIT":
                break
        writer.close()

    async def _hook(self, reader: StreamReader, writer: StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
        length = next(int(line.split(":")[1]) for line in head.splitlines() if line.startswith("content-length"))
        said = json.loads(await reader.readexactly(length))
        self._put("hook", said["title"], said["message"])
        writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        writer.close()


def letters(file: Path) -> list[dict[str, str]]:
    """What has arrived."""
    return [json.loads(line) for line in file.read_text().splitlines()] if file.exists() else []


async def main(file: str, mail: str, hook: str, stop: str) -> None:
    await Letterbox(Path(file)).serve("0.0.0.0", int(mail), int(hook))
    while not Path(stop).exists():  # noqa: ASYNC110, ASYNC240 - there is no event for a file
        await asyncio.sleep(0.1)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
