# Two equal pods, one for each factor. The program keeps four more strings of 1 MiB each second.
apiVersion: v1
kind: Pod
metadata: {name: factor-09}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: lab.local/busybox:1
      command:
        - awk
        - 'BEGIN { s = "x"; while (length(s) < 1048576) s = s s; while (1) { n++; a[n] = s n; if (n % 4 == 0) system("sleep 1") } }'
      resources:
        requests: {cpu: 500m, memory: 16Mi}
        limits: {cpu: 500m, memory: 64Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: factor-05}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: lab.local/busybox:1
      command:
        - awk
        - 'BEGIN { s = "x"; while (length(s) < 1048576) s = s s; while (1) { n++; a[n] = s n; if (n % 4 == 0) system("sleep 1") } }'
      resources:
        requests: {cpu: 500m, memory: 16Mi}
        limits: {cpu: 500m, memory: 64Mi}
