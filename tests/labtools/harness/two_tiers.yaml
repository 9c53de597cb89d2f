# An application that needs an ordinary Linux and finds its database in another namespace.
apiVersion: v1
kind: Service
metadata: {name: db, namespace: data}
spec: {clusterIP: None, selector: {app: db}, ports: [{port: 8080}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: data}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
        - name: db
          image: lab.local/busybox:1
          command: [sh, -c, 'echo rows >/tmp/index.html; exec httpd -f -p "[::]:8080" -h /tmp']
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: default}
# These belong to the cluster that it was exported from.
spec: {type: NodePort, clusterIP: 172.20.1.1, selector: {app: web}, ports: [{port: 80, targetPort: 8080, nodePort: 80}]}
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: default, labels: {app: web}}
spec:
  initContainers:
    - name: wait
      image: lab.local/busybox:1
      command: [sh, -c, 'until wget -qO- http://db-0.db.data.svc.cluster.local.:8080/; do sleep 1; done']
  containers:
    - {name: web, image: lab.local/busybox:1, command: [httpd, -f, -p, "8080", -h, /etc]}
---
apiVersion: v1
kind: Pod
metadata: {name: orphans}
spec:
  shareProcessNamespace: true
  restartPolicy: Never
  containers:
    - name: app
      image: lab.local/busybox:1
      command:
        - sh
        - -c
        - |
          (sleep 1 &)
          sleep 5
          set -- /proc/[0-9]*
          echo "processes=$# first=$(cat /proc/1/comm)"
---
apiVersion: v1
kind: Pod
metadata: {name: own-users}
spec:
  hostUsers: false
  restartPolicy: Never
  containers:
    - {name: app, image: lab.local/busybox:1, command: [grep, -w, "65536", /proc/self/uid_map]}
---
apiVersion: v1
kind: Service
metadata: {name: without-ports, namespace: default}
spec: {selector: {app: web}}
