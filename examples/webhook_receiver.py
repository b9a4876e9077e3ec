#!/usr/bin/env python3
"""Print one line for each alert that the receivers of alertmanager.yml are sent."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    timeout = 10

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        for alert in message["alerts"]:
            name = alert["labels"].get("alertname")
            print(message["receiver"], alert["status"], name, flush=True)
        self.send_response_only(200)
        self.end_headers()


HTTPServer(("127.0.0.1", 19099), Handler).serve_forever()
