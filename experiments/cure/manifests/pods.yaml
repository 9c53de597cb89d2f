# A job pod as GitLab Runner 18.11 builds it, a pod with an empty block, and one whose block has values; each once for
# every moment at which it is created.
apiVersion: v1
kind: Pod
metadata: {name: job-before}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: build, resources: {requests: {cpu: 500m, memory: 128Mi}, limits: {cpu: "1", memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: job-cured}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: build, resources: {requests: {cpu: 500m, memory: 128Mi}, limits: {cpu: "1", memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 200m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web-before}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web-quota}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web-quota-cured}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web-cured}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web-after}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web-warned}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: real-before}
spec:
  restartPolicy: Never
  resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: real-cured}
spec:
  restartPolicy: Never
  resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}
  containers:
    - {name: app, resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
