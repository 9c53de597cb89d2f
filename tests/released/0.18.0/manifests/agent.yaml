apiVersion: v1
kind: ServiceAccount
metadata: {name: reader, namespace: kube-system}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: kube-system}
data: {level: info}
---
apiVersion: v1
kind: Pod
metadata: {name: agent, namespace: kube-system}
spec:
  serviceAccountName: reader
  containers:
  - name: agent
    image: example.com/agent:1
    envFrom: [{configMapRef: {name: settings}}]
