{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {WORKERS: "7", DB_HOST: postgres}}
---
{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {PASSWORD: 'hunter2"quoted'}}
---
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  initContainers:
  - name: setup
    image: lab.local/shell:1
    command: [sh, -c, 'echo ok >/data/index.html; echo $PASSWORD >/dev/termination-log; sleep 0.5']
    envFrom: [secretRef: {name: login}]
    volumeMounts: [{name: data, mountPath: /data}]
  containers:
  - name: app
    image: lab.local/shell:1
    command: [sh, -c, 'printf "workers=$WORKERS\npassword=$PASSWORD\n\033[2J%020000d\n" 0; exec httpd -f -h /data']
    envFrom: [configMapRef: {name: settings}, secretRef: {name: login}, configMapRef: {name: absent}]
    volumeMounts: [{name: data, mountPath: /data}]
    readinessProbe: {httpGet: {port: 80}, periodSeconds: 1, timeoutSeconds: 5}
---
apiVersion: v1
kind: Pod
metadata: {name: hog}
spec:
  restartPolicy: Never
  containers:
  - name: app
    image: lab.local/shell:1
    command: [sh, -c, 'echo allocating; sleep 1; dd if=/dev/zero of=/dev/null bs=64M count=1']
    resources: {limits: {memory: 32Mi}}
