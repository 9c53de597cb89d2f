apiVersion: v1
kind: Pod
metadata: {name: java17-container}
spec:
  restartPolicy: Never
  containers:
    - name: app
      image: lab.local/java17:1
      command: [/java/bin/java, "-XX:MaxRAMPercentage=70", -cp, /app, Heap, "100"]
      resources: {requests: {cpu: 100m}, limits: {cpu: "1", memory: 256Mi}}
---
apiVersion: v1
kind: Pod
metadata: {name: java17-pod}
spec:
  restartPolicy: Never
  resources: {requests: {cpu: 100m}, limits: {cpu: "1", memory: 256Mi}}
  containers:
    - name: app
      image: lab.local/java17:1
      command: [/java/bin/java, "-XX:MaxRAMPercentage=70", -cp, /app, Heap, "100"]
---
apiVersion: v1
kind: Pod
metadata: {name: java25-container}
spec:
  restartPolicy: Never
  containers:
    - name: app
      image: lab.local/java25:1
      command: [/java/bin/java, "-XX:MaxRAMPercentage=70", -cp, /app, Heap, "100"]
      resources: {requests: {cpu: 100m}, limits: {cpu: "1", memory: 256Mi}}
---
apiVersion: v1
kind: Pod
metadata: {name: java25-pod}
spec:
  restartPolicy: Never
  resources: {requests: {cpu: 100m}, limits: {cpu: "1", memory: 256Mi}}
  containers:
    - name: app
      image: lab.local/java25:1
      command: [/java/bin/java, "-XX:MaxRAMPercentage=70", -cp, /app, Heap, "100"]
