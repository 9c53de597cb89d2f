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
* ``charts``: ``shop``, which :mod:`.rendering` renders for a version, or for the kinds of a server;
* from ``open``: the text of ``edge.yaml``, and for ``old.tgz`` an ``Unjudged`` that says why it has none.

With ``is_exhaustive``, it also builds ``base`` and renders ``values-prod.yaml``, and each object has a key such as
``deploy/prod/kustomization.yaml: apps/Deployment shop/web 1``. :func:`.file_parts.read_parts` returns all objects.
:mod:`labtools.pods` finds the workloads in the same texts, one at a time, because an export can have a gigabyte.

`lab check` and `lab try` name a release after its chart, and give helm the API versions of the server. `lab scan` and
`lab why` leave helm its ``release-name`` and its own list, and list only the skipped input that could create a pod.
"""
