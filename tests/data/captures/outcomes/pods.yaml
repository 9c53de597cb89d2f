# The capture is that of: lab try pods.yaml --real-images --versions v1.37.1 --node-cpus 2 --results FOLDER
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Pod
  metadata: {name: wrong-port}
  spec:
    containers:
    - name: app
      image: &busybox lab.local/busybox:1
      command: &idle [sh, -c, "trap 'exit 0' TERM; sleep 999 & wait"]
      livenessProbe: {tcpSocket: {port: 81}, periodSeconds: 8, failureThreshold: 12}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: unused}
  spec:
    selector: {matchLabels: {app: unused}}
    template:
      metadata: {labels: {app: unused}}
      spec:
        containers:
        - name: httpd
          image: *busybox
          command: &serve [sh, -c, "trap 'exit 0' TERM; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {httpGet: {port: 8080, path: /hostname}, periodSeconds: 3, timeoutSeconds: 9}
          livenessProbe: {tcpSocket: {port: 8080}, initialDelaySeconds: 120}
          resources: {requests: {cpu: 100m}}
          env: [{name: GOMAXPROCS, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: used}
  spec:
    containers:
    - {name: httpd, image: *busybox, command: *serve}
    - name: client
      image: *busybox
      command:
      - sh
      - -c
      - |
        trap 'exit 0' TERM
        until wget -qO- 127.0.0.1:8080/hostname; do sleep 1; done
        for i in $(seq 10); do wget -qO- 127.0.0.1:8080/hostname; done
        dd if=/dev/zero bs=40M count=1 | sleep 999 & wait
      resources: {requests: {memory: 8Mi}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: late}
  spec:
    activeDeadlineSeconds: 5
    template:
      spec:
        restartPolicy: Never
        containers: [{name: app, image: *busybox, command: [sleep, "15"]}]
- apiVersion: batch/v1
  kind: Job
  metadata: {name: migrate}
  spec:
    template:
      spec:
        restartPolicy: Never
        containers:
        - {name: migrate, image: *busybox, command: ["true"]}
        - {name: proxy, image: *busybox, command: *idle}
- apiVersion: v1
  kind: Pod
  metadata: {name: preloaded}
  spec:
    restartPolicy: Never
    volumes: [{name: files, emptyDir: {medium: Memory}}]
    initContainers:
    - name: fill
      image: *busybox
      command: [dd, if=/dev/zero, of=/files/a, bs=1M, count=60]
      resources: &limit {limits: {memory: 100Mi}}
      volumeMounts: [{name: files, mountPath: /files}]
    containers:
    - {name: app, image: *busybox, command: [dd, if=/dev/zero, of=/dev/null, bs=60M, count=1], resources: *limit}
- apiVersion: v1
  kind: Secret
  metadata: {name: login}
  stringData: {username: postgres, level: failed, probe: liveness}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: database}
  spec:
    backoffLimit: 0
    template:
      spec:
        restartPolicy: Never
        containers:
        - name: postgres
          image: *busybox
          command: *idle
          envFrom: [{secretRef: {name: login}}]
          livenessProbe: {tcpSocket: {port: 81}, periodSeconds: 4}
- apiVersion: v1
  kind: Pod
  metadata: {name: tools}
  spec:
    restartPolicy: Never
    volumes: [{name: tools, image: {reference: *busybox}}]
    containers:
    - name: app
      image: *busybox
      command: [ls, /part/busybox]
      volumeMounts: [{name: tools, mountPath: /part, subPath: bin}]
