# A Deployment with an empty pod-level `resources`. Delete that line, and its pods are Burstable on every version.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      resources: {}
      containers:
        - name: app
          image: nginx
          resources:
            requests: {cpu: 500m, memory: 256Mi}
