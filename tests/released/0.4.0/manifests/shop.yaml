apiVersion: v1
kind: Secret
metadata: {name: database}
stringData: {password: not-a-real-password}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  labels: {app: web}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sh, -c, 'echo hello >/tmp/index.html; echo "connected with $PASSWORD"; echo mode=test; exec httpd -f -p 8080 -h /tmp']
      env:
        - name: PASSWORD
          valueFrom: {secretKeyRef: {name: database, key: password}}
      readinessProbe:
        tcpSocket: {port: 8080}
        periodSeconds: 1
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: shell
      image: lab.local/busybox:1
      command: [sleep, "600"]
