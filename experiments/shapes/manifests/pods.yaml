# The seven combinations, then what people ask about next.
apiVersion: v1
kind: Pod
metadata: {name: guaranteed}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 200m, memory: 64Mi}, limits: {cpu: 200m, memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: limits-only}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {limits: {cpu: 200m, memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: burstable}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {cpu: 200m, memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-only}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 100m}}}
---
apiVersion: v1
kind: Pod
metadata: {name: memory-only}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: one-of-two}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 100m, memory: 64Mi}}}
    - {name: helper}
---
apiVersion: v1
kind: Pod
metadata: {name: nothing}
spec:
  restartPolicy: Never
  containers:
    - {name: app}
---
apiVersion: v1
kind: Pod
metadata: {name: sidecar}
spec:
  restartPolicy: Never
  initContainers:
    - {name: proxy, restartPolicy: Always}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 100m, memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: init}
spec:
  restartPolicy: Never
  initContainers:
    - {name: migrate}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 100m, memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: empty-requests}
spec:
  restartPolicy: Never
  resources: {requests: {}}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 32Mi}, limits: {cpu: 200m, memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: zeros}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: "0", memory: "0"}}}
