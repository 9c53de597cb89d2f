apiVersion: v1
kind: Pod
metadata: {name: logger}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sh, -c, "dd if=/dev/zero of=/logs/all bs=1M count=8; sleep 3600"]
      volumeMounts: [{name: logs, mountPath: /logs}]
  volumes: [{name: logs, emptyDir: {sizeLimit: 2Mi}}]
---
apiVersion: v1
kind: Pod
metadata: {name: unready}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sleep, "3600"]
      readinessProbe: {exec: {command: ["false"]}, periodSeconds: 5}
