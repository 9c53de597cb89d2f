apiVersion: v1
kind: Pod
metadata: {name: limited}
spec:
  volumes: [{name: cache, emptyDir: {medium: Memory}}]
  containers:
    - name: app
      resources: {limits: {memory: 256Mi}}
      volumeMounts: [{name: cache, mountPath: /cache}]
---
apiVersion: v1
kind: Pod
metadata: {name: empty-block}
spec:
  resources: {}
  volumes: [{name: cache, emptyDir: {medium: Memory}}]
  containers:
    - name: app
      resources: {limits: {memory: 256Mi}}
      volumeMounts: [{name: cache, mountPath: /cache}]
---
# Without a limit, limits.memory is the node's allocatable memory.
apiVersion: v1
kind: Pod
metadata: {name: unlimited}
spec:
  volumes: [{name: cache, emptyDir: {medium: Memory}}]
  containers:
    - name: app
      env: [{name: ALLOCATABLE_MIB, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}]
      volumeMounts: [{name: cache, mountPath: /cache}]
---
apiVersion: v1
kind: Pod
metadata: {name: size-limit}
spec:
  volumes: [{name: cache, emptyDir: {medium: Memory, sizeLimit: 10Mi}}]
  containers:
    - name: app
      resources: {limits: {memory: 256Mi}}
      volumeMounts: [{name: cache, mountPath: /cache}]
---
apiVersion: v1
kind: Pod
metadata: {name: full}
spec:
  restartPolicy: Always
  volumes: [{name: cache, emptyDir: {medium: Memory}}]
  containers:
    - name: app
      resources: {limits: {memory: 64Mi}}
      volumeMounts: [{name: cache, mountPath: /cache}]
