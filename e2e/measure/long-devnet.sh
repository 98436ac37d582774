#!/usr/bin/env bash
# A devnet of many slots that passes a fork in its middle, and what its first node uses over time. See e2e/README.md.
set -euo pipefail
e2e=$(realpath "$(dirname "$(realpath "${BASH_SOURCE[0]}")")/..")
phalanx=${PHALANX:-$e2e/../target/release/phalanx}
slots=${SLOTS:-5000}
dir=${DIR:-$(mktemp -d)}
mkdir -p "$dir"
echo "files and logs: $dir"
trap 'jobs -p | xargs -r kill 2>/dev/null' EXIT
trap 'exit 130' INT TERM

"$phalanx" devnet --dir "$dir/devnet" --signer own --validators "${VALIDATORS:-4}" --slots "$slots" --slot-ms "${SLOT_MS:-1000}" \
  --fork "gloas@$((slots / 16))" >"$dir/report" 2>&1 &
devnet=$!
until pgrep --parent "$devnet" --full "run .*/node0/" >"$dir/node.pid"; do
  kill -0 "$devnet" 2>/dev/null || { cat "$dir/report"; exit 1; }
  sleep 1
done
monitoring=$(tr '\0' '\n' <"/proc/$(cat "$dir/node.pid")/cmdline" | grep -A 1 -x -e --monitoring-address | tail -n 1)
directory=$(find "$dir/devnet" -type d -name node0)
python3 "$e2e/measure/curves.py" sample "$dir/node.pid" "http://$monitoring/metrics" "$directory" >"$dir/curves.csv" &

code=0
wait "$devnet" || code=1
tail -n 40 "$dir/report"
python3 "$e2e/measure/curves.py" show "$dir/curves.csv" || code=1
exit $code
