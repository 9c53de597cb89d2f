apiVersion: v1
kind: Pod
metadata: {name: plain}
spec:
  restartPolicy: Never
  containers:
    - {name: build, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: empty-block}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - {name: build, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-requests}
spec:
  restartPolicy: Never
  resources:
    requests: {cpu: 400m, memory: 256Mi}
  containers:
    - {name: build, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-limits}
spec:
  restartPolicy: Never
  resources:
    requests: {cpu: 400m, memory: 256Mi}
    limits: {cpu: 500m, memory: 300Mi}
  containers:
    - {name: build, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: guaranteed-plain}
spec:
  restartPolicy: Never
  containers:
    - {name: build, resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 100m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: guaranteed-requests}
spec:
  restartPolicy: Never
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  containers:
    - {name: build, resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 100m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: guaranteed-limits}
spec:
  restartPolicy: Never
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {cpu: 100m, memory: 128Mi}
  containers:
    - {name: build, resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {cpu: 100m, memory: 128Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: full-plain}
spec:
  restartPolicy: Never
  containers:
    - {name: build, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: full-pod-limits}
spec:
  restartPolicy: Never
  resources:
    requests: {cpu: 400m, memory: 256Mi}
    limits: {cpu: 500m, memory: 300Mi}
  containers:
    - {name: build, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
    - {name: helper, resources: {requests: {cpu: 200m, memory: 128Mi}, limits: {cpu: 500m, memory: 256Mi}}}
