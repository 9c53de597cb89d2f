apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  terminationGracePeriodSeconds: 5
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sh, -c, "echo workers=2; trap 'exit 0' TERM; sleep 3600 & wait"]
      livenessProbe: {tcpSocket: {port: 9999}, initialDelaySeconds: 2, periodSeconds: 4}
      resources:
        limits: {memory: 64Mi}
