"""The network of pods without ``hostNetwork`` on a local node: its routes, and the firewall that confines pods."""

import json

from lab.nodes.host import Command, Host
from lab.nodes.local.network import NODE_ADDRESS

BRIDGE = "cni0"
SUBNET = "10.244.0.0/24"
SERVICE_SUBNET = "10.96.0.0/16"
API_ADDRESS = "10.96.0.1"
DNS_ADDRESS = "10.96.0.10"
CNI = json.dumps(
    {
        "cniVersion": "1.0.0",
        "name": "lab",
        "plugins": [
            {
                "type": "bridge",
                "bridge": BRIDGE,
                "isDefaultGateway": True,
                # A pod can reach itself through its Service.
                "hairpinMode": True,
                "ipam": {"type": "host-local", "subnet": SUBNET},
            },
            {"type": "portmap", "capabilities": {"portMappings": True}},
        ],
    }
)
"""The bridge is created for the first pod that needs it."""

# The node's network knows only the node's own address. An address that no Service has must not leave this machine.
ROUTES = f"""\
table ip lab-routes {{
    chain postrouting {{
        type nat hook postrouting priority srcnat + 1;
        ip saddr {SUBNET} oifname {{ "eth0", "vec0" }} masquerade
    }}
    chain output {{
        type filter hook output priority filter;
        ip daddr {SERVICE_SUBNET} reject
    }}
    chain forward {{
        type filter hook forward priority filter;
        ip daddr {SERVICE_SUBNET} reject
    }}
}}
"""

# The node may connect to pods, as probes do, and pods to the Service of CoreDNS.
# Rejecting instead of dropping spares a program its connection timeout.
FIREWALL_SCRIPT = f"""\
set -e
nft -f - <<EOF
table ip lab {{
    chain input {{
        type filter hook input priority filter; policy drop;
        iifname {{ "lo", "eth0", "vec0" }} accept
        ip saddr {SUBNET} ct direction reply accept
        ct status dnat ip daddr {NODE_ADDRESS} meta l4proto {{ tcp, udp }} th dport 53 accept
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
# Every interface has a link-local address, unless the kernel is an old one without IPv6.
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
    host.run(Command(argv=("sh", "-c", FIREWALL_SCRIPT)))


def install_routes(host: Host) -> None:
    """Let pods connect to what the node can reach, unless the firewall rejects it."""
    host.run(Command(argv=("nft", "-f", "-"), stdin=ROUTES))
