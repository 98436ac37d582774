"""Finds leanXMSS leaves that have signed twice."""

LEAF_INDEX_BYTES = 4


class UsedLeaves:
    """A leaf may have only one signature. Even the same message with another randomizer reveals more of its secrets."""

    def __init__(self) -> None:
        # By validator and leaf: each signature, and what it has signed.
        self.uses: dict[tuple[int, int], dict[bytes, str]] = {}

    def __len__(self) -> int:
        return len(self.uses)

    def add(self, validator: int, signature: bytes, what: str) -> None:
        leaf = int.from_bytes(signature[:LEAF_INDEX_BYTES], "big")
        self.uses.setdefault((validator, leaf), {}).setdefault(bytes(signature), what)

    @property
    def reuses(self) -> list[str]:
        return [
            f"validator {validator} has reused leaf {leaf}: {', '.join(signed.values())}"
            for (validator, leaf), signed in self.uses.items()
            if len(signed) > 1
        ]
