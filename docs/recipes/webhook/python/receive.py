"""Receives transitions from Footfall, checks their signatures, and keeps a list.

WEBHOOK_SECRET=whsec_… python3 receive.py 9000
"""

import base64
import hashlib
import hmac
import json
import os
import sys
import threading
import time
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

KEY = base64.b64decode(os.environ["WEBHOOK_SECRET"].removeprefix("whsec_"))

# The sequence of each member's entry, by audience, record ID and customer ID. Use your database.
members: dict[tuple[str, str, str], int] = {}
lock = threading.Lock()


def is_signed(headers, body: bytes) -> bool:
    """Compares the signatures with the signature of the ID, the time and the body."""
    message_id, sent = headers.get("webhook-id", ""), headers.get("webhook-timestamp", "")
    if not sent.isdigit() or abs(time.time() - int(sent)) > 300:
        return False  # an old call, repeated by somebody else
    digest = hmac.digest(KEY, f"{message_id}.{sent}.".encode() + body, hashlib.sha256)
    want = "v1," + base64.b64encode(digest).decode()
    return any(hmac.compare_digest(want, s) for s in headers.get("webhook-signature", "").split())


def update_list(t: dict) -> None:
    """Applies a transition to the list of members."""
    key = (t["audience"], t["record_id"], t["customer_id"])
    if t["change"] == "entered":
        members[key] = int(t["sequence"])
    elif t["change"] == "left":
        members.pop(key, None)
    elif t["change"] == "resynced":  # after a recovery: the shard has repeated all its members
        shards, first = t["resync"]["shards"], int(t["resync"]["first_sequence"])
        for key, sequence in list(members.items()):
            if sequence < first and zlib.crc32(key[1].encode()) % shards == t["shard"]:
                del members[key]
        print(len(members), "members", flush=True)


class Receiver(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"  # keeps connections open

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        valid = is_signed(self.headers, body)
        if valid:
            transition = json.loads(body)["data"]
            # The same ID may come again: store it with your work, and skip known IDs.
            with lock:
                update_list(transition)
            if transition["cause"] != "resync":  # send your message here
                print(*(transition[f] for f in ("id", "customer_id", "change", "audience")), flush=True)
        self.send_response(204 if valid else 401)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Receiver).serve_forever()
