#!/bin/sh
# Remove k3s, its pods and the lab's files from a host. Idempotent.
# With --dry-run, change nothing, and print a line for each thing that would be removed.
set -u
cgroups=/sys/fs/cgroup
paths="/etc/systemd/system/k3s.service /etc/rancher /var/lib/rancher /var/lib/kubelet /run/k3s /run/flannel
    /var/lib/cni/networks/cbr0 /var/log/pods /var/log/containers /opt/lab"
# Any connection of the lab can leave these, so --dry-run omits them.
scratch_paths="/run/lab /run/lab-commands"
rule_pattern='KUBE-|CNI-|flannel'

list_mounts() {
    awk '$5 ~ "^/(var/lib/kubelet|var/lib/rancher|run/k3s|run/netns/cni-)" { print $5 }' /proc/self/mountinfo
}

list_links() {
    for link in cni0 flannel.1; do
        [ ! -e /sys/class/net/$link ] || echo $link
    done
}

list_firewalls() {
    for tool in iptables ip6tables; do
        ! command -v $tool-save >/dev/null || echo $tool
    done
}

list_ipsets() {
    ! command -v ipset >/dev/null || timeout -k 5 30 ipset list -name | grep -e KUBE-
}

if [ "${1-}" = --dry-run ]; then
    for path in $paths; do
        # Nothing is lost with an empty folder.
        [ -z "$(find "$path" ! -type d 2>/dev/null | head -n 1)" ] || echo "$path"
    done
    list_mounts | sed 's/^/mount: /'
    list_links | sed 's/^/network interface: /'
    for tool in $(list_firewalls); do
        "$tool-save" | grep -iE "$rule_pattern" | sed "s/^/$tool: /"
    done
    list_ipsets | sed 's/^/ipset: /'
    exit 0
fi

# Each step has a timeout, so that one that hangs does not block the rest.
timeout -k 5 60 systemctl stop k3s
# Pods outlive the unit.
for group in "$cgroups"/kubepods.slice "$cgroups"/system.slice/k3s.service; do
    [ ! -e "$group/cgroup.kill" ] || echo 1 >"$group/cgroup.kill"
done
timeout -k 5 30 systemctl stop kubepods.slice
sleep 1
list_mounts | sort -r | xargs -r timeout -k 5 30 umount --lazy
list_links | xargs -r -n 1 ip link delete
for tool in $(list_firewalls); do
    timeout -k 5 30 "$tool-save" | grep -ivE "$rule_pattern" | timeout -k 5 30 "$tool-restore"
done
# Network policy ipsets can be destroyed once no rule references them. k3s bundles ipset.
PATH=$PATH:/var/lib/rancher/k3s/data/current/bin:/var/lib/rancher/k3s/data/current/bin/aux
list_ipsets | xargs -r -n 1 timeout -k 5 30 ipset destroy

# Restore the previous number of huge pages.
[ ! -e /run/lab-hugepages-undo ] || timeout -k 5 30 sh /run/lab-hugepages-undo
rm -f /run/lab-hugepages-undo

# shellcheck disable=SC2086 # Each variable is a list.
rm -rf $paths $scratch_paths
systemctl daemon-reload
left=$(ls -d /etc/rancher /var/lib/rancher /var/lib/kubelet /opt/lab 2>/dev/null)
[ -z "$left" ] || { echo "could not remove: $left"; exit 1; }
