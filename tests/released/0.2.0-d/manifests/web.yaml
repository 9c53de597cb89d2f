apiVersion: v1
kind: Pod
metadata:
  name: web
  labels:
    app.kubernetes.io/name: web
spec:
  terminationGracePeriodSeconds: 6
  containers:
    - name: app
      image: example.com/shop/web:2.1
      env:
        - name: LOG_LEVEL
          value: info
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {cpu: 250m, memory: 128Mi}
