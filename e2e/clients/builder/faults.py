"""As lib/witness.py, with the faults that real chains have shown under Gloas: faults.py FILE LISTEN=SERVER:PORT...

The file `fault` beside FILE names the current one, if it exists:

    refuse-payload SECONDS   a payload is refused without a reason for that long, as if its block had not been imported yet
    delay-payload SECONDS    a payload reaches the beacon node that much later
    delay-block SECONDS      likewise a block
    drop-payload             a payload never reaches the beacon node

A node does not count on a beacon node without peers, so this program also claims some.
"""

import http.client
import json
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2] / "lib"))

import witness

FAULT = Path(sys.argv[1]).with_name("fault")
PUBLISH_BLOCK = "/eth/v2/beacon/blocks"
PUBLISH_PAYLOAD = "/eth/v1/beacon/execution_payload_envelopes"
PEERS = 50
# A request that comes this many seconds after the first is for another payload.
PAYLOAD_SPACING = 5
first_request = 0.0


class Faulty(witness.Witness):
    def do_POST(self) -> None:
        route = self.path.partition("?")[0]
        match FAULT.read_text().split() if FAULT.exists() else []:
            case ["refuse-payload", seconds] if route == PUBLISH_PAYLOAD:
                return self.refuse_for(float(seconds))
            case ["drop-payload"] if route == PUBLISH_PAYLOAD:
                return self.reply(self.body(), 200, b"")
            case ["delay-payload", seconds] if route == PUBLISH_PAYLOAD:
                time.sleep(float(seconds))
            case ["delay-block", seconds] if route == PUBLISH_BLOCK:
                time.sleep(float(seconds))
        self.handle_any()

    def content_of(self, answer: http.client.HTTPResponse) -> bytes:
        content = answer.read()
        if self.path != "/eth/v1/node/peer_count" or answer.status != 200:
            return content
        return json.dumps({"data": json.loads(content)["data"] | {"connected": str(PEERS)}}).encode()

    def refuse_for(self, seconds: float) -> None:
        global first_request
        now, body = time.time(), self.body()
        if now - first_request > PAYLOAD_SPACING:
            first_request = now
        if now - first_request < seconds:
            self.reply(body, 400, b'{"code": 400, "message": "Bad Request"}')
        elif answer := self.forward(body):
            self.reply(body, answer.status, answer.read())
        else:
            self.close_connection = True

    def reply(self, body: bytes, status: int, content: bytes) -> None:
        self.note(time.time(), body, status, content)
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


witness.main(Faulty)
