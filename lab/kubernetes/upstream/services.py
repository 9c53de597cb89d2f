"""Services and cluster DNS on a local node: kube-proxy in iptables mode, and CoreDNS without a cache.

They run as systemd units and not as pods, so they need no images and request none of the node's resources.
"""

from collections.abc import Callable, Mapping
from typing import Any

from lab.core.model import WaitTimeout
from lab.experiment.schema import NODE
from lab.experiment.services import DOMAIN
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.health.component_log import explain_delay
from lab.kubernetes.health.node_check import read_log
from lab.kubernetes.upstream.addons import FOLDER
from lab.kubernetes.upstream.pod_network import DNS_ADDRESS, SUBNET
from lab.nodes.host import Command, Deadline, Host, put_texts, wait_until
from lab.nodes.local.network import NODE_ADDRESS

SERVICE_COMPONENTS = ("kube-proxy", "coredns")
UNITS = tuple(f"lab-{component}" for component in SERVICE_COMPONENTS)
KUBELET_DNS: Mapping[str, Any] = {"clusterDNS": [DNS_ADDRESS], "clusterDomain": DOMAIN}
CONFIG_FOLDER = "/etc/lab"
SERVICES_START_S = 180.0

COREFILE = f"""\
{{zones}} {{{{
    bind {NODE_ADDRESS}
    errors
    kubernetes {DOMAIN} in-addr.arpa ip6.arpa {{{{
        kubeconfig {CONFIG_FOLDER}/coredns.kubeconfig
        pods insecure
        ttl 30
    }}}}
    {{forward}}
    loadbalance
}}}}
"""

OBJECTS = f"""\
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{name: "system:coredns"}}
rules:
- {{apiGroups: [""], resources: [endpoints, namespaces, pods, services], verbs: [list, watch]}}
- {{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{name: "system:coredns"}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:coredns"}}
subjects: [{{apiGroup: rbac.authorization.k8s.io, kind: User, name: "system:coredns"}}]
---
apiVersion: v1
kind: Service
metadata: {{name: kube-dns, namespace: kube-system, labels: {{k8s-app: kube-dns}}}}
spec:
  clusterIP: {DNS_ADDRESS}
  ports: [{{name: dns, port: 53, protocol: UDP}}, {{name: dns-tcp, port: 53, protocol: TCP}}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: kube-dns, namespace: kube-system, labels: {{kubernetes.io/service-name: kube-dns}}}}
addressType: IPv4
endpoints: [{{addresses: [{NODE_ADDRESS}], nodeName: {NODE}}}]
ports: [{{name: dns, port: 53, protocol: UDP}}, {{name: dns-tcp, port: 53, protocol: TCP}}]
"""

START_SCRIPT = f"""\
set -e
# Replies between two pods cross only the bridge, and must still be translated. User-Mode Linux has this built in.
[ -e /proc/sys/net/bridge ] || modprobe br_netfilter
run() {{
    name=$1
    shift
    systemd-run --quiet --unit="lab-$name" --property=OOMScoreAdjust=-997 "{FOLDER}/$name" "$@"
}}
run kube-proxy --kubeconfig={CONFIG_FOLDER}/kube-proxy.kubeconfig --hostname-override={NODE} --cluster-cidr={SUBNET} \\
    --proxy-mode=iptables --conntrack-max-per-core=0
run coredns -conf {CONFIG_FOLDER}/Corefile
"""


def start(host: Host, kubectl: Kubectl, kubeconfigs: Mapping[str, str], *, isolated: bool) -> None:
    """Start both components without waiting. ``kubeconfigs`` has the credentials of each."""
    kubectl.apply(OBJECTS)
    texts = {f"{CONFIG_FOLDER}/Corefile": (render_corefile(isolated=isolated), 0o644)}
    for component in SERVICE_COMPONENTS:
        texts[f"{CONFIG_FOLDER}/{component}.kubeconfig"] = (kubeconfigs[component], 0o600)
    put_texts(host, texts)
    host.run(Command(argv=("sh", "-c", START_SCRIPT)))


def render_corefile(*, isolated: bool) -> str:
    """Return the configuration of CoreDNS. A forwarded query could carry data out of an isolated cluster."""
    if isolated:
        return COREFILE.format(zones=f"{DOMAIN} in-addr.arpa ip6.arpa", forward="")
    return COREFILE.format(zones=".", forward="forward . /etc/resolv.conf")


def wait_ready(host: Host, check_processes: Callable[[], None]) -> None:
    """Wait until the Service of CoreDNS resolves a name, which needs both components."""
    lookup = ("busybox", "nslookup", "-type=a", f"kubernetes.default.svc.{DOMAIN}.", DNS_ADDRESS)

    def probe() -> tuple[bool, str]:
        check_processes()
        result = host.run(Command(argv=("timeout", "2", *lookup), check=False, repeatable=True))
        return result.exit_status == 0, result.stdout.strip()

    try:
        wait_until("cluster DNS", probe, Deadline.after(SERVICES_START_S), interval_s=0.3)
    except WaitTimeout as error:
        causes = []
        for component, unit in zip(SERVICE_COMPONENTS, UNITS, strict=True):
            causes.append(explain_delay(component, read_log(host, unit)))
        raise WaitTimeout("\n".join([*causes, str(error)])) from error
