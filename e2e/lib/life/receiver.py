"""Takes alerts at HOST:PORT, and prints each on a line."""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        print(self.rfile.read(int(self.headers["Content-Length"])), flush=True)
        self.send_response(200)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


host, port = sys.argv[1].split(":")
HTTPServer((host, int(port)), Receiver).serve_forever()
