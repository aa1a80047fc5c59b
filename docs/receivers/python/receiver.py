"""Receives webhooks: verifies each, and applies each event once.

DATABASE_URL, WEBHOOK_SECRETS (whsec_..., space-separated) and PORT configure it.
"""
import base64
import hashlib
import hmac
import json
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg

SECRETS = [base64.b64decode(s.removeprefix("whsec_")) for s in os.environ["WEBHOOK_SECRETS"].split()]
TOLERANCE = 300  # seconds


def verified(headers, body):
    """Reports whether the request is recent and signed with one of our secrets."""
    event, timestamp = headers.get("webhook-id", ""), headers.get("webhook-timestamp", "")
    if not timestamp.isdigit() or abs(time.time() - int(timestamp)) > TOLERANCE:
        return False
    content = f"{event}.{timestamp}.".encode() + body  # the raw bytes, before any parsing
    expected = [base64.b64encode(hmac.new(key, content, hashlib.sha256).digest()) for key in SECRETS]
    given = [s[3:].encode() for s in headers.get("webhook-signature", "").split() if s.startswith("v1,")]
    return any(hmac.compare_digest(e, g) for e in expected for g in given)


def apply(event, replay, payload):
    """Applies an event in the transaction that records its id, so both happen or neither.

    A replay applies it once more, and overwrites the earlier result.
    """
    if "total" not in payload:  # another kind of event, such as a test event
        return
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        fresh = db.execute(
            "INSERT INTO webhooks_applied (id, replay) VALUES (%s, %s) ON CONFLICT DO NOTHING", [event, replay])
        if fresh.rowcount == 1:
            db.execute("""INSERT INTO ledger (event_id, total) VALUES (%s, %s)
                ON CONFLICT (event_id) DO UPDATE SET total = excluded.total""", [event, payload["total"]])


class Receiver(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if verified(self.headers, body):
            apply(self.headers["webhook-id"], self.headers.get("cdc-relay-replay", ""), json.loads(body))
            self.answer(204)
        else:
            self.answer(401)

    def answer(self, status):
        self.send_response(status)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Receiver).serve_forever()
