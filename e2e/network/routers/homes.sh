# shellcheck shell=bash disable=SC2034
# Sourced by routers.sh: homes behind routers, the internet between them, a chain, the steps of the manual, and the verdict. All of it
# lies in network namespaces of this run, and none has a link to the outside.
cannot() { echo "could not try: $*"; exit 2; }
[ -x "${P:-}" ] || cannot "P has to name the phalanx program"
[ "$(id -u)" = 0 ] || cannot "only root can make network namespaces"
for tool in ip nft conntrack curl jq python3; do command -v $tool > /dev/null || cannot "$tool is missing"; done
P=$(realpath "$P"); H=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd); T=$(mktemp -d); N=${PREFIX:-r}$$
PYTHON=$(python3 -c 'import sys; print(sys.executable)')
OWNER=0x1111111111111111111111111111111111111111; BN=http://127.0.0.1:5052; RELAY=http://198.18.9.2:3640
SLOT_MS=${SLOT_MS:-1500}; SPACES=(); MACHINES=(); NODE=(); PUBLIC=(); ROUTER=(); FLAGS=(); PROGRAM=(); BAD=
for v in $(compgen -e | grep -i '^PHALANX_\|^CHARON_\|_proxy$'); do unset "$v"; done

cleanup() {
  local space
  for space in "${SPACES[@]}"; do ip netns pids "$N-$space" | xargs -r kill -9; done
  wait
  for space in "${SPACES[@]}"; do ip netns del "$N-$space"; done
  [ -z "${KEEP:-}" ] || { mkdir -p "$KEEP"; cp "$T"/*.log "$KEEP"; }
  cd /; rm -rf "$T"
}
trap 'cleanup 2> /dev/null' EXIT; trap 'exit 2' INT TERM; cd "$T" || exit 2
note() { echo "$SECONDS s: $*"; }
wrong() { echo "WRONG: $*"; BAD=1; }
verdict() { [ -z "$BAD" ] && echo right; exit "${BAD:-0}"; }
fail() { wrong "$@"; verdict; }
# within SECONDS COMMAND…: waits until the command succeeds, and sets TOOK.
within() { local began=$SECONDS limit=$1; shift; until "$@" 2> /dev/null; do [ $((SECONDS - began)) -ge "$limit" ] && return 1; sleep 1; done; TOOK=$((SECONDS - began)); }
on() { local space=$1; shift; ip netns exec "$N-$space" "$@"; }
# start SPACE LOG COMMAND…: runs it in the background, with its id in LAST.
start() { local space=$1 log=$2; shift 2; ip netns exec "$N-$space" "$@" >> "$T/$log.log" 2>&1 < /dev/null & LAST=$!; disown; }
must() { "$@" || cannot "the network cannot be built: $*"; }

# The network. Line K has the public addresses 198.18.K.2 and 2001:db8:K::/48, and the home behind it has 192.168.K.0/24.

space() {
  must ip netns add "$N-$1"; SPACES+=("$1"); ip -n "$N-$1" link set lo up
  on "$1" sysctl -qw net.ipv6.conf.{all,default}.accept_dad=0 net.ipv4.conf.{all,default}.rp_filter=0
  [ "${2:-}" != router ] || on "$1" sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
}
# cable SPACE DEVICE SPACE DEVICE
cable() { must ip -n "$N-$1" link add name "$2" up type veth peer name "$4" netns "$N-$3"; ip -n "$N-$3" link set "$4" up; }
# address SPACE DEVICE ADDRESS [GATEWAY]
address() { must ip -n "$N-$1" address add "$3" dev "$2"; [ -z "${4:-}" ] || must ip -n "$N-$1" route add default via "$4"; }
# uplink K SPACE DEVICE: connects it to the internet, which delays what comes from there.
uplink() {
  cable net "line$1" "$2" "$3"; address net "line$1" "198.18.$1.1/24"; address net "line$1" "2001:db8:$1::1/64"
  for family in -4 -6; do ip -n "$N-net" $family rule add iif "line$1" lookup 100; done
}
# firewall SPACE MASQUERADE: as in a home router, only answers and forwarded ports come in. No packet from inside is turned back inside.
firewall() {
  must on "$1" nft -f - << NFT
table inet router {
  map ports { type inet_proto . inet_service : ipv4_addr . inet_service; flags timeout; }
  chain inward { type nat hook prerouting priority dstnat; iifname "wan" dnat ip to meta l4proto . th dport map @ports; }
  chain outward { type nat hook postrouting priority srcnat; oifname "wan" meta nfproto ipv4 $2; }
  chain own { type filter hook input priority 0; iifname "wan" meta l4proto { tcp, udp } drop; }
  chain opened { }
  chain through { type filter hook forward priority 0; ct state invalid drop; jump opened; iifname "wan" ct state new ct status ! dnat drop; }
}
NFT
}
machine() { space "$1"; MACHINES+=("$1"); mkdir "$1"; : > "$1.log"; }
plug() { cable "router$2" "port$1" "$1" eth0; ip -n "$N-router$2" link set "port$1" master lan; ROUTER[$1]=$2; }

# home I KIND: the machine of operator I. The kinds are:
#   open       a public IPv4 address on the machine
#   plain      a router that keeps port numbers
#   forwarded  the same with TCP port 3610 forwarded, as the manual asks
#   mapping    a plain router that opens ports on request, by UPnP or NAT-PMP
#   strict     a router that gives each connection a random port
#   carrier    a plain router behind the provider's, which changes the port but keeps it for all destinations
#   ipv6       only IPv6, and nothing is filtered
#   ipv6wall   only IPv6, behind a stateful firewall
#   besideJ    a second machine behind the router of operator J
home() {
  local i=$1 k=$(($1 + 1)) kind=$2 router=router$1 translation=masquerade
  machine "$i"; PUBLIC[i]=198.18.$k.2
  case $kind in
    open) uplink $k "$i" eth0; address "$i" eth0 "198.18.$k.2/24" "198.18.$k.1"; return ;;
    beside*) k=$((${kind#beside} + 1)); plug "$i" "${kind#beside}"; address "$i" eth0 "192.168.$k.1$i/24" "192.168.$k.1"; PUBLIC[i]=198.18.$k.2; return ;;
    strict) translation="masquerade fully-random" ;;
  esac
  space "$router" router; must ip -n "$N-$router" link add name lan up type bridge; plug "$i" "$i"; firewall "$router" "$translation"
  if [ "$kind" = carrier ]; then
    space "carrier$i" router; uplink $k "carrier$i" wan; address "carrier$i" wan "198.18.$k.2/24" "198.18.$k.1"
    cable "carrier$i" lan "$router" wan; address "carrier$i" lan "100.64.$k.1/24"; address "$router" wan "100.64.$k.2/24" "100.64.$k.1"
    firewall "carrier$i" "meta l4proto { tcp, udp } masquerade to :20000-29999"
  else
    uplink $k "$router" wan
  fi
  case $kind in
    ipv6) PUBLIC[i]=; add_ipv6 "$i" open; return ;;
    ipv6wall) PUBLIC[i]=; add_ipv6 "$i" wall; return ;;
    carrier) ;;
    *) address "$router" wan "198.18.$k.2/24" "198.18.$k.1" ;;
  esac
  address "$router" lan "192.168.$k.1/24"; address "$i" eth0 "192.168.$k.1$i/24" "192.168.$k.1"
  [ "$kind" != forwarded ] || forward "$i" tcp
  [ "$kind" != mapping ] || start_mapper "$i"
}
# forward I tcp|udp: the operator forwards port 3610 in the router.
forward() { must on "router$1" nft "add element inet router ports { $2 . 3610 : 192.168.$(($1 + 1)).1$1 . 3610 }"; }
start_mapper() { start "router$1" "mapper$1" "$PYTHON" "$H/homes.py" mapper "192.168.$(($1 + 1)).1"; MAPPER[$1]=$LAST; within 20 grep -q ready "mapper$1.log" || cannot "no port mapping"; }
# add_ipv6 I open|wall: the machine gets the address 2001:db8:K:1::2.
add_ipv6() {
  local k=$(($1 + 1)) outer=router$1
  if [ -e "/run/netns/$N-carrier$1" ]; then
    outer=carrier$1; address "$outer" lan "2001:db8:$k:2::1/64"; address "router$1" wan "2001:db8:$k:2::2/64" "2001:db8:$k:2::1"
    ip -n "$N-$outer" route add "2001:db8:$k:1::/64" via "2001:db8:$k:2::2"; on "$outer" nft add rule inet router opened meta nfproto ipv6 accept
  fi
  address "$outer" wan "2001:db8:$k::2/64" "2001:db8:$k::1"; ip -n "$N-net" route add "2001:db8:$k::/48" via "2001:db8:$k::2"
  address "router$1" lan "2001:db8:$k:1::1/64"; address "$1" eth0 "2001:db8:$k:1::2/64" "2001:db8:$k:1::1"
  [ "$2" = wall ] || on "router$1" nft add rule inet router opened meta nfproto ipv6 accept
}
# homes KIND…: builds the internet and a home for each operator, and starts the chain. Each machine has its beacon node at BN.
homes() {
  local i=0 kind family
  space net router; must ip -n "$N-net" tuntap add line mode tun; ip -n "$N-net" link set line txqueuelen 5000 up
  start net line "$PYTHON" "$H/homes.py" line "${DELAY_MS:-10}"
  for family in -4 -6; do ip -n "$N-net" $family route add default dev line table 100; ip -n "$N-net" $family route add blackhole default; done
  start net chain "$P" rehearsal chain --address 127.0.0.1:5052 --slot-ms "$SLOT_MS" --slots-per-epoch 4
  for kind in "$@"; do home $i "$kind"; i=$((i + 1)); done
  within 30 grep -q "http://" chain.log || cannot "$(cat chain.log)"
  start net beacon "$PYTHON" "$H/homes.py" beacon "$N" "${MACHINES[@]}"
  for i in "${MACHINES[@]}"; do [ -z "${PUBLIC[i]}" ] || beacon_knows "$i" "${PUBLIC[i]}"; done
  within 30 grep -q ready beacon.log || cannot "$(cat beacon.log)"
}
# beacon_knows I [ADDRESS]: the public address in the record of that operator's beacon node. Without one the beacon node knows none.
beacon_knows() {
  rm -rf "$1.record" records; [ -n "${2:-}" ] || return 0
  on net "$P" create cluster --network rehearsal --insecure-keys --num-validators 1 --fee-recipient-addresses $OWNER --withdrawal-addresses $OWNER \
    --p2p-addresses "$2:9000,$2:9001,$2:9002,$2:9003" --cluster-dir records > records.out 2>&1 || cannot "$(cat records.out)"
  jq -r '.cluster_definition.operators[0].enr' records/node0/cluster-lock.json > "$1.record"
}
# start_relay [FLAG…]: `phalanx relay` on a public host. Its URL is RELAY.
start_relay() {
  if [ ! -e "/run/netns/$N-relay" ]; then
    space relay; uplink 9 relay eth0; address relay eth0 198.18.9.2/24 198.18.9.1; address relay eth0 2001:db8:9::2/64 2001:db8:9::1
  fi
  start relay relay "$P" relay --data-dir relay --http-address '[::]:3640' "$@"; RELAY_ID=$LAST
  within 30 on relay curl -sfo /dev/null $RELAY || cannot "the relay does not start: $(said relay)"
}

# What happens to a line.

# unplug SPACE, replug SPACE: while it is unplugged, nothing passes and nobody is told.
unplug() { must on "$1" nft 'table inet dead { chain in { type filter hook prerouting priority -400; iifname != "lo" drop; }; chain out { type filter hook output priority -400; oifname != "lo" drop; }; }'; }
replug() { on "$1" nft delete table inet dead; }
# reboot_router I SECONDS: it passes nothing for that time, and forgets all connections, and all ports that were mapped on request.
reboot_router() {
  unplug "router$1"; on "router$1" conntrack -F 2> /dev/null
  if [ -n "${MAPPER[$1]:-}" ]; then kill -9 "${MAPPER[$1]}"; on "router$1" nft flush map inet router ports; : > "mapper$1.log"; start_mapper "$1"; fi
  sleep "$2"; replug "router$1"
}
# renumber I: the provider gives that home the next public IPv4 address, and nothing answers at the old one. Its beacon node learns it.
renumber() {
  local k=$(($1 + 1)) old=${PUBLIC[$1]}
  PUBLIC[$1]=198.18.$k.$((${old##*.} + 1)); beacon_knows "$1" "${PUBLIC[$1]}"; must ip -n "$N-net" route add blackhole "$old/32"
  ip -n "$N-router$1" -4 address flush dev wan; address "router$1" wan "${PUBLIC[$1]}/24" "198.18.$k.1"; on "router$1" conntrack -F 2> /dev/null
  note "operator $1 has the new address ${PUBLIC[$1]}"
}

# The operators. FLAGS[I] has the flags that operator I adds to each `phalanx up`, and MORE those that all add.

# PROGRAM[I] is the program of an operator who runs another one than P.
# shellcheck disable=SC2086
up() { local i=$1; shift; start "$i" "$i" "$PYTHON" "$H/homes.py" terminal "${PROGRAM[i]:-$P}" up --data-dir "$i/node" --beacon-node $BN ${FLAGS[i]:-} ${MORE:-} "$@"; NODE[i]=$LAST; }
at() { local i=$1; shift; on "$i" "$P" "$@" --data-dir "$i/node"; }
invitation() { grep -ao 'PHALANX1[^ ]*' "${2:-0}.log" | sed -n "$1p" | grep .; }
has_ended() { ! kill -0 "${NODE[$1]}"; }
# invite: the first operator begins. It fails if that node refuses to invite.
invite() {
  up 0 --new --network rehearsal --nodes 4 --withdrawal-addresses $OWNER --insecure-keys
  within 60 eval 'invitation 3 > /dev/null || has_ended 0' || cannot "no invitations: $(said 0)"
  invitation 3 > /dev/null
}
join() { local i; for i in "$@"; do up "$i" "$(invitation "$i")" --insecure-keys; done; }
all_run() { local i; for i in "$@"; do grep -q "Node started" "$i.log" || return 1; done; }
# set_up: all four follow the manual, and `up` has to finish.
set_up() {
  invite || fail "the first operator's node does not invite: $(said 0)"
  join 1 2 3
  within 35 eval 'says 1 "invited to" && says 2 "invited to" && says 3 "invited to"' ||
    fail "not all reach the first node within 35 s. The first operator reads: $(said 0) Operator 1 reads: $(said 1 1)"
  within 90 all_run 0 1 2 3 || fail "\`up\` does not finish. The first operator reads: $(said 0 1) Operator 1 reads: $(said 1 1)"
  note "up has finished, $TOOK s after the others reached the first node"
}
# power_off I: the machine dies without a word. power_on I: it starts again, and a service runs `phalanx up`.
power_off() { unplug "$1"; kill -9 "${NODE[$1]}"; within 10 has_ended "$1"; on "$1" ss -K state all not dst 127.0.0.1 and not src 127.0.0.1 > /dev/null 2>&1; }
power_on() { replug "$1"; up "$1"; }
# restart I: the operator stops the node and starts it again.
restart() { kill "${NODE[$1]}"; within 30 has_ended "$1" || cannot "node $1 does not stop"; up "$1"; }

# What the operators see.

said() { grep -av 'PHALANX1\|^$' "$1.log" | tail -n "${2:-2}" | tr '\n' ' ' | cut -c1-330; }
# says I PATTERN…: the terminal of that operator shows each pattern, after the last `clear_terminals`.
says() { local i=$1 pattern; shift; for pattern in "$@"; do tail -n "+$((${SEEN[i]:-0} + 1))" "$i.log" | grep -av PHALANX1 | grep -Ei -- "$pattern" >/dev/null || return 1; done; }
clear_terminals() { local i; for i in "${MACHINES[@]}"; do SEEN[i]=$(wc -l < "$i.log"); done; }
# links I: one word for each peer that answers pings, such as 0-2:direct/tcp.
links() {
  [ -s names ] || on "$1" curl -sm 3 http://127.0.0.1:3620/status.json | jq -r '.peers | to_entries[] | "\(.value.name) \(.key)"' > names
  [ -s names ] && on "$1" curl -sm 3 http://127.0.0.1:3620/metrics | awk -v me="$1" '
    function label(key) { return match($0, "[{,]" key "=\"[^\"]*") ? substr($0, RSTART + length(key) + 3, RLENGTH - length(key) - 3) : "" }
    FILENAME == "names" { position[$1] = $2; next }
    /^p2p_ping_success/ && $NF > 0 { answers[label("peer")] = 1 }
    /^p2p_peer_connection_types/ && $NF > 0 { ways[label("peer")] = ways[label("peer")] "+" label("type") "/" label("protocol") }
    END { for (peer in ways) if (peer in answers) print me "-" position[peer] ":" substr(ways[peer], 2) }' names - | sort
}
# pairs I…: the links among these operators.
pairs() { local i; for i in "$@"; do links "$i"; done | awk -F '[-:]' -v all=" $* " '$1 < $2 && index(all, " " $2 " ")' | xargs; }
connected() { [ "$(pairs "$@" | wc -w)" = $(($# * ($# - 1) / 2)) ]; }
direct() { [ "$(pairs "$@" | xargs -n 1 | grep -c direct)" = $(($# * ($# - 1) / 2)) ]; }
# expect SECONDS connected|direct I…: all pairs of these operators are so within that time.
expect() {
  if within "$@"; then note "$2 after $TOOK s: $(pairs "${@:3}")"; else wrong "operators ${*:3} are not all $2 after $1 s: $(pairs "${@:3}")"; return 1; fi
}

# The chain.

chain() { { on net "$P" rehearsal verdict --json --address 127.0.0.1:5052 || true; } | jq -r "$@"; }
has_attested() { [ "$(chain '[.epochs[].duties.attestation.done // 0] | add // 0')" -gt 0 ]; }
# deposit: pays, and waits for the first attestation.
deposit() {
  on net "$P" rehearsal deposit 0/node/deposit-data.json --address 127.0.0.1:5052 > paid 2>&1 || cannot "$(cat paid)"
  within 100 has_attested || fail "no attestation within 100 s of the deposit: $(pairs 0 1 2 3)"
  note "the validator attests"
}
# attests EPOCHS [MISSES]: in the next epochs at most so many attestations are missed. One is allowed, for a busy machine.
attests() {
  local first last missed; first=$(($(chain .epoch) + 1)); last=$((first + $1 - 1))
  within 120 eval "[ \"\$(chain .counted_until_slot)\" -ge $(((last + 1) * 4)) ]" || cannot "the chain stands still"
  missed=$(chain "[.epochs[] | select(.epoch >= $first and .epoch <= $last) | .duties.attestation.missed] | add")
  note "$missed of $1 attestations are missed, and of all duties $(chain "[.epochs[] | select(.epoch >= $first and .epoch <= $last) | .duties[]] | \"\\(map(.missed) | add) of \\(map(.missed + .done) | add)\"")"
  [ "$missed" -le "${2:-1}" ] || { wrong "$missed of $1 attestations are missed"; return 1; }
}
