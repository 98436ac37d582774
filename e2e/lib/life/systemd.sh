# shellcheck shell=bash disable=SC2034,SC2154
# Machines with Debian 12 that systemd-nspawn boots, and the package on them. It needs own_system.sh and steps.sh.

# The package of DEB, or else the files of packaging/debian around the program. The upgrade installs the same under a later version.
make_packages() {
  local tree=$dir/package from=$project/packaging/debian script
  if [ -n "${DEB:-}" ]; then
    dpkg-deb --raw-extract "$DEB" "$tree"
  else
    install -D "$dir/phalanx" "$tree/usr/bin/phalanx"
    install -D --mode 640 "$from/phalanx.toml" "$tree/etc/phalanx/phalanx.toml"
    install -D --mode 644 "$from/phalanx.service" "$tree/usr/lib/systemd/system/phalanx.service"
    install -D --mode 644 "$from/phalanx@.service" "$tree/usr/lib/systemd/system/phalanx@.service"
    install -D --mode 644 "$from/fleet.toml" "$tree/usr/share/phalanx/fleet.toml"
    for script in postinst prerm postrm; do install -D "$from/$script" "$tree/DEBIAN/$script"; done
    echo /etc/phalanx/phalanx.toml >"$tree/DEBIAN/conffiles"
    sed 's/@VERSION@/0/; s/@ARCHITECTURE@/all/; s/@SIZE@/1/' "$from/control" >"$tree/DEBIAN/control"
  fi
  dpkg-deb --root-owner-group -Znone --build "$tree" "$dir/present.deb" >/dev/null
  sed -i 's/^Version: .*/&+next/' "$tree/DEBIAN/control"
  dpkg-deb --root-owner-group -Znone --build "$tree" "$dir/next.deb" >/dev/null
}

# Prints what runs a line as root in the machine, in the directory /srv.
inside() { # MACHINE LINE
  printf 'nsenter --target "$(cat %q)" --all env -i PATH=/usr/sbin:/usr/bin sh -c %q' "$dir/$1/init" "cd /srv && $2"
}
type_inside() { type_line "$1" "$(inside "$@")"; } # MACHINE LINE
ask_inside() { bash -c "$(inside "$@")" </dev/null; } # MACHINE LINE

has_booted() {
  pgrep --parent "$2" --exact systemd >"$dir/$1/init" && ask_inside "$1" "systemctl is-system-running" 2>&1 | grep 'running\|degraded' >/dev/null
}
boot() { # MACHINE
  mkdir -p "/sys/fs/cgroup/machine$1"
  # Without CAP_IPC_LOCK, the filter of systemd-nspawn itself refuses mlock. It also refuses the calls with which a node confines itself.
  (echo $BASHPID >"/sys/fs/cgroup/machine$1/cgroup.procs"
    on "$1" systemd-nspawn --boot --quiet --register=no --keep-unit --console=passive --link-journal=no --resolv-conf=off \
      --system-call-filter="seccomp landlock_create_ruleset landlock_add_rule landlock_restrict_self" \
      --capability=CAP_IPC_LOCK --machine "machine$1" --directory root) >>"$dir/$1/machine.log" 2>&1 </dev/null &
  disown
  wait_for 90 "machine $1 booted" has_booted "$1" $!
}

install_on() {
  local place=$dir/$1 line
  mkdir "$place"/{root,upper,work}
  mount -t overlay overlay -o "lowerdir=$root,upperdir=$place/upper,workdir=$place/work" "$place/root"
  echo localhost >"$place/root/etc/hostname"
  echo "127.0.0.1 localhost" >"$place/root/etc/hosts"
  ln -sfn root/var/lib/phalanx/.charon "$place/.charon"
  boot "$1"
  line=$(manual install.md "apt install")
  cp "$dir/present.deb" "$place/root/srv/${line##*/}"
  type_inside "$1" "$line"
}
