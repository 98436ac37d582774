# shellcheck shell=bash disable=SC2034
# Starts the script again with a network, mounts, processes and control groups of its own, so that an engine changes nothing of this
# machine and outlives nothing. Before that it installs the `debian` and `conda` packages that the script names, and makes a root of
# Debian 12 with the packages of `in_root`. It ends with machines.sh.
set -euo pipefail
project=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# Not in the project's directory, which other users may be unable to enter.
tools=${TOOLS:-/var/tmp/phalanx-e2e}
root=$tools/root-$(tr ' ' - <<<"${in_root:?}")
PATH=$tools/conda/bin:$PATH

if [ $$ != 1 ] || [ -z "${OWN_SYSTEM:-}" ]; then
  [ "$(id -u)" = 0 ] || { echo "only root can start engines" >&2; exit 2; }
  read -ra wanted <<<"mmdebstrap iproute2 jq curl python3 ${debian:-}"
  if [ "$(dpkg-query --show --showformat '${db:Status-Status}\n' "${wanted[@]}" 2>&1 | sort -u)" != installed ]; then
    # A package would start its engine on this machine itself.
    unshare --mount sh -ec 'mount -t tmpfs none /run; apt-get update -qq
      DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "$@"' sh "${wanted[@]}"
  fi
  for package in ${conda:-}; do
    compgen -G "$tools/conda/conda-meta/${package/=/-}-*.json" >/dev/null && continue
    command -v micromamba >/dev/null || { echo "Install micromamba, which gets $package from conda-forge." >&2; exit 2; }
    [ -d "$tools/conda" ] && verb=install || verb=create
    micromamba "$verb" --quiet --yes --prefix "$tools/conda" --channel conda-forge "$package"
  done
  if [ ! -d "$root" ]; then
    mkdir -p "$tools" && rm -rf "$root.draft"
    mmdebstrap --quiet --variant=minbase --include="${in_root// /,}" --aptopt='Acquire::Check-Valid-Until "false"' bookworm "$root.draft"
    # Without sources, apt needs no network in it.
    truncate --size 0 "$root.draft/etc/apt/sources.list" "$root.draft/etc/resolv.conf"
    mv "$root.draft" "$root"
  fi
  tree=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || { echo "this kernel has mounted no cgroup2" >&2; exit 2; }
  group=$tree$(sed -n 's/^0:://p' /proc/self/cgroup)/phalanx-$$
  mkdir -p "$group/script"
  trap 'until ! grep -qx "populated 1" "$group/cgroup.events"; do sleep 0.2; done; find "$group" -depth -type d -delete' EXIT
  for variable in $(compgen -e | grep '^\(PHALANX\|CHARON\|COMPOSE\|DOCKER\)_'); do unset "$variable"; done
  (echo $BASHPID >"$group/cgroup.procs" && OWN_SYSTEM=yes exec unshare --net --mount --cgroup --pid --fork --kill-child --mount-proc bash "$0")
  exit
fi

mount -t cgroup2 none /sys/fs/cgroup
echo 1 >/sys/fs/cgroup/script/cgroup.procs
mount -t tmpfs none /run
# Engines raise some limits of the kernel where they can.
mount --bind -o ro /proc/sys/kernel /proc/sys/kernel
unset PACKAGE GETH CHAIN
# shellcheck source=e2e/lib/machines.sh
. "$project/e2e/lib/machines.sh"
chmod 755 "$dir"
# The kernel ends all processes with this one, and with them their mounts.
trap '[ "${done:-}" = yes ] && [ -z "${DIR:-}" ] && rm -rf "$dir" 2>/dev/null || echo "logs are in $dir" >&2' EXIT
# `ip netns exec` would hide the control groups.
on() { local machine=$1; shift; cd "$dir/$machine"; exec nsenter "--net=/run/netns/$name-$machine" "$@"; }
# An engine copies the program several times, and a debug build has hundreds of megabytes of symbols.
strip -o "$dir/phalanx" "$phalanx"
pause=1
quietly() { "$@" >/dev/null 2>&1; }

# The first line or span of code in a page of the manual that has these words.
manual() { # PAGE WORDS
  awk '/^ *```/ { is_code = !is_code; next }
    is_code { sub(/^ +/, ""); sub(/ +# .*/, ""); if (sub(/ *\\$/, " ")) { begun = begun $0; next } print begun $0; begun = ""; next }
    { count = split($0, parts, "`"); for (at = 2; at < count; at += 2) print parts[at] }' "$project/docs/operate/$1" |
    grep -F -e "$2" | sed -n 1p | grep . || { echo "$1 has no code with: $2" >&2; kill 1; }
}

# Ends all processes of a machine at once.
cut_power() { # MACHINE
  local group=/sys/fs/cgroup/machine$1
  until grep -qx "populated 0" "$group/cgroup.events"; do
    grep --recursive --no-filename --include cgroup.procs . "$group" | xargs -r kill -KILL 2>/dev/null || true
    sleep 0.1
  done
  find "$group" -depth -type d -delete
}
