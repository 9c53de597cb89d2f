apiVersion: apps/v1
kind: StatefulSet
metadata: {name: server}
spec:
  serviceName: server
  selector: {matchLabels: {app: server}}
  template:
    metadata: {labels: {app: server}}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: app
          image: lab.local/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 3600 & wait"]
---
apiVersion: v1
kind: Pod
metadata: {name: unhealthy}
spec:
  containers:
    - name: app
      image: any
      livenessProbe: {exec: {command: [sh, -c, exit 1]}, periodSeconds: 1, failureThreshold: 1}
