apiVersion: v1
kind: Pod
metadata: {name: agent}
spec:
  containers:
  - name: agent
    image: example.com/agent:1
    livenessProbe: {exec: {command: ["true"]}}
    resources: {requests: {cpu: 100m}}
