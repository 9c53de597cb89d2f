#!/bin/sh
# Check the assumptions in lab/kubernetes/k3s.md on a node that has run the five stages. This changes nothing.
# Argument: the release, such as v1.34.12+k3s1. It may lack the k3s revision, or the patch version too.
# Output: "yes N WHAT", or "NO N WHAT" followed by what was seen. The exit status is 1 if there is any NO.
set -u
LC_ALL=C
export LC_ALL
release=$1
k3s=/opt/lab/bin/k3s
data=/var/lib/rancher/k3s
credentials=/opt/lab/credentials
failed=0

# Arguments: the number, the description, and a command that succeeds if the check passes.
check() {
    what="$1 $2"
    shift 2
    if seen=$("$@" 2>&1); then
        echo "yes $what"
    else
        failed=1
        echo "NO $what"
        printf '%s\n' "$seen" | head -n 20 | sed 's/^/    /'
    fi
}

kubectl() {
    "$k3s" kubectl --cache-dir=/run/lab/kubectl --kubeconfig=/etc/rancher/k3s/k3s.yaml --request-timeout=20s "$@"
}

kubelet() {
    curl --silent --show-error --fail --max-time 20 --cacert "$credentials/ca.crt" --cert "$credentials/reader.crt" \
        --key "$credentials/reader.key" "https://127.0.0.1:10250$1"
}

# Store the standard output of a command in $output, and fail if the command does. A pipeline would hide that.
capture() {
    output=$("$@") && return
    echo "$1 failed with exit status $?"
    print_output
    return 1
}

print_output() {
    printf '%s\n' "$output"
}

output_has() {
    print_output | grep -E -e "$1" >/dev/null
}

# Arguments: a pattern, and a command that must succeed and print a line that matches it.
says() {
    wanted=$1
    shift
    capture "$@" || return
    print_output
    output_has "$wanted"
}

# Arguments: a pattern, and a command that must succeed and print no other line than those that match it entirely.
says_only() {
    allowed=$1
    shift
    capture "$@" || return
    ! print_output | grep -vxE -e "($allowed)?"
}

has_release() {
    escaped=$(echo "$release" | sed 's/[.+]/\\&/g')
    says "^k3s version $escaped"'(\.[0-9]+)?(\+k3s[0-9]+)? \(' "$k3s" --version
}

# systemd also reports no restarts for a unit that has failed or does not exist.
is_running() {
    says '^ActiveState=active$' systemctl show k3s --property=ActiveState --property=NRestarts || return
    output_has '^NRestarts=0$'
}

# With a bind address, k3s also listens on the IPv6 loopback address.
listens_on_loopback() {
    says ' 127\.0\.0\.1:6443 ' ss --listening --tcp --numeric --no-header || return
    output_has ' 127\.0\.0\.1:10250 ' || return
    ! print_output | awk '{ print $4 }' | grep -E ':(6443|6444|10250)$' | grep -v -e '^127\.0\.0\.1:' -e '^\[::1\]:'
}

select_gates() {
    print_output | grep '^kubernetes_feature_enabled{' | sort
}

has_same_gates() {
    capture kubectl get --raw /metrics || return
    api_gates=$(select_gates)
    capture kubelet /metrics || return
    kubelet_gates=$(select_gates)
    if [ -z "$api_gates" ]; then
        echo "the API server reports no feature gates"
        return 1
    fi
    printf '%s\n' "$api_gates" "$kubelet_gates" | sort | uniq -u
    [ "$api_gates" = "$kubelet_gates" ]
}

read_summary() {
    python3 -B -c '
import sys
sys.path.insert(0, "/opt/lab/node-scripts")
from labnode import Summary
found = Summary("https://127.0.0.1:10250", "/opt/lab/credentials").read()
sys.exit(found.get("error"))'
}

has_klog_lines() {
    capture journalctl -u k3s -o short-unix --no-pager || return
    print_output | tail -n 5
    output_has '^[0-9]{10}\.[0-9]{6} [^ ]+ k3s\[[0-9]+\]: [IWEF][0-9]{4} '
}

# The slice of a QoS class remains after its pods have been evicted.
has_pod_slices() {
    capture ls /sys/fs/cgroup || return
    if output_has '^kubepods$'; then
        echo "the cgroupfs driver has created the cgroup kubepods"
        return 1
    fi
    says '^kubepods-burstable\.slice$' ls /sys/fs/cgroup/kubepods.slice
}

main() {
    check 1 "k3s --version names the release" has_release
    check 2 "the link named ctr acts as ctr" says 'lab\.local/busybox:1' /opt/lab/bin/ctr --address \
        /run/k3s/containerd/containerd.sock -n k8s.io images list -q
    check 3 "runc says its version" says '^runc version [0-9]+\.[0-9]+\.[0-9]+' "$data/data/current/bin/runc" --version
    check 4 "containerd says its version" says 'v?[0-9]+\.[0-9]+\.[0-9]+' "$data/data/current/bin/containerd" --version
    check 5 "the unit is active and has not restarted" is_running
    check 6 "API server and kubelet listen on loopback only" listens_on_loopback
    check 7 "the kubelet takes the administrator's certificate" says '"kubeletconfig"' kubelet /configz
    check 8 "the kubelet's cgroup driver is systemd" says '"cgroupDriver":"systemd"' kubelet /configz
    check 9 "the drop-in keeps k3s's own thresholds for the disk" says \
        '"evictionHard":\{"imagefs.available":"5%","memory.available":"2Gi","nodefs.available":"5%"\}' kubelet /configz
    check 10 "the transition period is the lab's" says '"evictionPressureTransitionPeriod":"30s"' kubelet /configz
    check 11 "-v of config.yaml is the kubelet's too" says '"verbosity":3[,}]' kubelet /configz
    check 12 "both components show the same gates" has_same_gates
    check 13 "the stages' programs reach the kubelet with this python3" read_summary
    check 14 "the journal of unit k3s has klog lines with Unix times" has_klog_lines
    check 15 "pods are below kubepods.slice" has_pod_slices
    check 16 "no pod but the lab's is there" says_only '(lab|lab-quota)/.+|kube-system/critical' \
        kubectl get pods --all-namespaces -o 'jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name}{"\n"}{end}'
    check 17 "the sandboxes are made of the lab's image" says 'lab\.local/pause' \
        cat "$data/agent/etc/containerd/config.toml"
    # The eviction stage runs last, and its taint outlasts it by the kubelet's transition period.
    check 18 "the node has no taint but that of the eviction stage" says_only 'node\.kubernetes\.io/memory-pressure' \
        kubectl get node node -o 'jsonpath={range .spec.taints[*]}{.key}{"\n"}{end}'
    return "$failed"
}

main </dev/null
