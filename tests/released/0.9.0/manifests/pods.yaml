apiVersion: v1
kind: Pod
metadata: {name: crasher}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sh, -c, "sleep 3; exit 1"]
