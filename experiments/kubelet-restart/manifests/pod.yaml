apiVersion: v1
kind: Pod
metadata: {name: slow}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: lab.local/busybox:1
      imagePullPolicy: Never
      command: [sleep, "3600"]
      startupProbe:
        exec: {command: [cat, /does-not-exist]}
        periodSeconds: 3
        timeoutSeconds: 3
        failureThreshold: 500
