# As it is deployed, with labels, variables and a port.
apiVersion: v1
kind: Pod
metadata:
  name: web
  labels: {app: shop, tier: frontend}
spec:
  resources: {}
  containers:
    - name: app
      image: registry.example.com/shop/web:1.4
      env:
        - {name: LOG_LEVEL, value: debug}
      ports:
        - containerPort: 8080
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {cpu: 250m, memory: 128Mi}
