# A real server with a Service and a load, so that `lab try --real-images --find-limit` can size it.
# Replace the Job with a client that sends what your own clients do.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: memcached
spec:
  selector:
    matchLabels: {app: memcached}
  template:
    metadata:
      labels: {app: memcached}
    spec:
      securityContext: {runAsUser: 11211}
      containers:
        - name: memcached
          image: memcached:1.6
          command: [memcached, -m, "128"]
          readinessProbe:
            tcpSocket: {port: 11211}
            periodSeconds: 3
          resources:
            requests: {cpu: 500m, memory: 32Mi}
            limits: {memory: 32Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: memcached
spec:
  selector: {app: memcached}
  ports:
    - port: 11211
---
# Stores 600 values of 64 KiB. The pods start together, so it tries again until the server answers.
apiVersion: batch/v1
kind: Job
metadata:
  name: load
spec:
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
        - name: client
          image: lab.local/busybox:1
          command: [sh, -c]
          args:
            - |
              cat >/tmp/fill.awk <<'END'
              BEGIN {
                value = "x"
                while (length(value) < 65536) value = value value
                for (i = 0; i < 600; i++) {
                  printf "set key%d 0 0 65536 noreply\r\n", i
                  print value "\r"
                }
              }
              END
              until nc -w 5 memcached 11211 -e awk -f /tmp/fill.awk; do sleep 1; done
          resources:
            requests: {cpu: 300m, memory: 64Mi}
            limits: {memory: 64Mi}
