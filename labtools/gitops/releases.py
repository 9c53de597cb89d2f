"""Find the name and the namespace under which Flux or k3s installs a Helm release."""

import shlex

from lab.manifest.workloads import Object, get_mapping, get_namespace


def format_query(obj: Object, deployed_to: set[str]) -> str:
    """Return the command that prints the objects and hooks of a release, or nothing if its namespace is not known.

    ``deployed_to`` has the namespaces that kustomizations give to the object.
    """
    if len(deployed_to) > 1:
        return ""
    spec = get_mapping(obj, "spec")
    name = get_mapping(obj, "metadata").get("name")
    namespace = spec.get("storageNamespace") or min(deployed_to, default=get_namespace(obj))
    target = spec.get("targetNamespace")
    if obj.get("kind") == "HelmRelease":
        default_name = f"{target}-{name}" if target else name
        name = spec.get("releaseName") or default_name
    else:
        namespace = target or namespace
    if not namespace or "${" in f"{name}{namespace}":
        return ""
    release = shlex.join([str(name), "-n", str(namespace)])
    return f"(helm get manifest {release} && helm get hooks {release})"
