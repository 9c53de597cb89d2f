"""The network of pods without ``hostNetwork`` on a local node, and the firewall that confines them to it."""

from __future__ import annotations

import json

from lab.nodes.host import Command, Host

BRIDGE, SUBNET = "cni0", "10.244.0.0/24"
CNI = json.dumps(
    {
        "cniVersion": "1.0.0",
        "name": "lab",
        "plugins": [
            {
                "type": "bridge",
                "bridge": BRIDGE,
                "isDefaultGateway": True,
                "ipam": {"type": "host-local", "subnet": SUBNET},
            }
        ],
    }
)
"""The bridge is created for the first pod that needs it."""

# The node may connect to pods, as probes do. Rejecting instead of dropping spares a program its connection timeout.
FIREWALL = f"""\
set -e
nft -f - <<EOF
table ip lab {{
    chain input {{
        type filter hook input priority filter; policy drop;
        iifname {{ "lo", "eth0", "vec0" }} accept
        ip saddr {SUBNET} ct direction reply accept
        meta l4proto tcp reject with tcp reset
        reject
    }}
    chain forward {{
        type filter hook forward priority filter; policy drop;
        iifname "{BRIDGE}" oifname "{BRIDGE}" accept
        meta l4proto tcp reject with tcp reset
        reject
    }}
}}
EOF
# A kernel with IPv6 gives every interface a link-local address.
[ ! -e /proc/sys/net/ipv6 ] || nft -f - <<EOF
table ip6 lab {{
    chain input {{
        type filter hook input priority filter; policy drop;
        iifname "lo" accept
    }}
    chain forward {{
        type filter hook forward priority filter; policy drop;
    }}
}}
EOF
"""


def install_firewall(host: Host) -> None:
    """Let pods connect only to each other. Raise CommandError if the kernel rejects a rule."""
    host.run(Command(argv=("sh", "-c", FIREWALL)))
