#!/bin/sh
# Check the assumptions in lab/kubernetes/k3s.md on droplets, or with HOST=user@addr on a machine that you can reinstall.
# For each of VERSIONS, install k3s, run the five stages and the checklist, and delete the node.
# Environment: LAB (the program, default lab), VERSIONS, HOST, RESULTS (a folder; default: a new temporary one).
set -u
lab=${LAB:-lab}
results=${RESULTS:-$(mktemp -d)}
where=${HOST:+--host $HOST}
failed=0
# The lab records a node in its cache before it creates it. No other run uses this cache, so its nodes are ours.
LAB_CACHE=$(mktemp -d) || exit 1
export LAB_CACHE

# Print the nodes of the cache. Argument: "all", or "kept" to omit those that a run failed to delete.
list_nodes() {
    # With a token, the lab would list all droplets of the account.
    listing=$(DIGITALOCEAN_TOKEN='' DIGITALOCEAN_ACCESS_TOKEN='' "$lab" nodes --json) || return
    printf '%s\n' "$listing" | python3 -c '
import json, sys
for node in json.load(sys.stdin):
    if sys.argv[1] == "all" or not node["is_left_over"]:
        print(node["id"])' "$1"
}

delete_nodes() {
    nodes=$(list_nodes all) || return
    [ -n "$nodes" ] || return 0
    echo "deleting $nodes" >&2
    # shellcheck disable=SC2086  # a list of words
    "$lab" down $nodes
}

# A kept droplet is billed until it is deleted, so no signal may end this function.
clean_up() {
    status=$?
    trap '' HUP INT PIPE TERM
    if delete_nodes; then
        rm -rf "$LAB_CACHE"
    else
        echo "A node may be left. Find and delete it with:" >&2
        echo "  LAB_CACHE=$LAB_CACHE $lab nodes" >&2
        echo "  LAB_CACHE=$LAB_CACHE $lab down NODE" >&2
        status=1
    fi
    echo "results are in $results" >&2
    exit "$status"
}

trap clean_up EXIT
# dash skips the EXIT trap if a signal kills it.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 141' PIPE
trap 'exit 143' TERM

echo "this check uses LAB_CACHE=$LAB_CACHE" >&2
for version in $(echo "${VERSIONS:-v1.34.12,v1.37.1}" | tr ',' ' '); do
    # shellcheck disable=SC2086  # a list of words
    "$lab" run --distro k3s ${where:---provider digitalocean} --versions "$version" --quick \
        --stages class,kernel,quota,cpu,eviction --keep always --results "$results" || failed=1
    node=$(list_nodes kept) || exit 1
    if [ -n "$node" ]; then
        checklist="sh /opt/lab/node-scripts/k3s_confirm.sh v${version#v}"
        "$lab" ssh "$node" "\$([ \$(id -u) = 0 ] || echo sudo -n) $checklist" || failed=1
    else
        echo "$version: no node was kept" >&2
        failed=1
    fi
    delete_nodes || exit 1
done
exit "$failed"
