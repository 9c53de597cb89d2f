apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  containers:
    - name: app
      image: nginx:1.29
      resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m}}
