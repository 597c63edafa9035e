#!/usr/bin/env bash
# Runs a command as root in a throw-away host, so that a container engine or a kubelet cannot change this machine.
#
#   [LIMIT=1800] sandbox.sh DIRECTORY COMMAND...
#
# The host has its own processes, mounts and cgroup subtree, and a network with no way out. The kernel's global settings
# are read-only. What is written to /etc, /opt, /var/{cache,lib,log,tmp} and $HOME lands in DIRECTORY, and of these
# only /etc and /opt begin with this machine's files, because a compiler may be there. The command finds DIRECTORY in
# SANDBOX, and the host's address in NODE_IP.
#
# All processes end with the command, with this script, or after LIMIT seconds. The exit code is the command's.
# Where the script cannot isolate, it does not run the command, and exits with 77.
set -euo pipefail
overlaid=(etc opt)
replaced=(var/cache var/lib var/log var/tmp)
namespaces=(--cgroup --ipc --mount --net --pid --uts --fork --kill-child --mount-proc)

refuse() {
  echo "sandbox: cannot isolate: $*" >&2
  exit 77
}

check_machine() {
  [ "$(uname -s)" = Linux ] || refuse "it needs Linux"
  [ "$(id -u)" -eq 0 ] || refuse "it needs root"
  for program in ip mount timeout unshare; do
    type "$program" >/dev/null 2>&1 || refuse "$program is missing"
  done
  grep -q '^[0-9]*:memory:' /proc/self/cgroup || refuse "it needs cgroup v1, and this machine has only v2"
  unshare "${namespaces[@]}" true || refuse "this machine allows no new namespaces"
}

check_directories() {
  [[ $dir != *[,:]* ]] || refuse "overlayfs takes no comma or colon, as in $dir"
  for path in "${overlaid[@]}" "${replaced[@]}" dev/shm run; do
    [[ $dir/ != /$path/* && $(pwd -P)/ != /$path/* ]] || refuse "the sandbox replaces /$path, so work in another place"
  done
}

# The subtree is below the caller's own group, so the caller's limits still hold.
make_cgroups() {
  local controller path group
  while IFS=: read -r _ controller path; do
    [ -n "$controller" ] || [ -d /sys/fs/cgroup/unified ] || continue
    controller=${controller#name=}
    group=/sys/fs/cgroup/${controller:-unified}${path%/}/chronik-sandbox-$$
    mkdir "$group" || refuse "it cannot make a cgroup"
    groups+=("$group")

    # A new cpuset has no CPU and no memory.
    [ "$controller" != cpuset ] || for file in cpus mems; do cat "$group/../cpuset.$file" >"$group/cpuset.$file"; done
  done </proc/self/cgroup
}

clean_up() {
  if [ -n "$child" ]; then
    kill -ALRM "$child" 2>/dev/null || true # timeout then acts as if the limit had passed
    wait "$child" 2>/dev/null || true
  fi

  # A cgroup is busy until the kernel has ended its last process.
  [ ${#groups[@]} -gt 0 ] || return 0
  for _ in $(seq 150); do
    find "${groups[@]}" -depth -type d -delete 2>/dev/null || true
    [ -n "$(ls -d "${groups[@]}" 2>/dev/null)" ] || return 0
    sleep 0.2
  done
  echo "sandbox: some of these cgroups remain: ${groups[*]}" >&2
}

outside() {
  [ $# -ge 2 ] || { echo "usage: [LIMIT=SECONDS] $0 DIRECTORY COMMAND..." >&2; exit 2; }
  check_machine
  dir=$(realpath -m "$1") groups=() child=
  check_directories
  mkdir -p "$dir"

  trap clean_up EXIT
  trap 'exit 130' INT
  trap 'exit 143' HUP TERM
  make_cgroups

  local limit=${LIMIT:-1800} code=0
  (
    for group in "${groups[@]}"; do echo $BASHPID >"$group/cgroup.procs" || refuse "it cannot enter $group"; done
    exec timeout --foreground -s KILL "$limit" unshare "${namespaces[@]}" "$0" --inside "$dir" "${@:2}"
  ) <&0 &
  child=$!
  wait "$child" || code=$?
  child=

  [ $code -eq 0 ] || [ $SECONDS -lt "$limit" ] || echo "sandbox: the limit of $limit s has passed" >&2
  exit $code
}

replace_directories() {
  mkdir -p "$HOME"
  for path in "${overlaid[@]}"; do
    mkdir -p "$SANDBOX/$path"/{upper,work}
    mount -t overlay -o "lowerdir=/$path,upperdir=$SANDBOX/$path/upper,workdir=$SANDBOX/$path/work" overlay "/$path"
  done
  for path in "${replaced[@]}"; do
    mkdir -p "$SANDBOX/$path"
    mount --bind "$SANDBOX/$path" "/$path"
  done
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
}

protect_kernel() {
  mount --bind /dev/null /dev/kmsg
  [ ! -d /lib/modules ] || mount -t tmpfs -o ro tmpfs /lib/modules # engines call modprobe

  mount -t sysfs sysfs /sys
  mount -o remount,bind,ro /sys

  # In the cgroup namespace, each new mount shows only the subtree.
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for controller in $(cut -d: -f2 /proc/self/cgroup); do
    mkdir "/sys/fs/cgroup/${controller#name=}"
    mount -t cgroup -o "${controller/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controller#name=}"
  done
  mkdir /sys/fs/cgroup/unified
  mount -t cgroup2 cgroup2 /sys/fs/cgroup/unified

  # Only the settings of this network stay writable.
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
}

make_network() {
  hostname trial
  ip link set lo up
  ip link add node0 type bridge
  ip addr add "$NODE_IP/24" dev node0
  ip link set node0 up
  echo 1 >/proc/sys/net/ipv4/ip_forward

  rm -f /etc/resolv.conf # it can be a link to a file of the machine
  echo "nameserver $NODE_IP" >/etc/resolv.conf
  printf '127.0.0.1 localhost\n::1 localhost\n%s trial\n' "$NODE_IP" >/etc/hosts
}

inside() {
  [ $$ -eq 1 ] || refuse "--inside is only for the first process of new namespaces"
  export SANDBOX=$1 HOME=$1/home NODE_IP=10.200.0.1
  unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY DOCKER_{HOST,CONTEXT,CONFIG} CONTAINER_HOST KUBECONFIG

  set -E
  trap 'refuse "this failed: $BASH_COMMAND"' ERR
  replace_directories
  protect_kernel
  make_network
  mount --make-rshared / # for the engines. unshare has cut the ties to the machine's mounts
  trap - ERR

  # As process 1, this shell also reaps orphans.
  "${@:2}" <&0 &
  wait $!
}

if [ "${1:-}" = --inside ]; then inside "${@:2}"; else outside "$@"; fi
