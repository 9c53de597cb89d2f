#!/bin/sh
# kubelet_start.sh FILE [FLAG...]: start or replace the kubelet, and print its start time.
# The first call also starts containerd and imports the lab's images.
file=$1
shift
unit=lab-kubelet
image=/run/lab-image
# In user mode the threads of a process take turns on one CPU anyway: more of them only cost switches.
[ "$(systemd-detect-virt)" != uml ] || systemctl set-environment GOMAXPROCS=1
sh /opt/lab/node-scripts/uml_topology.sh || exit
systemctl start containerd || exit
if [ ! -e "$image" ]; then
    python3 /opt/lab/node-scripts/oci_image.py /bin/busybox ctr >"$image" 2>&1 &
fi
systemctl stop "$unit" 2>/dev/null
systemctl reset-failed "$unit" 2>/dev/null
mkdir -p /opt/lab/bin
ln -sfn "$file" /opt/lab/bin/kubelet
date -u +%Y-%m-%dT%H:%M:%SZ
systemd-run --quiet --unit="$unit" --service-type=notify --property=OOMScoreAdjust=-999 /opt/lab/bin/kubelet \
    --config=/etc/lab/kubelet.json --kubeconfig=/etc/lab/kubelet.kubeconfig --hostname-override=node "$@" || exit
wait
grep -q '"ok": true' "$image" || { cat "$image" >&2; exit 1; }
