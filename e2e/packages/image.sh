#!/usr/bin/env bash
# Builds the whole Dockerfile from a private clone that has an operator's secrets in it, and runs a cluster in the image. The base images
# are made here, that of Rust from this machine's toolchain and crates. See e2e/README.md.
# shellcheck disable=SC2034
debian="docker.io iptables git" conda=docker-compose in_root="ca-certificates gcc libc6-dev"
# The build has no network.
[ $$ = 1 ] || cargo fetch --locked --manifest-path "$(dirname "$(realpath "$0")")/../../Cargo.toml" --target "$(rustc --print host-tuple)"
# shellcheck source=../lib/life/own_system.sh
. "$(dirname "$(realpath "$0")")/../lib/life/own_system.sh"
# shellcheck source=../lib/life/engine.sh
. "$e2e/lib/life/engine.sh"

add_machine 0
start_engine 0
mapfile -t bases < <(awk '/^FROM/ { print $2 }' "$project/Dockerfile")
tar -C "$root" -c . | docker_on 0 import - "${bases[1]}" >/dev/null
cargo_home=${CARGO_HOME:-$HOME/.cargo}
mkdir -p "$dir/rust/cargo/registry"
cp -r "$cargo_home"/registry/{cache,index} "$dir/rust/cargo/registry"
[ ! -e "$cargo_home/config.toml" ] || cp "$cargo_home/config.toml" "$dir/rust/cargo"
cp -r "$(rustc --print sysroot)"/{bin,lib} "$dir/rust"
printf 'FROM %s\nCOPY . /usr/local\nENV CARGO_HOME=/usr/local/cargo CARGO_NET_OFFLINE=true\n' "${bases[1]}" >"$dir/rust/Dockerfile"
docker_on 0 build --quiet --tag "${bases[0]}" "$dir/rust" >/dev/null 2>&1

(umask 077 && git clone --quiet "$project" "$dir/clone" && cd "$dir/clone" && mkdir .charon &&
  touch .env PASSPHRASE backup.age crates/backup.age .charon/charon-enr-private-key)
printf 'FROM %s\nCOPY . /build\n' "${bases[1]}" | docker_on 0 build --quiet --tag context --file - "$dir/clone" >/dev/null 2>&1
docker_on 0 run --rm context find /build >"$dir/context"
grep -qx /build/Cargo.lock "$dir/context"
if grep -E '^/build/(\.env|PASSPHRASE|\.charon|(crates/)?backup\.age)' "$dir/context"; then echo "a secret enters the build" >&2; exit 1; fi

commit=$(git -C "$dir/clone" rev-parse HEAD)
docker_on 0 build --build-arg "PHALANX_GIT_COMMIT=$commit" --tag phalanx "$dir/clone" >"$dir/0/log" 2>&1 || { tail "$dir/0/log" >&2; exit 1; }
in_image() { docker_on 0 compose --project-directory "$dir/clone" run --rm -T node "$@"; }
in_image version 2>&1 | grep -F "${commit:0:7}"
in_image config check
in_image devnet --signer own --slots 6 --slot-ms 4000 --dir /tmp/devnet | tail -n 3
done=yes
