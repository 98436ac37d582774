# shellcheck shell=bash disable=SC2154
# A Docker engine for each machine, and the project's image. No registry is needed.
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$project/Cargo.toml" | sed -n 1p)
# The builder of Debian's engine. The client finds its engine through the machine's directory.
export DOCKER_BUILDKIT=0 DOCKER_HOST=unix://docker.sock DOCKER_CONFIG=$dir/client COMPOSE_PROGRESS=quiet
mkdir -p "$DOCKER_CONFIG/cli-plugins"
ln -sf "$(command -v docker-compose)" "$DOCKER_CONFIG/cli-plugins/docker-compose"
mount -t tmpfs none /etc/docker

docker_on() { (on "$1" docker "${@:2}"); } # MACHINE ARGUMENT…

# Each engine has its own /run, and a control group by which `cut_power` finds all its processes.
start_engine() { # MACHINE
  local place=$dir/$1
  mkdir -p "/sys/fs/cgroup/machine$1/engine"
  (echo $BASHPID >"/sys/fs/cgroup/machine$1/engine/cgroup.procs"
    on "$1" unshare --mount sh -c 'mount -t tmpfs none /run; exec "$@"' sh dockerd --host "unix://$place/docker.sock" \
      --data-root "$place/engine" --cgroup-parent "/machine$1" --oom-score-adjust 0) >>"$place/engine.log" 2>&1 </dev/null &
  disown
  wait_for 90 "the engine of machine $1" quietly docker_on "$1" info
}

# The Dockerfile's last stage on the local root, with the given program, from a private clone.
make_image() { # MACHINE
  local context=$dir/context
  (umask 077 && mkdir -p "$context" && cp -r --no-preserve=mode "$project/packaging" "$context")
  cp "$dir/phalanx" "$context"
  { printf 'FROM scratch AS build\nCOPY phalanx /phalanx\n' && awk '/^FROM/ { stage++ } stage > 1' "$project/Dockerfile"; } >"$context/Dockerfile"
  tar -C "$root" -c . | docker_on "$1" import - "$(awk '/^FROM/ { base = $2 } END { print base }' "$context/Dockerfile")" >/dev/null
  docker_on "$1" build --quiet --tag "phalanx:$version" "$context" >/dev/null 2>>"$dir/$1/engine.log"
  docker_on "$1" save --output "$dir/image.tar" "phalanx:$version"
}

# An engine that has the image under the name of a release.
engine_with_image() { # MACHINE
  start_engine "$1"
  if [ -e "$dir/image.tar" ]; then docker_on "$1" load --quiet --input "$dir/image.tar" >/dev/null; else make_image "$1"; fi
}
