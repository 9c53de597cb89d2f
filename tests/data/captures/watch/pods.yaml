# The input of the files in raw/. tests.helpers.images.build_shell_image writes shell.tar.
#   lab try pods.yaml --real-images --image-archive lab.local/shell:1=shell.tar --duration 50 --versions v1.37.1 --results DIR
---
# Runs and logs values.
apiVersion: v1
kind: Pod
metadata: {name: ready}
spec:
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'echo workers=4; echo ratio=0.5; echo mode=fast; echo listening; sleep 999']
      resources: {limits: {cpu: 100m, memory: 64Mi}}
---
# Exits once without an error. The second instance uses more memory.
apiVersion: v1
kind: Pod
metadata: {name: restarted}
spec:
  volumes: [{name: data, emptyDir: {}}]
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'if mkdir /data/once; then echo run=1; sleep 2; else echo run=2; dd if=/dev/zero of=/dev/null bs=20M count=1; sleep 999; fi']
      volumeMounts: [{name: data, mountPath: /data}]
      resources: {limits: {cpu: 100m}}
---
# Fails a name lookup at every start.
apiVersion: v1
kind: Pod
metadata: {name: crash-loop}
spec:
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'wget http://db; exit 3']
---
# Exceeds its memory limit.
apiVersion: v1
kind: Pod
metadata: {name: oom}
spec:
  restartPolicy: Never
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 2; dd if=/dev/zero of=/dev/null bs=64M count=1']
      resources: {limits: {memory: 32Mi}}
---
# Fails its liveness probe and is restarted.
apiVersion: v1
kind: Pod
metadata: {name: probe}
spec:
  terminationGracePeriodSeconds: 2
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
      livenessProbe: {exec: {command: ["false"]}, initialDelaySeconds: 20, failureThreshold: 1, timeoutSeconds: 20}
---
# Fails its liveness probe, exits with 0 on SIGTERM and is not restarted.
apiVersion: v1
kind: Pod
metadata: {name: probe-once}
spec:
  restartPolicy: Never
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'trap "exit 0" TERM; sleep 999 & wait']
      livenessProbe: {exec: {command: ["false"]}, initialDelaySeconds: 5, failureThreshold: 1, timeoutSeconds: 20}
---
# Never passes its readiness probe.
apiVersion: v1
kind: Pod
metadata: {name: never-ready}
spec:
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
      readinessProbe: {exec: {command: ["false"]}, timeoutSeconds: 20}
---
# Passes its readiness probe once.
apiVersion: v1
kind: Pod
metadata: {name: was-ready}
spec:
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
      readinessProbe: {exec: {command: [mkdir, /tmp/once]}, failureThreshold: 2, timeoutSeconds: 20}
---
# Its init container fails.
apiVersion: v1
kind: Pod
metadata: {name: init-fails}
spec:
  restartPolicy: Never
  initContainers:
    - name: setup
      image: lab.local/shell:1
      command: [sh, -c, 'exit 2']
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
---
# Its init container does not end.
apiVersion: v1
kind: Pod
metadata: {name: init-hangs}
spec:
  initContainers:
    - name: setup
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
---
# Completes, so its sidecar is killed. It has pod-level limits.
apiVersion: v1
kind: Pod
metadata: {name: sidecar}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 2
  resources: {limits: {cpu: 500m, memory: 128Mi}}
  initContainers:
    - name: setup
      image: lab.local/shell:1
      command: [sh, -c, 'true']
    - name: proxy
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
      restartPolicy: Always
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 2']
---
# The runtime cannot start its command.
apiVersion: v1
kind: Pod
metadata: {name: no-command}
spec:
  restartPolicy: Never
  containers:
    - {name: app, image: lab.local/shell:1, command: [absent]}
---
# The kubelet does not create its container.
apiVersion: v1
kind: Pod
metadata: {name: non-root}
spec:
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
      securityContext: {runAsNonRoot: true}
---
# Exceeds its ephemeral storage limit.
apiVersion: v1
kind: Pod
metadata: {name: evicted}
spec:
  terminationGracePeriodSeconds: 2
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'dd if=/dev/zero of=/tmp/file bs=1M count=3; sleep 999']
      resources: {limits: {ephemeral-storage: 1Mi}}
---
# The API server rejects it.
apiVersion: v1
kind: Pod
metadata: {name: rejected}
spec:
  containers:
    - name: app
      image: lab.local/shell:1
      command: [sh, -c, 'sleep 999']
      resources: {requests: {cpu: 200m}, limits: {cpu: 100m}}
