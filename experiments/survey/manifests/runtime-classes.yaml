# Written by ../generate.py. Do not edit.
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: plain}
handler: runc
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: kata}
handler: runc
overhead:
  podFixed: {cpu: 250m, memory: 160Mi}
