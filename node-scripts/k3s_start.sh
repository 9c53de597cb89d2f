#!/bin/sh
# Start or restart k3s in a unit like that of its installer, and wait until it reports that its API is ready.
set -e
bin=/opt/lab/bin
credentials=/opt/lab/credentials
tls=/var/lib/rancher/k3s/server/tls
mkdir -p "$credentials" /run/lab
chmod 700 "$credentials"
ln -sfn k3s "$bin/ctr"
ln -sfn "$tls/server-ca.crt" "$credentials/ca.crt"
# Whoever is root here has the administrator's certificate anyway, and the kubelet takes it.
ln -sfn "$tls/client-admin.crt" "$credentials/reader.crt"
ln -sfn "$tls/client-admin.key" "$credentials/reader.key"
sh /opt/lab/node-scripts/uml_topology.sh
modprobe -q -a br_netfilter overlay || true
systemctl stop k3s 2>/dev/null || true
systemctl reset-failed k3s 2>/dev/null || true
# The order of evictions is read from the journal, so that none of its lines may be dropped. On a unit, an
# interval of 0 would select journald's default limit. No program writes a burst of lines within a microsecond.
systemd-run --quiet --unit=k3s --service-type=notify --property=Delegate=yes --property=KillMode=process \
    --property=TimeoutStartSec=300 --property=LogRateLimitIntervalSec=1us --property=TasksMax=infinity \
    --property=LimitNOFILE=1048576 --property=LimitNPROC=infinity --property=LimitCORE=infinity \
    --property=User=root "$bin/k3s" server && exit
echo "k3s did not become ready (systemd reports: $(systemctl show --property=Result --value k3s))" >&2
exit 1
