"""An HTTP proxy in front of a devnet node, with which a test loses, cuts or falsifies responses."""

import http.client
import json
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from bizra import Transaction


@dataclass
class Response:
    status: int
    body: bytes
    headers: dict = field(default_factory=dict)


def problem(status, reason, headers=None):
    return Response(status, json.dumps({"title": reason, "status": status, "detail": "test"}).encode(), headers or {})


class Request(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.transaction = self.body and Transaction.decode(bytes.fromhex(json.loads(self.body)["transaction"]))
        response = self.server.rule(self)
        if response is None:
            self.close_connection = True
            return
        self.send_response(response.status)
        for name, value in ({"Content-Length": len(response.body)} | response.headers).items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(response.body)

    do_POST = do_GET

    def forward(self, path=None):
        connection = http.client.HTTPConnection(self.server.node)
        try:
            connection.request(self.command, path or self.path, self.body or None, dict(self.headers))
            response = connection.getresponse()
            return Response(response.status, response.read(), {"Content-Type": response.headers["Content-Type"]})
        finally:
            connection.close()

    def log_message(self, *_):
        pass


class Proxy(ThreadingHTTPServer):
    """`rule` maps a request to its response, or to None to close the connection without one."""

    request_queue_size = 128

    def __init__(self, node_url):
        super().__init__(("127.0.0.1", 0), Request)
        self.node = node_url.removeprefix("http://")
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.rule = Request.forward
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def reject(self, status, reason, when=lambda transaction: True):
        """Rejects the submissions that `when` selects."""
        self.rule = lambda r: problem(status, reason) if r.transaction and when(r.transaction) else r.forward()
