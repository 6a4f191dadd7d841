"""A read-only S3 server on 127.0.0.1 for the files of a folder. It answers late, and counts the reads."""

import re
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit


class Store(ThreadingHTTPServer):
    request_queue_size = 1024

    def __init__(self, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder = folder
        self.lock = threading.Lock()
        self.in_flight = 0
        self.latency = 0.03
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self) -> None:
        self.bytes: Counter[str] = Counter()  # by access key
        self.reads: Counter[str] = Counter()  # by object
        self.requests = 0
        self.most_in_flight = 0

    def environment(self, key: str) -> dict[str, str]:
        return {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.server_port}",
            "AWS_ACCESS_KEY_ID": key,
            "AWS_SECRET_ACCESS_KEY": "unused",
            "AWS_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
        }


class Handler(BaseHTTPRequestHandler):
    server: Store
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, format: str, *args: object) -> None:
        pass

    def handle(self) -> None:
        try:
            super().handle()
        except ConnectionError:  # The benchmark kills clients.
            pass

    def begin(self, code: int, length: int, **headers: str) -> bool:
        """Sends the headers, and returns whether a body must follow."""
        self.send_response(code)
        for name, value in {**headers, "Content_Length": str(length)}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        return self.command == "GET"

    def answer(self, code: int, text: str) -> None:
        if self.begin(code, len(text)):
            self.wfile.write(text.encode())

    def wait(self) -> None:
        store = self.server
        with store.lock:
            store.requests += 1
            store.in_flight += 1
            store.most_in_flight = max(store.most_in_flight, store.in_flight)
        time.sleep(store.latency)
        with store.lock:
            store.in_flight -= 1

    def do_GET(self) -> None:
        self.wait()
        folder, url = self.server.folder, urlsplit(self.path)
        name = "/".join(unquote(url.path).split("/")[2:])
        prefix = dict(parse_qsl(url.query)).get("prefix", "")
        if ".." in name + prefix or (name + prefix).startswith("/"):
            self.answer(403, "<Error><Code>AccessDenied</Code></Error>")
        elif not name:
            files = sorted(file.relative_to(folder) for file in folder.glob(prefix + "*"))
            keys = "".join(self.listed(file) for file in files)
            self.answer(200, f"<ListBucketResult>{keys}</ListBucketResult>")
        elif (folder / name).is_file():
            self.send_object(name)
        else:
            self.answer(404, "<Error><Code>NoSuchKey</Code></Error>")

    do_HEAD = do_GET

    def listed(self, file: Path) -> str:
        about = (self.server.folder / file).stat()
        return f'<Contents><Key>{file}</Key><Size>{about.st_size}</Size><ETag>"{about.st_mtime_ns}"</ETag></Contents>'

    def send_object(self, name: str) -> None:
        path = self.server.folder / name
        size = path.stat().st_size
        asked = re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", ""))
        first, last = map(int, asked.groups()) if asked else (0, size - 1)
        length = last + 1 - first
        headers = {"ETag": f'"{path.stat().st_mtime_ns}"', "Content_Range": f"bytes {first}-{last}/{size}"}
        if not self.begin(206 if asked else 200, length, **headers):
            return
        with self.server.lock:
            self.server.bytes[re.findall(r"Credential=(\w+)", self.headers["Authorization"])[0]] += length
            self.server.reads[name] += 1
        with path.open("rb") as file:
            self.connection.sendfile(file, first, length)
