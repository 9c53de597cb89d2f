#!/bin/sh
# Try on a droplet (with HOST=user@addr: on a machine of yours that you can reinstall) what lab/kubernetes/k3s.md takes for true:
# install each of VERSIONS, measure, run the checklist on the node, take it down.
# Environment: LAB (the program, default lab), VERSIONS, HOST, RESULTS (a folder; default: a new temporary one).
set -eu
lab=${LAB:-lab}
results=${RESULTS:-$(mktemp -d)}
where=${HOST:+--host $HOST}
failed=0
node=""
# A kept node costs money until somebody takes it down, also when this ends early.
trap '[ -z "$node" ] || "$lab" down "$node"' EXIT

nodes() {
    "$lab" nodes --json | python3 -c 'import json, sys; print(*sorted(entry["id"] for entry in json.load(sys.stdin)), sep="\n")'
}

for version in $(echo "${VERSIONS:-v1.34.12,v1.37.1}" | tr ',' ' '); do
    before=$(nodes)
    # shellcheck disable=SC2086  # a list of words
    "$lab" run --distro k3s ${where:---provider digitalocean} --versions "$version" --quick \
        --stages class,kernel,quota,cpu,eviction --keep always --results "$results" || failed=1
    node=$(nodes | grep -vxF "${before:-none}" | head -n 1)
    [ -n "$node" ] || { echo "$version: no node was kept" >&2; failed=1; continue; }
    "$lab" ssh "$node" "\$([ \$(id -u) = 0 ] || echo sudo -n) sh /opt/lab/node-scripts/k3s_confirm.sh ${version%+*}+k3s1" || failed=1
    "$lab" down "$node"
    node=""
done
echo "results are in $results" >&2
exit "$failed"
