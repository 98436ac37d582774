"""Prints a beacon node's specification as the configuration file of its network: chain_config.py URL > config.yaml"""

import json
import sys
import urllib.request


def main() -> None:
    with urllib.request.urlopen(f"{sys.argv[1]}/eth/v1/config/spec", timeout=10) as answer:
        spec = json.load(answer)["data"]
    for name, value in spec.items():
        # Lists are written in YAML as in JSON, but their numbers stand without quotes.
        text = value if isinstance(value, str) else json.dumps(value).replace('"', "")
        print(f"{name}: {text}")


main()
