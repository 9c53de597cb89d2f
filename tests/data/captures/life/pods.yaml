# The capture is that of: lab try pods.yaml --real-images --versions v1.37.1 --duration 20 --results FOLDER
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Pod
  metadata: {name: polite}
  spec:
    terminationGracePeriodSeconds: 20
    containers:
    - name: app
      image: &busybox lab.local/busybox:1
      command: &polite [sh, -c, "trap 'exit 0' TERM; sleep 999 & wait"]
      readinessProbe: {exec: {command: [test, "!", -e, /tmp/drain]}, periodSeconds: 1, timeoutSeconds: 9, failureThreshold: 1, initialDelaySeconds: 4}
      lifecycle: {preStop: {exec: {command: [sh, -c, "touch /tmp/drain; sleep 12"]}}}
- apiVersion: v1
  kind: Pod
  metadata: {name: deaf}
  spec:
    terminationGracePeriodSeconds: 6
    containers: [{name: app, image: *busybox, command: [sleep, "999"]}]
- apiVersion: v1
  kind: Pod
  metadata: {name: overrun}
  spec:
    terminationGracePeriodSeconds: 4
    containers: [{name: app, image: *busybox, command: [sleep, "999"], lifecycle: {preStop: {exec: {command: [sleep, "99"]}}}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: no-program}
  spec:
    terminationGracePeriodSeconds: 9
    containers: [{name: app, image: *busybox, command: *polite, lifecycle: {preStop: {exec: {command: [/absent]}}}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: in-hook}
  spec:
    terminationGracePeriodSeconds: 5
    containers: [{name: app, image: *busybox, command: *polite, lifecycle: {postStart: {exec: {command: [sleep, "999"]}}}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: evicted}
  spec:
    terminationGracePeriodSeconds: 5
    containers:
    - name: app
      image: *busybox
      command: [sh, -c, "trap 'echo last words; exit 0' TERM; head -c 4000000 /dev/zero >/tmp/file; sleep 999 & wait"]
      resources: {limits: {ephemeral-storage: 1Mi}}
- apiVersion: v1
  kind: Pod
  metadata: {name: all-again}
  spec:
    terminationGracePeriodSeconds: 5
    volumes: &state [{name: state, emptyDir: {}}]
    containers:
    - name: app
      image: *busybox
      command: [sh, -c, "mkdir /state/once && sleep 2 && exit 7; trap 'exit 0' TERM; sleep 999 & wait"]
      volumeMounts: &mounts [{name: state, mountPath: /state}]
      restartPolicy: Always
      restartPolicyRules: [{action: RestartAllContainers, exitCodes: {operator: In, values: [7]}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: two-causes}
  spec:
    terminationGracePeriodSeconds: 5
    volumes: *state
    containers:
    - name: app
      image: *busybox
      command: [sh, -c, "sleep 1; mkdir /state/1 && exit 3; mkdir /state/2 && dd if=/dev/zero of=/dev/null bs=64M count=1; trap 'exit 0' TERM; sleep 999 & wait"]
      volumeMounts: *mounts
      resources: {limits: {memory: 32Mi}}
- apiVersion: v1
  kind: Pod
  metadata: {name: migration, annotations: {helm.sh/hook: "pre-install,pre-upgrade"}}
  spec:
    restartPolicy: Never
    containers: [{name: app, image: *busybox, command: [sleep, "3"]}]
- apiVersion: v1
  kind: Pod
  metadata: {name: check, annotations: {helm.sh/hook: test}}
  spec:
    restartPolicy: Never
    containers: [{name: app, image: *busybox, command: ["false"]}]
