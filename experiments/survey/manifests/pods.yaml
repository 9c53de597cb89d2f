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
    requests: {cpu: 40m, memory: 48Mi}
  containers:
  - name: app
    resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: none-pod-limits}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  containers:
  - name: app
    resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: none-pod-equal}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
    limits: {cpu: 40m, memory: 48Mi}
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
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-empty}
spec:
  resources: {}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-requests}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-equal}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
    limits: {cpu: 40m, memory: 48Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-absent}
spec:
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
      limits: {cpu: 200m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-empty}
spec:
  resources: {}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
      limits: {cpu: 200m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-requests}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
      limits: {cpu: 200m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: range-pod-limits}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
      limits: {cpu: 200m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-absent}
spec:
  containers:
  - name: app
    resources:
      requests: {cpu: 40m, memory: 48Mi}
      limits: {cpu: 40m, memory: 48Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-empty}
spec:
  resources: {}
  containers:
  - name: app
    resources:
      requests: {cpu: 40m, memory: 48Mi}
      limits: {cpu: 40m, memory: 48Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-requests}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 40m, memory: 48Mi}
      limits: {cpu: 40m, memory: 48Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-limits}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 40m, memory: 48Mi}
      limits: {cpu: 40m, memory: 48Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: equal-pod-equal}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
    limits: {cpu: 40m, memory: 48Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 40m, memory: 48Mi}
      limits: {cpu: 40m, memory: 48Mi}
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
      requests: {cpu: 30m, memory: 24Mi}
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
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-absent-critical}
spec:
  priorityClassName: system-node-critical
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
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
      requests: {cpu: 30m, memory: 24Mi}
    volumeMounts:
    - {name: memory, mountPath: /memory}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-empty-sidecar}
spec:
  resources: {}
  initContainers:
  - name: sidecar
    restartPolicy: Always
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-empty-init}
spec:
  resources: {}
  initContainers:
  - name: init
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-empty-critical}
spec:
  resources: {}
  priorityClassName: system-node-critical
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-empty-volume}
spec:
  resources: {}
  volumes:
  - name: memory
    emptyDir: {medium: Memory}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
    volumeMounts:
    - {name: memory, mountPath: /memory}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-requests-sidecar}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
  initContainers:
  - name: sidecar
    restartPolicy: Always
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-requests-init}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
  initContainers:
  - name: init
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-requests-critical}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
  priorityClassName: system-node-critical
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-requests-volume}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
  volumes:
  - name: memory
    emptyDir: {medium: Memory}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
    volumeMounts:
    - {name: memory, mountPath: /memory}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-sidecar}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  initContainers:
  - name: sidecar
    restartPolicy: Always
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-init}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  initContainers:
  - name: init
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-critical}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  priorityClassName: system-node-critical
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-limits-volume}
spec:
  resources:
    limits: {cpu: 200m, memory: 64Mi}
  volumes:
  - name: memory
    emptyDir: {medium: Memory}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
    volumeMounts:
    - {name: memory, mountPath: /memory}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-equal-sidecar}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
    limits: {cpu: 40m, memory: 48Mi}
  initContainers:
  - name: sidecar
    restartPolicy: Always
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-equal-init}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
    limits: {cpu: 40m, memory: 48Mi}
  initContainers:
  - name: init
    resources:
      requests: {cpu: 10m, memory: 16Mi}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-equal-critical}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
    limits: {cpu: 40m, memory: 48Mi}
  priorityClassName: system-node-critical
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: requests-pod-equal-volume}
spec:
  resources:
    requests: {cpu: 40m, memory: 48Mi}
    limits: {cpu: 40m, memory: 48Mi}
  volumes:
  - name: memory
    emptyDir: {medium: Memory}
  containers:
  - name: app
    resources:
      requests: {cpu: 30m, memory: 24Mi}
    volumeMounts:
    - {name: memory, mountPath: /memory}
