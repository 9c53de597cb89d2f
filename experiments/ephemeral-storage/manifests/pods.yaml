apiVersion: v1
kind: Pod
metadata: {name: below-limit}
spec:
  containers:
    - {name: app, resources: {limits: {ephemeral-storage: 30Mi}}}
---
# The pod's total of 110Mi is not exceeded.
apiVersion: v1
kind: Pod
metadata: {name: container-limit}
spec:
  restartPolicy: Always
  containers:
    - {name: app, resources: {limits: {ephemeral-storage: 10Mi}}}
    - {name: idle, resources: {limits: {ephemeral-storage: 100Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-total}
spec:
  volumes: [{name: scratch, emptyDir: {}}]
  containers:
    - name: app
      resources: {limits: {ephemeral-storage: 10Mi}}
      volumeMounts: [{name: scratch, mountPath: /scratch}]
---
apiVersion: v1
kind: Pod
metadata: {name: size-limit}
spec:
  volumes: [{name: scratch, emptyDir: {sizeLimit: 10Mi}}]
  containers:
    - {name: app, volumeMounts: [{name: scratch, mountPath: /scratch}]}
---
apiVersion: v1
kind: Pod
metadata: {name: in-memory}
spec:
  volumes: [{name: scratch, emptyDir: {medium: Memory}}]
  containers:
    - name: app
      resources: {limits: {ephemeral-storage: 10Mi}}
      volumeMounts: [{name: scratch, mountPath: /scratch}]
---
# As above, the pod's total of 110Mi is not exceeded.
apiVersion: v1
kind: Pod
metadata: {name: sidecar-limit}
spec:
  initContainers:
    - {name: sidecar, restartPolicy: Always, resources: {limits: {ephemeral-storage: 10Mi}}}
  containers:
    - {name: app, resources: {limits: {ephemeral-storage: 100Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: witness}
spec:
  containers:
    - {name: app, resources: {limits: {ephemeral-storage: 10Mi}}}
