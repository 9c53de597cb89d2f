apiVersion: v1
kind: Pod
metadata: {name: above-limit}
spec:
  containers:
    - name: app
      image: nginx:1.29
      resources: {requests: {cpu: 300m}, limits: {cpu: 200m}}
