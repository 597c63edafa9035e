#!/usr/bin/env bash
# Runs a command beside a Kubernetes of one machine with two CPUs, in sandbox.sh. It pulls no image.
#
#   [IMAGE=FILE] kubernetes.sh COMMAND...
#
# The machine has the images chronik and busybox:stable. The first is built from this checkout, unless IMAGE names its
# file. The command finds that image's program in the PATH, and its kubeconfig in CHRONIK_TEST_KUBECONFIG. The machine
# also has the image of the last release, whose sources are in CHRONIK_TEST_LAST_RELEASE.
#
# It needs root, apt, and the programs of Kubernetes, etcd and CoreDNS in the PATH. 'make compat WHAT=kubelet' gets these
# from conda-forge.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
root=$here/../../..

# An installation would start containerd on this machine. apt also fetches the libraries that the machine lacks.
unpack_packages() {
  mkdir -p "$dir/packages/partial"
  apt-get install -qq --download-only --reinstall --no-install-recommends -o Debug::NoLocking=true \
    -o APT::Sandbox::User=root -o "Dir::Cache::archives=$dir/packages" \
    busybox-static conntrack containerd containernetworking-plugins iptables runc >/dev/null
  for package in "$dir"/packages/*.deb; do dpkg -x "$package" "$dir/debian"; done
  ln -s xtables-legacy-multi "$dir/debian/usr/sbin/iptables"
  for program in iptables-save iptables-restore; do ln -s iptables "$dir/debian/usr/sbin/$program"; done
}

build_image() ( # build_image SOURCES NAME
  cd "$1"
  CGO_ENABLED=0 go build -o "$dir/bin/" ./cmd/chronik
  deploy/package/notices.sh "$dir/bin/chronik" >"$dir/NOTICES.txt"
  go run -C deploy/image . -binary "$dir/bin/chronik" -notices "$dir/NOTICES.txt" -arch "$(go env GOARCH)" \
    -version "$(sed -n 's/^appVersion: //p' deploy/helm/chronik/Chart.yaml)" -out "$dir/$2.tar"
)

build_last_release() {
  mkdir "$dir/last-release"
  git -C "$root" archive "$(sed -n 's/^const LastRelease = "\(.*\)"/\1/p' "$root/test/lib/harness/release.go")" |
    tar -x -C "$dir/last-release"
  build_image "$dir/last-release" last-release
}

# The one image serves as the pause container of each pod, and as the tools of the manual.
build_busybox() (
  mkdir "$dir/busybox" && cd "$dir/busybox"
  install -D "$(find ../debian -type f -path '*/bin/busybox')" root/bin/busybox
  for program in sleep tar; do ln -s busybox "root/bin/$program"; done
  tar -C root -cf layer.tar bin

  cat >config.json <<END
{"architecture": "$(go env GOARCH)", "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "1000000"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -d' ' -f1)"]}}
END
  echo '[{"Config": "config.json", "RepoTags": ["busybox:stable"], "Layers": ["layer.tar"]}]' >manifest.json
  tar -cf ../busybox.tar manifest.json config.json layer.tar
)

outside() {
  for program in apt-get coredns etcd kube-apiserver kubectl kubelet openssl; do
    type "$program" >/dev/null 2>&1 || { echo "$program is missing: see the head of $0" >&2; exit 1; }
  done
  dir=$(mktemp -d)
  trap 'rm -rf --one-file-system "$dir"' EXIT

  "$here/sandbox.sh" "$dir" true
  unpack_packages
  if [ -n "${IMAGE:-}" ]; then cp "$IMAGE" "$dir/chronik.tar"; else build_image "$root" chronik; fi
  build_last_release
  build_busybox
  "$here/sandbox.sh" "$dir" "$here/kubernetes.sh" --inside "$@"
}

serve() { "$@" >"$1.log" 2>&1 & }

# await repeats a command for two minutes.
await() {
  for _ in $(seq 240); do
    "$@" >/dev/null 2>&1 && return
    sleep 0.5
  done
  tail -n 15 ./*.log >&2
  "$@"
}

start_control_plane() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=test \
    -addext "subjectAltName=IP:$NODE_IP" -keyout key.pem -out cert.pem 2>/dev/null
  local token
  token=$(openssl rand -hex 16)
  echo "$token,test,test,system:masters" >tokens
  install -m 600 /dev/stdin "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://$NODE_IP:6443", certificate-authority: "$PWD/cert.pem"}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
END

  serve etcd --data-dir /run/etcd
  serve kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address "$NODE_IP" --advertise-address "$NODE_IP" \
    --service-cluster-ip-range "$services" --tls-cert-file cert.pem --tls-private-key-file key.pem --token-auth-file tokens \
    --service-account-issuer test --service-account-key-file cert.pem --service-account-signing-key-file key.pem \
    --kubelet-preferred-address-types InternalIP \
    --feature-gates PodTopologyLabelsAdmission=true,SizeBasedListCostEstimate=false
  await kubectl get --raw /readyz

  local common=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
  serve kube-scheduler "${common[@]}"
  serve kube-controller-manager "${common[@]}" --service-account-private-key-file key.pem --root-ca-file cert.pem \
    --node-monitor-grace-period 10m
}

start_runtime() {
  mkdir cni
  cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "ranges": [[{"subnet": "$pods"}]]}}]}
END
  # To lower an OOM score, a process needs CAP_SYS_RESOURCE, which root may lack.
  cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "busybox:stable"
restrict_oom_score_adj = true
cni = {bin_dir = "$PWD/debian/usr/lib/cni", conf_dir = "$PWD/cni"}
END
  serve containerd --config containerd.toml
  await ctr version
  for image in busybox chronik; do ctr -n k8s.io images import "$image.tar" >/dev/null; done

  mkdir image
  ctr -n k8s.io images mount "$(ctr -n k8s.io images list -q | grep -m 1 'chronik:')" image >/dev/null
  install -D image/chronik bin/chronik
  ctr -n k8s.io images import last-release.tar >/dev/null
}

start_kubelet() {
  # The kubelet insists on these settings of the kernel. It gets plain files that have them.
  local setting
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" >"${setting//\//.}"
    mount --bind "${setting//\//.}" "/proc/sys/${setting%=*}"
  done

  local cpus
  cpus=$(grep -c ^processor /proc/cpuinfo)
  cp /etc/resolv.conf resolv.conf
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: $NODE_IP
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDomain: cluster.local
clusterDNS: [$NODE_IP]
resolvConf: $PWD/resolv.conf
volumePluginDir: $PWD/plugins
systemReserved: {cpu: "$((cpus > 2 ? cpus - 2 : 0))"}
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
  serve kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "$NODE_IP" \
    --node-labels topology.kubernetes.io/zone=zone-a
}

start_network() {
  ip route add "$services" dev node0
  serve kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr "$pods" --oom-score-adj 0 --conntrack-max-per-core 0

  # Answers live for 30 s, which is the default of kubeadm. No other name exists.
  cat >Corefile <<END
cluster.local {
  bind $NODE_IP
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG test
    ttl 30
  }
  cache 30
}
. {
  bind $NODE_IP
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
  serve coredns -conf Corefile
  printf 'search cluster.local\noptions ndots:5\n' >>/etc/resolv.conf
}

# The kubelet applies fsGroup to local volumes. Each looks like a new ext4 file system, and serves one claim.
add_volumes() {
  local n
  {
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for n in $(seq 40); do
      install -d -m 755 "volumes/$n"
      install -d -m 700 "volumes/$n/lost+found"
      cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$n}
spec:
  storageClassName: local
  persistentVolumeReclaimPolicy: Delete
  capacity: {storage: 200Gi}
  accessModes: [ReadWriteOnce]
  local: {path: "$PWD/volumes/$n"}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
    done
  } | kubectl create --validate=false -f - >/dev/null
}

inside() {
  # The next steps change mounts and routes, so they must not run on the machine.
  [ -n "${SANDBOX:-}" ] && [ "$PPID" -eq 1 ] || { echo "--inside is only for sandbox.sh" >&2; exit 2; }
  services=10.96.0.0/24 pods=10.244.0.0/24
  (
    cd "$SANDBOX"
    export KUBECONFIG=$PWD/kubeconfig PATH=$PWD/debian/usr/sbin:$PWD/debian/usr/bin:$PATH
    LD_LIBRARY_PATH=$PWD/debian/usr/lib/$(uname -m)-linux-gnu
    export LD_LIBRARY_PATH XTABLES_LIBDIR=$LD_LIBRARY_PATH/xtables
    start_runtime
    start_control_plane
    start_kubelet
    start_network
    add_volumes
    await kubectl wait --for=condition=Ready "node/$(hostname)"
  )
  CHRONIK_TEST_KUBECONFIG=$SANDBOX/kubeconfig CHRONIK_TEST_LAST_RELEASE=$SANDBOX/last-release PATH=$SANDBOX/bin:$PATH "$@"
}

if [ "${1:-}" = --inside ]; then inside "${@:2}"; else outside "$@"; fi
