apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers:
    - name: app
      image: nginx:1.29
      resources:
        requests: {cpu: 500m, memory: 256Mi}
        limits: {memory: 256Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: batch}
spec:
  containers:
    - name: app
      image: busybox:1.37
      resources:
        requests: {cpu: 100m, memory: 32Mi}
