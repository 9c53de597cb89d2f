# A pod that fails at once. The lab replaces its command unless cases.toml has `real_images = true` under [node].
apiVersion: v1
kind: Pod
metadata:
  name: web
spec:
  containers:
    - name: app
      image: lab.local/busybox:1
      command: [sh, -c, "exit 1"]
