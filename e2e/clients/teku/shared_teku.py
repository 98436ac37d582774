"""As lib/witness.py, but it makes up for two things that come from four nodes sharing one Teku.

That Teku has no peers, and a node rightly counts itself as unable to work with such a beacon node. So this program claims some.

Every node publishes the cluster's block. If Teku imports several copies at once, the last can make it forget the block's payload. So this
program passes the copies on one by one.
"""

import http.client
import json
import sys
import threading
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2] / "lib"))

import witness

PEERS = 50
PUBLISH_BLOCK = "/eth/v2/beacon/blocks"
one_block_at_a_time = threading.Lock()


class SharedTeku(witness.Witness):
    def forward(self, body: bytes) -> http.client.HTTPResponse | None:
        # Teku compresses even short answers, and then neither this program nor the judge could read them.
        del self.headers["Accept-Encoding"]
        if self.path.partition("?")[0] != PUBLISH_BLOCK:
            return super().forward(body)
        with one_block_at_a_time:
            return super().forward(body)

    def content_of(self, answer: http.client.HTTPResponse) -> bytes:
        content = answer.read()
        if self.path != "/eth/v1/node/peer_count" or answer.status != 200:
            return content
        counts = json.loads(content)
        counts["data"]["connected"] = str(PEERS)
        return json.dumps(counts).encode()


witness.main(SharedTeku)
