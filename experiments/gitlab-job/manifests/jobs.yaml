# build_container, helper_container and a service with the requests and limits of a runner's configuration.
# The runner gives init-permissions the resources of the helper.
apiVersion: v1
kind: Pod
metadata: {name: runner-18-11}
spec:
  resources: {}
  restartPolicy: Never
  initContainers:
    - {name: init-permissions, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m, memory: 128Mi}}}
  containers:
    - {name: build, resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {cpu: "1", memory: 1Gi}}}
    - {name: helper, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m, memory: 128Mi}}}
    - {name: svc-0, resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: runner-19-5}
spec:
  restartPolicy: Never
  initContainers:
    - {name: init-permissions, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m, memory: 128Mi}}}
  containers:
    - {name: build, resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {cpu: "1", memory: 1Gi}}}
    - {name: helper, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m, memory: 128Mi}}}
    - {name: svc-0, resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
