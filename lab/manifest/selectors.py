"""Evaluate label selectors, as the API server and the scheduler do."""

from lab.manifest.workloads import Object, get_mapping, list_mappings


def list_requirements(selector: Object) -> list[Object]:
    """Return the ``matchLabels`` and ``matchExpressions`` of a selector, all in the form of the latter."""
    labels = get_mapping(selector, "matchLabels").items()
    equalities = [{"key": key, "operator": "In", "values": [value]} for key, value in labels]
    return [*equalities, *list_mappings(selector, "matchExpressions")]


def matches(selector: Object, labels: Object) -> bool:
    """Return whether labels meet every requirement of a selector. An empty selector matches everything.

    >>> matches({"matchLabels": {"app": "web"}}, {"app": "web", "tier": "front"})
    True
    """
    return all(is_met(requirement, labels) for requirement in list_requirements(selector))


def is_met(requirement: Object, labels: Object) -> bool:
    """Return whether labels meet an entry of ``matchExpressions``. ``Gt`` and ``Lt`` are never met."""
    key = str(requirement.get("key"))
    match requirement.get("operator"):
        case "In":
            return labels.get(key) in list_texts(requirement)
        case "NotIn":
            return labels.get(key) not in list_texts(requirement)
        case "Exists":
            return key in labels
        case operator:
            return operator == "DoesNotExist" and key not in labels


def list_texts(owner: Object, key: str = "values") -> list[str]:
    """Return a list of texts. The API server reports a field that is not a list, so that counts as empty."""
    values = owner.get(key)
    return [str(value) for value in values] if isinstance(values, list) else []
