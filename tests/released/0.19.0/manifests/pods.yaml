apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop}
spec:
  containers:
  - name: app
    image: registry.example/app:1
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      seccompProfile: {type: RuntimeDefault}
---
apiVersion: v1
kind: Pod
metadata: {name: large, namespace: shop}
spec:
  containers:
  - name: app
    image: registry.example/app:1
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      seccompProfile: {type: RuntimeDefault}
    resources:
      requests: {memory: 200Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: foreign, namespace: shop}
spec:
  containers:
  - name: app
    image: other.example/app:1
    securityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      seccompProfile: {type: RuntimeDefault}
---
apiVersion: v1
kind: Pod
metadata: {name: post, namespace: blog}
spec:
  containers:
  - name: app
    image: other.example/app:1
---
apiVersion: v1
kind: Pod
metadata: {name: archive, namespace: blog}
spec:
  containers:
  - name: app
    image: registry.example/app:1
    resources:
      requests: {memory: 200Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: loose}
spec:
  containers:
  - name: app
    image: other.example/app:1
