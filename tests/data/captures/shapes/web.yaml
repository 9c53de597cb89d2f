apiVersion: v1
kind: Pod
metadata: {name: zero-request}
spec:
  containers:
  - {name: main, image: nginx, resources: {requests: {cpu: "0"}, limits: {cpu: "1", memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: with-sidecar}
spec:
  initContainers:
  - {name: setup, image: x, resources: {requests: {cpu: 300m, memory: 100Mi}, limits: {cpu: 600m, memory: 200Mi}}}
  - {name: proxy, image: x, restartPolicy: Always, resources: {requests: {cpu: 50m, memory: 32Mi}, limits: {cpu: 100m, memory: 64Mi}}}
  containers:
  - {name: web, image: nginx, volumeMounts: [{name: a, mountPath: /a}], resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
  - {name: log, image: fluentd, resources: {requests: {cpu: 20m}, limits: {cpu: 100m, memory: 32Mi, nvidia.com/gpu: 1}}}
  volumes: [{name: a, emptyDir: {}}]
---
apiVersion: v1
kind: Pod
metadata: {name: pod-requests-only}
spec:
  resources: {requests: {cpu: 400m}}
  containers:
  - {name: a, image: x, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
  - {name: b, image: x, resources: {requests: {memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-memory-only}
spec:
  resources: {requests: {memory: 400Mi}, limits: {memory: 500Mi}}
  containers:
  - {name: a, image: x, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
  - {name: b, image: x, resources: {requests: {cpu: 200m}, limits: {cpu: 300m}}}
---
apiVersion: v1
kind: Pod
metadata: {name: overhead}
spec:
  runtimeClassName: kata
  overhead: {cpu: 250m, memory: 120Mi}
  containers:
  - {name: main, image: x, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
