apiVersion: v1
kind: Pod
metadata: {name: whole}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {limits: {cpu: "1", memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: whole-empty-block}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: app, resources: {limits: {cpu: "1", memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: with-sibling}
spec:
  restartPolicy: Never
  containers:
    - {name: whole, resources: {limits: {cpu: "1", memory: 64Mi}}}
    - {name: fraction, resources: {limits: {cpu: 500m, memory: 64Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: no-limit}
spec:
  restartPolicy: Never
  containers:
    - {name: app, resources: {requests: {cpu: 500m, memory: 64Mi}, limits: {memory: 64Mi}}}
