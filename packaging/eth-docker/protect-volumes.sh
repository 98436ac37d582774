#!/usr/bin/env bash
# Recreates the volumes of Phalanx nodes without Compose's labels, by which `ethd terminate` finds what it deletes. Docker cannot remove a
# label, so the files go to NAME.moved and back. It covers all stacks of this machine, and can be repeated after a failure.
set -euo pipefail

fail() { echo "error: $*" >&2 && exit 1; }
exists() { docker volume inspect "$1" >/dev/null 2>&1; }

move() { # FROM TO
  docker run --rm --user 0 --network none --volume "$1:/from" --volume "$2:/to" --entrypoint cp phalanx:local --archive /from/. /to
  docker volume rm "$1" >/dev/null
}

all=$(docker volume ls --quiet)
labelled=$(docker volume ls --quiet --filter label=com.docker.compose.project)
mapfile -t volumes < <(sed -nE 's/^(.+_phalanx_(data|passphrase))(\.moved)?$/\1/p' <<<"$all" | sort -u)
[ ${#volumes[@]} -gt 0 ] || fail "Docker has no volume whose name ends with _phalanx_data. Run this as the user who runs Docker."

for volume in "${volumes[@]}"; do
  if grep -qxF "$volume" <<<"$labelled"; then
    containers=$(docker ps --all --quiet --filter "volume=$volume")
    [ -z "$containers" ] || fail "a container uses $volume. Run './ethd cmd rm --stop --force phalanx' in its stack, and try again."

    # Files of an earlier attempt must not mix with newer ones.
    if exists "$volume.moved"; then docker volume rm "$volume.moved" >/dev/null; fi
    move "$volume" "$volume.moved"
  fi

  if exists "$volume.moved"; then
    ! exists "$volume" || fail "an earlier attempt was interrupted, so $volume may be incomplete. If the node has not run since," \
      "delete that volume and try again. If the node has run and works, delete $volume.moved."
    move "$volume.moved" "$volume"
  fi
  echo "$volume is protected"
done
