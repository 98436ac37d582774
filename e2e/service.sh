#!/usr/bin/env bash
# A cluster's life with the Debian package under systemd, with the manual's lines. Each machine is a Debian 12 that systemd-nspawn
# boots. See README.md beside this file.
# shellcheck disable=SC2034
debian=systemd-container in_root="ca-certificates adduser systemd systemd-sysv dbus sudo"
# shellcheck source=life/own_system.sh
. "$(dirname "$0")/life/own_system.sh"
all_steps="alerts passphrase reboot validators upgrade restore exit purge" notify_page=watch.md protected=(1 3)
# shellcheck source=life/package.sh
. "$here/life/package.sh"

# The package of DEB, or else the files of packaging/debian around the program. The upgrade installs the same under a later version.
make_packages() {
  local tree=$dir/package from=$project/packaging/debian script
  if [ -n "${DEB:-}" ]; then
    dpkg-deb --raw-extract "$DEB" "$tree"
  else
    install -D "$dir/phalanx" "$tree/usr/bin/phalanx"
    install -D --mode 640 "$from/phalanx.toml" "$tree/etc/phalanx/phalanx.toml"
    install -D --mode 644 "$from/phalanx.service" "$tree/usr/lib/systemd/system/phalanx.service"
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

# Commands have no credential. A person would type the passphrase.
as_node=$(manual install.md "sudo -iu")
command_line() {
  local variable=
  [ ! -e "$dir/$1/root/srv/PASSPHRASE" ] || variable=PHALANX_VALIDATOR_KEYS_PASSWORD_FILE=/srv/PASSPHRASE
  inside "$1" "$as_node env $variable phalanx $(printf '%q ' "${@:2}")"
}
line_before_node() { inside "$1" "$as_node $2"; }
log_of() { ask_inside "$1" "$(manual start.md journalctl | sed 's/ -fu / --no-pager -u /')"; }

has_booted() {
  pgrep --parent "$2" --exact systemd >"$dir/$1/init" && ask_inside "$1" "systemctl is-system-running" 2>&1 | grep -q 'running\|degraded'
}
boot() { # MACHINE
  mkdir -p "/sys/fs/cgroup/machine$1"
  # Without CAP_IPC_LOCK, the filter of systemd-nspawn itself refuses mlock.
  (echo $BASHPID >"/sys/fs/cgroup/machine$1/cgroup.procs"
    on "$1" systemd-nspawn --boot --quiet --register=no --keep-unit --console=passive --link-journal=no --resolv-conf=off \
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
start_service() { type_inside "$1" "$(manual start.md "systemctl enable")"; }
restart() { type_inside "$1" "$(manual upgrade.md "systemctl restart")"; }
set_notify() {
  echo "$2" >>"$dir/$1/root/etc/phalanx/phalanx.toml"
  restart "$1"
}
# Machine 1 takes the plain credential, and machine 3 the encrypted one.
protect_keystores() {
  local words=("sudo install" "LoadCredential=")
  [ "$1" = 1 ] || words=("systemd-creds encrypt" "LoadCredentialEncrypted=")
  echo "the passphrase of keystores in a test" >"$dir/$1/root/srv/PASSPHRASE"
  type_inside "$1" "$(manual install.md "${words[0]}")"
  # This is what `systemctl edit` does.
  printf '[Service]\n%s\n' "$(manual install.md "${words[1]}")" |
    install -D --mode 644 /dev/stdin "$dir/$1/root/etc/systemd/system/phalanx.service.d/override.conf"
  type_inside "$1" "systemctl daemon-reload"
  type_in "$1" keys encrypt
  restart "$1"
}
back_up() { type_inside "$1" "$(manual deposit.md "sudo cat" | sed "s/FILE/$(make_backup "$1")/; s/deposit.json/backup.age/")" && mv "$dir/$1/root/srv/backup.age" "$dir/$1"; }
process_of() { ask_inside "$1" "systemctl show --value --property MainPID phalanx"; }
upgrade() {
  local before
  before=$(process_of "$1")
  cp "$dir/next.deb" "$dir/$1/root/srv"
  type_inside "$1" "$(manual upgrade.md "apt install") ./next.deb"
  [ "$(process_of "$1")" != "$before" ] || { echo "machine $1 runs the former program" >&2; exit 1; }
}
lose() {
  cut_power "$1"
  umount --lazy "$dir/$1/root"
  rm -rf "$dir/$1"/{root,upper,work}
}
bring_backup() {
  cp "$dir/$1/backup.age" "$dir/$1/root/srv"
  type_inside "$1" "$(manual machine-gone.md "sudo install" | sed 's/FILE/backup.age/')"
}

reboot_machine() {
  type_inside "$1" "systemctl --no-block poweroff"
  wait_for 60 "machine $1 off" grep -qx "populated 0" "/sys/fs/cgroup/machine$1/cgroup.events"
  cut_power "$1"
  boot "$1"
}
step_reboot() {
  for i in "${protected[@]}"; do in_its_turn "$i" reboot_machine "$i"; done
  all_are_able
}

step_purge() {
  type_inside 3 "$(manual exit.md "apt purge") --yes"
  [ -e "$dir/3/.charon/slashing-ledger.sqlite" ] || { echo "the node's data is gone with the package" >&2; exit 1; }
  if is_ready 3; then echo "the node runs without its package" >&2; exit 1; fi
}

make_packages
for i in "${cluster[@]}"; do add_machine "$i"; done
live
