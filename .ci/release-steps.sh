# shellcheck shell=bash disable=SC2034,SC2154
# The steps of .ci/release-check. Each has a function, and an entry in `inputs` with the paths that its result depends on.

steps=(worlds determinism paired lives sweeps model proof known-bugs devnets habits lapses specification lodestar izar routers crash-sweep
  packages reproducible arm64 service fleet docker kubernetes stacks image installs upgrade manual mutants)
groups[simulation]='worlds determinism paired lives'
groups[engines]='service fleet docker kubernetes stacks image'

cargo='Cargo.toml Cargo.lock .cargo'
without_tests=':(exclude,glob)crates/**/tests/** :(exclude,glob)crates/**/tests.rs'
core="$cargo $(echo crates/basics/{eth,bls,qbft,retry} crates/core/{cluster,slashing,dkg,reconfiguration,duty,wire}) testing/sim :(exclude)testing/sim/tests $without_tests"
program_and_tests="$cargo crates"
program="$program_and_tests $without_tests"
# The packages contain the changelog, and some scripts type the manual's commands.
package="$program xtask packaging Dockerfile compose.yaml docs/operate :(exclude)docs/operate/dashboard.png CHANGELOG.md"
declare -A inputs=(
  [worlds]=$core
  [determinism]=$core
  [paired]=$core
  [lives]=$core
  [sweeps]="$program_and_tests testing/sim"
  [model]="$core testing/model"
  [proof]="$core proof .ci/proof .ci/requirements.txt"
  [known-bugs]="$program_and_tests testing xtask"
  [devnets]="$program testing/tools e2e/clients e2e/lib"
  [habits]=$program
  [lapses]=$program
  [specification]="$program testing/tools e2e/clients .ci/specification .ci/requirements.txt"
  [lodestar]="$program testing/tools e2e/clients e2e/lib .ci/specification .ci/requirements.txt"
  [izar]="$program e2e/network e2e/lib"
  [routers]="$program e2e/network"
  [crash-sweep]="$program_and_tests testing/tools"
  [packages]="$package e2e/packages .github/workflows"
  [reproducible]=$package
  [arm64]=$package
  [service]="$package e2e/packages/service.sh e2e/lib"
  [fleet]="$package e2e/packages/fleet.sh e2e/lib"
  [docker]="$package e2e/packages/docker.sh e2e/lib"
  [kubernetes]="$package e2e/packages/kubernetes.sh e2e/lib"
  [stacks]="$package e2e/packages/stacks.sh e2e/lib"
  [image]="$package e2e/packages/image.sh e2e/lib .dockerignore"
  [installs]="$package e2e/network e2e/lib"
  [upgrade]="$program e2e/network e2e/lib"
  [manual]='docs book.toml .ci/manual'
  [mutants]="$program_and_tests xtask .ci/mutants"
)

# The previous release, 0.9.0.
released_commit=444451d2a

# Every run of `cargo xtask dist` empties its directory, so the steps test a copy of the packages.
packed=target/checked-packages
packed_program=$packed/unpacked/usr/bin/phalanx

# A step calls this with the program that it tests, for the table.
note_program() { sha256sum "$1" | cut -c1-12 >"$program_note"; }

# Without --slot-ms, a devnet measures the machine and chooses its slots. One with delays or faulty beacon nodes gets at least 12 s.
devnet() { .ci/in-wall-time target/debug/phalanx devnet "$@"; }
# Built together with a test, the programs share their crates with those of `cargo test --workspace`.
build() {
  cargo build --workspace --locked --bins --test known_bugs
  note_program target/debug/phalanx
}
# Four nodes whose beacon nodes have the habits of these clients.
through_the_fork() {
  devnet --beacon-fault all=habits --clients "0=$1" --clients "1=$2" --clients "2=$3" --clients "3=$4" \
    --builder --signer own --validators 16 --fork gloas@2 --slots 26 --slot-ms 12000
}

# Packages and clones are made of the commit, so a step would pass without having tested an uncommitted change.
require_commit() {
  local paths
  read -ra paths <<<"$package"
  if [ -n "$(git status --porcelain -- "${paths[@]}")" ]; then
    echo "this step tests the packages of a commit: commit your changes first" >&2
    return 1
  fi
}

# Makes the program and its packages, unless those in $packed come from the same sources.
packages() {
  local paths
  read -ra paths <<<"$package"
  require_commit
  if [ ! -f "$packed/commit" ] || ! git diff --quiet "$(cat "$packed/commit")" HEAD -- "${paths[@]}"; then
    make_packages
  fi
  note_program "$packed_program"
}
make_packages() {
  local commit
  commit=$(git rev-parse HEAD)
  cargo xtask dist
  rm -rf "$packed"
  cp -r target/packages "$packed"
  (cd "$packed" && sha256sum --check SHA256SUMS)
  dpkg-deb --extract "$packed"/phalanx_*.deb "$packed/unpacked"
  echo "$commit" >"$packed/commit"
}

# Runs a script of e2e/packages with the packaged program.
under_engine() { # SCRIPT
  packages
  PHALANX=$packed_program DEB=$(realpath "$packed"/phalanx_*.deb) bash "e2e/packages/$1"
}

# 200,000 slots of whole clusters.
step_worlds() { cargo run --release --locked --package sim -- --seeds 6250 --slots 32; }

# The same worlds give the same events: in two processes, on one thread and on two, and twice in one process.
step_determinism() {
  local one two
  cargo build --release --locked --package sim
  one=$(target/release/sim --seeds 40 --threads 1 | grep -o 'logs [0-9a-f]*')
  two=$(target/release/sim --seeds 40 --threads 2 | grep -o 'logs [0-9a-f]*')
  if [ "$one" != "$two" ]; then
    echo "the same seeds gave other events: $one, then $two"
    return 1
  fi
  target/release/sim --seeds 1000 --slots 18 --twice | grep 'worlds from seed\|allowed\|does not hold'
}

# What completes under the old rules completes under the fast protocol.
step_paired() { cargo run --release --locked --package sim -- --paired --seeds 2000; }

# Key ceremonies with real signatures; changes, backups and restores; outages and second signers.
step_lives() {
  cargo run --release --locked --package sim -- --ceremonies --seeds 1000
  cargo run --release --locked --package sim -- --lives --seeds 10000
  cargo run --release --locked --package sim -- --signers --seeds 2000
}

step_sweeps() {
  bash .ci/inputs
  PHALANX_LONG_SWEEPS=1 cargo test --locked --package features --package duty-tests --package sim --tests -- \
    --ignored --skip by_hand_ --skip proof:: --skip vectors
}

step_model() { cargo run --release --locked --package model -- --extended; }

step_proof() {
  bash .ci/proof
  cargo build --release --locked --package sim
  # A world has six and a half validators on average, and each has a trace.
  bash .ci/proof target/release/traces 1550 300
}

step_known-bugs() { cargo xtask known-bugs; }

step_devnets() {
  build
  devnet --ceremony --signer own --slots 10
  devnet --signer web3signer --slots 8 --pace-factor 2
  devnet --fork gloas@1,heze@2 --slots-per-epoch 4 --slots 10 --signer own --pace-factor 2
  devnet --signer mixed --validators 16 --round-trip-ms 80 --uplink-mbit 25 --blobs 6 --slots 6
  # Each node leads in one of four slots, and a peer has to publish the block of node 0. Before Gloas, that needs the full block.
  devnet --signer own --fork fulu@0 --beacon-fault 0=keeps-blocks --blobs 6 --slots 4
  # The commands of the runs with real clients.
  PROFILE=dev OURS=4 .ci/in-wall-time bash e2e/clients/check.sh
}

step_habits() {
  build
  # All six consensus clients. In each run two nodes share a habit, so that the threshold cannot hide it.
  through_the_fork lighthouse grandine nimbus prysm
  through_the_fork teku lodestar nimbus nimbus
}

# One of four nodes is dead, and the first request of every route goes wrong at another. So a new route needs no entry here.
step_lapses() {
  local lapse cluster=(--signer own --validators 8 --builder --slots-per-epoch 4 --slots 9 --slot-ms 12000 --kill 3@1)
  build
  for lapse in lost late refused cut empty; do
    devnet "${cluster[@]}" --beacon-fault "0=first-$lapse@3" --fork fulu@0
    devnet "${cluster[@]}" --beacon-fault "0=first-$lapse@5" --fork gloas@1
  done

  # A solo validator that waits for such a beacon node makes every attestation. Other duties may be lost.
  for lapse in slow:2500 refuses-once; do
    { target/debug/phalanx devnet --json --signer own --validators 8 --slots 3 --slot-ms 12000 --beacon-fault "all=$lapse@1" || true; } |
      python3 -c 'import json, sys; sys.exit(json.load(sys.stdin)["duties"]["attestations"]["missed"])'
  done
}

step_specification() {
  local plan
  build
  for plan in across-the-forks one-epoch-apart same-epoch payload-lacking izar; do
    PHALANX=target/debug/phalanx .ci/in-wall-time bash e2e/clients/specification.sh $plan
  done
}

# A released beacon node judges the built-in signer, and then Lodestar's own validator clients, from Fulu through Gloas into Heze.
step_lodestar() {
  local lodestar script
  build
  lodestar=$(e2e/clients/lodestar/install.sh)
  for script in own-keys.sh lodestar.sh; do
    LODESTAR=$lodestar BUILT=$PWD/target/debug FORK=gloas@2,heze@4 EPOCHS=7 SLOT=12 .ci/in-wall-time bash e2e/clients/$script
  done
}

step_izar() {
  build
  devnet --fork izar@6 --signer mixed
  PHALANX=target/debug/phalanx .ci/in-wall-time bash e2e/network/joint-keys.sh
}

step_routers() {
  build
  bash e2e/network/routers.sh
}

step_crash-sweep() {
  build
  PHALANX_KILL_EVERY=1 cargo test --workspace --locked --tests interruptions:: -- --include-ignored
  # A few points of it; `cargo xtask crash-sweep` does them all.
  .ci/in-wall-time target/debug/crash_sweep --program target/debug/phalanx --every 150 | tee target/crash-sweep.txt
  if grep -i skipped target/crash-sweep.txt; then return 1; fi
}

step_packages() {
  # The alert rules and the DAppNode package.
  bash e2e/packages/packages.sh
  packages
  .ci/in-wall-time "$packed_program" devnet --ceremony --signer mixed --slots 6
  PHALANX=$packed_program .ci/in-wall-time bash e2e/packages/dappnode.sh
}

step_reproducible() {
  packages
  elsewhere=$(mktemp -d)
  trap 'rm -rf "$elsewhere"' EXIT
  git clone --quiet . "$elsewhere"
  git -C "$elsewhere" checkout --quiet "$(cat "$packed/commit")"
  (cd "$elsewhere" && env -u CARGO_TARGET_DIR cargo xtask dist)
  diff "$packed/SHA256SUMS" "$elsewhere/target/packages/SHA256SUMS"
}

step_arm64() {
  packages
  rustup target add aarch64-unknown-linux-gnu
  apt-get install -qy --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
  cargo xtask dist --target aarch64-unknown-linux-gnu
  dpkg-deb --extract target/packages/phalanx_*_arm64.deb target/packages/unpacked
  # With node 3 killed, every duty needs the emulated node.
  .ci/in-wall-time "$packed_program" devnet --signer own --validators 4 --slots 8 --pace-factor 8 \
    --kill 3@2 --foreign "0=qemu-aarch64 -L /usr/aarch64-linux-gnu $PWD/target/packages/unpacked/usr/bin/phalanx {run}"
}

step_service() { under_engine service.sh; }

step_fleet() { under_engine fleet.sh; }

step_docker() { under_engine docker.sh; }

step_kubernetes() { under_engine kubernetes.sh; }

step_stacks() { under_engine stacks.sh; }

step_image() { under_engine image.sh; }

step_installs() {
  packages
  PACKAGE=$(realpath "$packed"/phalanx_*.deb) bash e2e/network/ten-minutes.sh
  cargo install --force --locked --git "file://$PWD" --rev "$(git rev-parse HEAD)" --root target/installed phalanx
  .ci/in-wall-time target/installed/bin/phalanx devnet --signer own --slots 6
}

# The previous release does not know Heze. Its nodes upgrade in turn under Gloas, and then cross the fork.
step_upgrade() {
  packages
  cargo install --locked --git "file://$PWD" --rev "$(git rev-parse $released_commit)" --root target/released phalanx
  OLD=target/released/bin/phalanx PHALANX=$packed_program FORK=gloas@0,heze@30 STEPS='upgrade fork' bash e2e/network/life.sh
}

step_manual() { bash .ci/manual; }

step_mutants() { bash .ci/mutants; }
