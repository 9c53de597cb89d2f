apiVersion: v1
kind: Pod
metadata: {name: plain}
spec:
  restartPolicy: Never
  containers:
    - name: build
      image: lab.local/gcc:1
      command: [time, -f, "compile_s=%e", gcc, -O1, -c, /src/gun.i, -o, /tmp/gun.o]
      resources: {requests: {cpu: 200m}, limits: {cpu: "1"}}
---
apiVersion: v1
kind: Pod
metadata: {name: empty-block}
spec:
  restartPolicy: Never
  resources: {}
  containers:
    - name: build
      image: lab.local/gcc:1
      command: [time, -f, "compile_s=%e", gcc, -O1, -c, /src/gun.i, -o, /tmp/gun.o]
      resources: {requests: {cpu: 200m}, limits: {cpu: "1"}}
---
apiVersion: v1
kind: Pod
metadata: {name: busy}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  containers:
    - name: loop
      image: lab.local/busybox:1
      command: [sh, -c, "while :; do :; done"]
      resources: {requests: {cpu: 400m}}
