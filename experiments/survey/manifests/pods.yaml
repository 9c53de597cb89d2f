# Written by ../generate.py. Do not edit.
apiVersion: v1
kind: Pod
metadata: {name: none-pod-absent}
spec:
  containers:
  - name: app
    resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: none-pod-empty}
spec:
  resources: {}
  containers:
  - name: app
    resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: none-pod-requests}
spec:
  resources:
    requests: {cpu: 120m, memory: 64Mi}
  containers:
  - name: app
    resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: none-pod-limits}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  containers:
  - name: app
    resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: none-pod-equal}
spec:
  resources:
    requests: {cpu: 120m, memory: 64Mi}
    limits: {cpu: 120m, memory: 64Mi}
  containers:
  - name: app
    resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-absent}
spec:
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-empty}
spec:
  resources: {}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-requests}
spec:
  resources:
    requests: {cpu: 120m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-equal}
spec:
  resources:
    requests: {cpu: 120m, memory: 64Mi}
    limits: {cpu: 120m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-absent}
spec:
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
      limits: {cpu: 500m, memory: 128Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-empty}
spec:
  resources: {}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
      limits: {cpu: 500m, memory: 128Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-requests}
spec:
  resources:
    requests: {cpu: 120m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
      limits: {cpu: 500m, memory: 128Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-limits}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
      limits: {cpu: 500m, memory: 128Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-absent}
spec:
  containers:
  - name: app
    resources:
      requests: {cpu: 120m, memory: 64Mi}
      limits: {cpu: 120m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-empty}
spec:
  resources: {}
  containers:
  - name: app
    resources:
      requests: {cpu: 120m, memory: 64Mi}
      limits: {cpu: 120m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-requests}
spec:
  resources:
    requests: {cpu: 120m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 120m, memory: 64Mi}
      limits: {cpu: 120m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-limits}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 120m, memory: 64Mi}
      limits: {cpu: 120m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-equal}
spec:
  resources:
    requests: {cpu: 120m, memory: 64Mi}
    limits: {cpu: 120m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 120m, memory: 64Mi}
      limits: {cpu: 120m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-absent-sidecar}
spec:
  initContainers:
  - name: sidecar
    restartPolicy: Always
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-absent-init}
spec:
  initContainers:
  - name: init
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-absent-critical}
spec:
  priorityClassName: system-node-critical
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-absent-volume}
spec:
  volumes:
  - name: memory
    emptyDir: {medium: Memory}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
    volumeMounts:
    - {name: memory, mountPath: /memory}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-sidecar}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  initContainers:
  - name: sidecar
    restartPolicy: Always
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-init}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  initContainers:
  - name: init
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-critical}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  priorityClassName: system-node-critical
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-volume}
spec:
  resources:
    limits: {cpu: 500m, memory: 128Mi}
  volumes:
  - name: memory
    emptyDir: {medium: Memory}
  containers:
  - name: app
    resources:
      requests: {cpu: 60m, memory: 32Mi}
    volumeMounts:
    - {name: memory, mountPath: /memory}
