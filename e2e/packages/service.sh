#!/usr/bin/env bash
# A cluster's life with the Debian package under systemd, with the manual's lines. Each machine is a Debian 12 that systemd-nspawn
# boots. See e2e/README.md.
# shellcheck disable=SC2034
debian=systemd-container in_root="ca-certificates adduser systemd systemd-sysv dbus sudo"
# shellcheck source=../lib/life/own_system.sh
. "$(dirname "$(realpath "$0")")/../lib/life/own_system.sh"
all_steps="alerts passphrase reboot validators upgrade restore exit purge" notify_page=monitor.md protected=(1 3)
# shellcheck source=../lib/life/package.sh
. "$e2e/lib/life/package.sh"
# shellcheck source=../lib/life/systemd.sh
. "$e2e/lib/life/systemd.sh"

# Commands have no credential. A person would type the passphrase.
as_node=$(manual install.md "sudo -iu")
command_line() {
  local variable=
  [ ! -e "$dir/$1/root/srv/PASSPHRASE" ] || variable=PHALANX_VALIDATOR_KEYS_PASSWORD_FILE=/srv/PASSPHRASE
  inside "$1" "$as_node env $variable phalanx $(printf '%q ' "${@:2}")"
}
line_before_node() { inside "$1" "$as_node $2"; }
log_of() { ask_inside "$1" "$(manual create-cluster.md journalctl | sed 's/ -fu / --no-pager -u /')"; }

start_service() { type_inside "$1" "$(manual create-cluster.md "systemctl enable")"; }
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
  type_inside "$1" "$(manual backup.md "sudo install" | sed 's/FILE/backup.age/')"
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
