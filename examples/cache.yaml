# A pod that holds 100 MiB under a lower limit, for `lab try --real-images`. Every node of the lab has its image.
apiVersion: v1
kind: Pod
metadata:
  name: cache
spec:
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sh, -c, "dd if=/dev/zero bs=100M count=1 | sleep 86400"]
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {memory: 64Mi}
