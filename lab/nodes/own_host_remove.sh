#!/bin/sh
# Remove k3s, its pods and the lab's files from a host. Idempotent.
set -u
cgroups=/sys/fs/cgroup

# Each step has a timeout, so that one that hangs does not block the rest.
timeout -k 5 60 systemctl stop k3s
# Pods outlive the unit.
for group in "$cgroups"/kubepods.slice "$cgroups"/system.slice/k3s.service; do
    [ ! -e "$group/cgroup.kill" ] || echo 1 >"$group/cgroup.kill"
done
timeout -k 5 30 systemctl stop kubepods.slice
sleep 1
awk '$5 ~ "^/(var/lib/kubelet|var/lib/rancher|run/k3s|run/netns/cni-)" { print $5 }' /proc/self/mountinfo | sort -r |
    xargs -r timeout -k 5 30 umount --lazy
for link in cni0 flannel.1; do
    [ ! -e /sys/class/net/$link ] || ip link delete $link
done
for tool in iptables ip6tables; do
    ! command -v $tool-save >/dev/null ||
        timeout -k 5 30 $tool-save | grep -iv -e KUBE- -e CNI- -e flannel | timeout -k 5 30 $tool-restore
done
# Network policy ipsets can be destroyed once no rule references them. k3s bundles ipset.
PATH=$PATH:/var/lib/rancher/k3s/data/current/bin:/var/lib/rancher/k3s/data/current/bin/aux
! command -v ipset >/dev/null ||
    timeout -k 5 30 ipset list -name | grep -e KUBE- | xargs -r -n 1 timeout -k 5 30 ipset destroy

# Restore the previous number of huge pages.
[ ! -e /run/lab-hugepages-undo ] || timeout -k 5 30 sh /run/lab-hugepages-undo
rm -f /run/lab-hugepages-undo

rm -rf /etc/systemd/system/k3s.service /etc/rancher /var/lib/rancher /var/lib/kubelet /run/k3s /run/flannel /run/lab \
    /run/lab-commands /var/lib/cni/networks/cbr0 /var/log/pods /var/log/containers /opt/lab
systemctl daemon-reload
left=$(ls -d /etc/rancher /var/lib/rancher /var/lib/kubelet /opt/lab 2>/dev/null)
[ -z "$left" ] || { echo "could not remove: $left"; exit 1; }
