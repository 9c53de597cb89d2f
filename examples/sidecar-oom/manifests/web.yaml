apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  restartPolicy: Always
  initContainers:
    - {name: proxy, image: envoy, restartPolicy: Always, resources: {limits: {memory: 64Mi}}}
  containers:
    - {name: app, image: nginx, resources: {requests: {cpu: 100m, memory: 64Mi}}}
