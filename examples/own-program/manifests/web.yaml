apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  restartPolicy: Never
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sort, /dev/zero]
      resources: {limits: {memory: 64Mi}}
