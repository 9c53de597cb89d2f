# Reads its service account's files and an image volume.
apiVersion: v1
kind: Pod
metadata: {name: files}
spec:
  restartPolicy: Never
  volumes: [{name: tools, image: {reference: "lab.local/busybox:1"}}]
  containers:
  - name: app
    image: lab.local/shell:1
    command:
    - sh
    - -c
    - |
      echo namespace=$(cat /var/run/secrets/kubernetes.io/serviceaccount/namespace)
      cd /tools/bin && echo volume=$(ls sh)
    volumeMounts: [{name: tools, mountPath: /tools}]
---
# The kernel kills a process with the name of a JVM.
apiVersion: v1
kind: Pod
metadata: {name: jvm}
spec:
  restartPolicy: Never
  containers:
  - name: app
    image: lab.local/busybox:1
    command: [sh, -c, 'printf java >/proc/self/comm; text=x; while :; do text=$text$text; done']
    resources: {limits: {memory: 32Mi}}
