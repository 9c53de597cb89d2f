apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sleep, "600"]
      readinessProbe:
        exec: {command: ["false"]}
        periodSeconds: 10
