apiVersion: v1
kind: Pod
metadata: {name: from-before}
spec:
  restartPolicy: Never
  resources: {}
  containers:
  - name: app
    image: registry.example/app:1
    resources: {requests: {cpu: 100m, memory: 64Mi}}
---
apiVersion: v1
kind: Pod
metadata: {name: new}
spec:
  restartPolicy: Never
  resources: {}
  containers:
  - name: app
    image: registry.example/app:1
    resources: {requests: {cpu: 100m, memory: 64Mi}}
