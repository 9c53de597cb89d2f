# The input of the files in raw/: lab try pods.yaml --versions v1.37.1 --results DIR
# create-replicas.json is the result of the `kubectl create` call for the replicas of web, which the lab does not store.
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: budget, namespace: shop}
spec: {hard: {requests.cpu: 250m}}
---
# Two replicas fit into the quota. The API server warns about the duplicate variable.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 4
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: app
          image: example.com/web:1
          env: [{name: MODE, value: a}, {name: MODE, value: b}]
          resources: {requests: {cpu: 100m}}
---
# The quota rejects it.
apiVersion: v1
kind: Pod
metadata: {name: large, namespace: shop}
spec:
  containers: [{name: app, image: example.com/web:1, resources: {requests: {cpu: 500m}}}]
---
# It has two invalid fields.
apiVersion: v1
kind: Pod
metadata: {name: invalid, namespace: other}
spec:
  containers:
    - {name: app, image: example.com/web:1, resources: {requests: {cpu: 200m, memory: 2Mi}, limits: {cpu: 100m, memory: 1Mi}}}
---
# It has resources at every level, and an extended resource that the lab removes.
apiVersion: v1
kind: Pod
metadata: {name: gpu, namespace: other}
spec:
  nodeSelector: {pool: gpu}
  resources: {limits: {cpu: 500m, memory: 256Mi}}
  initContainers: [{name: setup, image: example.com/web:1, resources: {limits: {memory: 32Mi}}}]
  containers: [{name: app, image: example.com/web:1, resources: {limits: {cpu: 100m, example.com/gpu: 1}}}]
