apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  restartPolicy: Always
  terminationGracePeriodSeconds: 1
  volumes: [{name: state, emptyDir: {}}]
  containers:
    - name: app
      image: lab.local/busybox:1
      imagePullPolicy: Never
      volumeMounts: [{name: state, mountPath: /state}]
      command: [sh, -c, "mkdir /state/first && touch /tmp/up; sleep 3600"]
      startupProbe:
        exec: {command: [cat, /tmp/up]}
        periodSeconds: 30
        timeoutSeconds: 5
        failureThreshold: 100
      livenessProbe:
        exec: {command: [sh, -c, "echo probed=1 > /proc/1/fd/1; test ! -e /tmp/sick"]}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 1
