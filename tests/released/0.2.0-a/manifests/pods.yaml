apiVersion: v1
kind: Pod
metadata: {name: budget}
spec:
  resources:
    requests: {cpu: 200m, memory: 128Mi}
    limits: {cpu: 200m, memory: 128Mi}
  containers:
  - {name: one, image: registry.example/one:1}
  - {name: two, image: registry.example/two:1}
