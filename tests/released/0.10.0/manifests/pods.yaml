apiVersion: v1
kind: Pod
metadata: {name: guaranteed}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 100m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: burstable}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 264Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: best-effort}
spec:
  restartPolicy: Never
  containers:
    - {name: app}
