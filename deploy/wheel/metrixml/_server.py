"""A private `metrix serve` process and its client."""

import contextlib
import http.client
import json
import re
import secrets
import weakref
from collections.abc import Sequence
from typing import Any

from ._process import POLL_SECONDS, MetrixError, Process

REQUEST_SECONDS = 3600  # 128 images with a large model on the portable engine


class Server:
    """Listens on localhost and requires a random token, which is in its environment, where other users cannot read it."""

    def __init__(self, args: Sequence[str], progress: bool) -> None:
        self._token = secrets.token_hex(32)
        # These flags override METRIX_ variables.
        command = ["serve", "--listen=127.0.0.1:0", "--cert=", "--key=", "--public=false", *args]
        self.process = Process(command, progress, {"METRIX_TOKEN": self._token})
        self.close = weakref.finalize(self, self.process.close)  # also runs at exit
        try:
            while self.process.poll(POLL_SECONDS):  # metrix bounds its downloads
                if "address" in self.process.facts:
                    return
            self.process.check()
            raise MetrixError("metrix serve has ended before it was ready")
        except BaseException:
            self.close()
            raise

    def post(self, route: str, images: Sequence[tuple[str, bytes]], fields: Sequence[tuple[str, object]]) -> Any:
        """Sends named image files with the fields that are not None, and returns the JSON of the response.

        Several threads may call it.
        """
        boundary = secrets.token_hex(16)
        head = f'--{boundary}\r\nContent-Disposition: form-data; name="file"; filename="image"\r\n\r\n'.encode()
        parts = [part for _, content in images for part in (head, content, b"\r\n")]
        for name, value in fields:
            if value is not None:
                parts.append(
                    f'--{boundary}\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'.encode()
                )
        body = b"".join([*parts, f"--{boundary}--\r\n".encode()])
        headers = {
            "Authorization": f"Bearer {self._token}",
            "Content-Type": f"multipart/form-data; boundary={boundary}",
        }
        connection = http.client.HTTPConnection(
            self.process.facts["address"], timeout=REQUEST_SECONDS
        )  # ignores proxies
        try:
            with contextlib.closing(connection):
                connection.request("POST", route, body, headers)
                response = connection.getresponse()
                answer = json.loads(response.read())
        except (OSError, http.client.HTTPException) as error:
            raise MetrixError(f"metrix serve did not answer ({error}); it may have run out of memory") from error
        if response.status != http.client.OK:
            numbered = r"^(?:the image|image (\d+) of \d+)"
            raise MetrixError(re.sub(numbered, lambda m: images[int(m[1] or 1) - 1][0], answer["error"]["message"]))
        return answer
