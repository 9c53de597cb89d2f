apiVersion: v1
kind: Pod
metadata: {name: root-in-shop, namespace: shop}
spec:
  containers:
  - name: app
    image: registry.example/app:1
---
apiVersion: v1
kind: Pod
metadata: {name: root-in-blog, namespace: blog}
spec:
  containers:
  - name: app
    image: registry.example/app:1
