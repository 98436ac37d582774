# shellcheck shell=bash disable=SC2154
# A Kubernetes cluster on one host of the switch, with a local volume for each of the four nodes. All of it runs in a user namespace,
# so that the kubelet cannot change the kernel's settings.
k=$dir/kubernetes address=10.77.0.20
export KUBECONFIG=$k/config HELM_CACHE_HOME=$dir/helm HELM_CONFIG_HOME=$dir/helm

write_configuration() {
  mkdir -p "$k"/{cni,volume0,volume1,volume2,volume3}
  openssl genrsa -out "$k/key" 2048 2>/dev/null
  echo test,admin,1,system:masters >"$k/tokens"
  jq -n --arg server "https://$address:6443" '{apiVersion: "v1", kind: "Config", "current-context": "test",
    contexts: [{name: "test", context: {cluster: "test", user: "test"}}], users: [{name: "test", user: {token: "test"}}],
    clusters: [{name: "test", cluster: {$server, "insecure-skip-tls-verify": true}}]}' >"$k/config"
  jq -n '{cniVersion: "0.4.0", name: "pods", plugins: [{type: "ptp", ipMasq: true,
    ipam: {type: "host-local", subnet: "10.78.0.0/24", routes: [{dst: "0.0.0.0/0"}]}}]}' >"$k/cni/pods.conflist"
  jq -n --arg dns $address '{apiVersion: "kubelet.config.k8s.io/v1beta1", kind: "KubeletConfiguration",
    featureGates: {KubeletInUserNamespace: true}, cgroupsPerQOS: false, enforceNodeAllocatable: [], failSwapOn: false,
    authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}, authorization: {mode: "AlwaysAllow"},
    localStorageCapacityIsolation: false, evictionHard: {"nodefs.available": "0%", "imagefs.available": "0%"},
    imageGCHighThresholdPercent: 100, clusterDNS: [$dns], clusterDomain: "cluster.local", resolvConf: ""}' >"$k/kubelet.json"
  cat >"$k/containerd.toml" <<TOML
version = 2
root = "$k/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:local"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "$k/cni" }
TOML
}

# This runs inside, as the first process.
run_parts() { # ADDRESS
  mount --make-rshared /
  mount -t sysfs none /sys
  mount -t cgroup2 none /sys/fs/cgroup
  for place in /run /var/lib /var/log /opt /usr/libexec; do mount -t tmpfs none $place; done
  hostname one
  echo 1 >/proc/sys/net/ipv4/ip_forward
  etcd --data-dir /run/etcd &
  containerd --config containerd.toml &
  kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certificates --advertise-address "$1" --token-auth-file tokens \
    --service-account-key-file key --service-account-signing-key-file key --service-account-issuer test \
    --service-cluster-ip-range 10.79.0.0/24 --kubelet-preferred-address-types InternalIP &
  until kubectl --kubeconfig config get --raw /readyz; do sleep 1; done
  ctr --namespace k8s.io images import images.tar
  kube-controller-manager --kubeconfig config --leader-elect=false --service-account-private-key-file key &
  kube-scheduler --kubeconfig config --leader-elect=false &
  kube-proxy --kubeconfig config --cluster-cidr 10.78.0.0/24 --oom-score-adj 0 \
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 &
  kubelet --kubeconfig config --config kubelet.json --root-dir "$PWD/kubelet" --node-ip "$1" &
  wait
}

start_kubernetes() {
  local holder map
  write_configuration
  # A Docker engine only makes the images.
  add_host builder 10.77.0.21
  engine_with_image builder
  printf 'FROM phalanx:%s\nENTRYPOINT ["sleep", "infinity"]\n' "$version" | docker_on builder build --quiet --tag pause:local - >/dev/null 2>&1
  docker_on builder save --output "$k/images.tar" "phalanx:$version" pause:local
  cut_power builder
  # A user namespace can mount its own /proc only if no part of this one is covered.
  umount /proc/sys/kernel

  mkdir /sys/fs/cgroup/kubernetes
  chown -R 200000:200000 "$k" /sys/fs/cgroup/kubernetes
  unshare --user --net sleep infinity &
  holder=$!
  wait_for 10 "the user namespace" grep -qx sleep /proc/$holder/comm
  for map in uid_map gid_map; do echo '0 200000 65536' >/proc/$holder/$map; done
  ip netns attach "$name-kubernetes" $holder
  ip -n "$hub" link add kubernetes type veth peer name eth0 netns $holder
  ip -n "$hub" link set kubernetes master switch up
  printf '%s\n' "link set lo up" "link set eth0 up" "address add $address/16 dev eth0" | ip -n "$name-kubernetes" -batch -
  (echo $BASHPID >/sys/fs/cgroup/kubernetes/cgroup.procs
    cd "$k" && exec env -i PATH="$tools/conda/bin:/usr/sbin:/usr/bin" HOME="$k" nsenter --target $holder --user --net \
      unshare --mount --uts --ipc --cgroup --pid --fork --mount-proc bash -c "$(declare -f run_parts); run_parts $address") \
    >"$dir/kubernetes.log" 2>&1 </dev/null &
  wait_for 240 "Kubernetes" quietly kube wait --for condition=Ready node/one
  for i in 0 1 2 3; do
    jq -n --arg name "phalanx-$i" --arg path "$k/volume$i" '{apiVersion: "v1", kind: "PersistentVolume", metadata: {$name}, spec: {
      capacity: {storage: "5Gi"}, accessModes: ["ReadWriteOncePod"], local: {$path}, claimRef: {namespace: "default", $name}, nodeAffinity:
      {required: {nodeSelectorTerms: [{matchExpressions: [{key: "kubernetes.io/hostname", operator: "In", values: ["one"]}]}]}}}}'
  done | kube apply --filename - >/dev/null
}
kube() { (on kubernetes kubectl "$@"); }

# Names the Services, as the cluster's own DNS would.
serve_names() {
  kube get services --output json |
    jq --raw-output '.items[] | "\(.spec.clusterIP) \(.metadata.name).default.svc.cluster.local"' >"$dir/names"
  (on kubernetes dnsmasq --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --addn-hosts "$dir/names" --local=/#/ --listen-address $address \
    --bind-interfaces)
}
