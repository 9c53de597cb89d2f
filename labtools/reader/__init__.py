"""Turn the arguments of a command into parts: walk them, render charts, build kustomizations, and name the rest.

For this folder::

    deploy/
      base/       kustomization.yaml, web.yaml
      prod/       kustomization.yaml, which includes ../base
      shop/       Chart.yaml, values.yaml, values-prod.yaml, templates/api.yaml
      edge.yaml
      old.tgz

``InputReader(InputSelection(listing=Listing(["deploy"]), renders=True))`` has

* ``builds``: the output of ``prod``, which stands for ``base/web.yaml``;
* ``charts``: ``shop`` with its two variants, which :mod:`.rendering` renders for a version or for a server;
* from ``open``: ``edge.yaml``, and for ``old.tgz`` an ``Unjudged`` that says why it has no text.

A file, a build and the output of a template each become a :class:`.sources.Source`, which yields its objects as parts.
:func:`.file_parts.read_parts` collects them all for the API servers, also those of ``base`` and ``values-prod.yaml``.
:mod:`labtools.pods` derives workloads from the parts that are deployed with the default values, one at a time.

`lab check` and `lab try` name a release after its chart, and give helm the API versions of the server. `lab scan` and
`lab why` leave helm its ``release-name`` and its own list, and list only the skipped input that could create a pod.
"""
