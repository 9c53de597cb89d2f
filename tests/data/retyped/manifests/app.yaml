apiVersion: v1
kind: Pod
metadata:
  name: quoted
spec:
  containers:
  - name: app
    image: app
    env: [{name: ACCEPT_EULA, value: "Y"}]
---
apiVersion: v1
kind: Pod
metadata:
  name: ordinary
  labels: &labels {app: web, tier: front}
  annotations: {own: "1.0", <<: *labels}
spec:
  containers:
  - name: app
    image: app
    resources: {requests: {cpu: 1.0}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: times
data:
  start: 12:30
  since: 2026-03-01T10:00:00Z
