# Written by generate.py. Do not edit.
apiVersion: v1
kind: Pod
metadata: {name: plain}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
---
apiVersion: v1
kind: Pod
metadata: {name: active-deadline}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  activeDeadlineSeconds: 600
---
apiVersion: v1
kind: Pod
metadata: {name: affinity}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions:
          - key: kubernetes.io/os
            operator: In
            values: [linux]
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 1
        preference:
          matchExpressions:
          - key: kubernetes.io/os
            operator: In
            values: [linux]
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {app: web}
        matchLabelKeys: [track]
        namespaces: [lab]
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 1
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app: web}
          matchLabelKeys: [track]
          namespaces: [lab]
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {app: web}
        matchLabelKeys: [track]
        namespaces: [lab]
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 1
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {app: web}
          matchLabelKeys: [track]
          namespaces: [lab]
---
apiVersion: v1
kind: Pod
metadata: {name: automount-token}
spec:
  automountServiceAccountToken: true
  containers:
  - {name: app, image: app}
---
apiVersion: v1
kind: Pod
metadata: {name: dns-config}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  dnsPolicy: None
  dnsConfig:
    nameservers: [192.0.2.1]
    searches: [example.com]
    options:
    - {name: ndots, value: '2'}
---
apiVersion: v1
kind: Pod
metadata: {name: dns-default}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  dnsPolicy: Default
---
apiVersion: v1
kind: Pod
metadata: {name: dns-with-host-network}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    ports:
    - {containerPort: 80}
  dnsPolicy: ClusterFirstWithHostNet
  hostNetwork: true
---
apiVersion: v1
kind: Pod
metadata: {name: ephemeral-container}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  ephemeralContainers:
  - {name: debug, image: app}
---
apiVersion: v1
kind: Pod
metadata: {name: eviction-responders}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  evictionResponders:
  - {name: example.com/drain, priority: 100}
---
apiVersion: v1
kind: Pod
metadata: {name: host-aliases}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  hostAliases:
  - ip: 192.0.2.1
    hostnames: [legacy]
---
apiVersion: v1
kind: Pod
metadata: {name: host-namespaces}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  hostIPC: true
  hostPID: true
---
apiVersion: v1
kind: Pod
metadata: {name: host-users}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  hostUsers: false
---
apiVersion: v1
kind: Pod
metadata: {name: hostname}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  hostname: web
  subdomain: shop
  setHostnameAsFQDN: true
---
apiVersion: v1
kind: Pod
metadata: {name: hostname-override}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  hostnameOverride: web.example
---
apiVersion: v1
kind: Pod
metadata: {name: image-pull-secrets}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  imagePullSecrets:
  - {name: registry}
---
apiVersion: v1
kind: Pod
metadata: {name: init-container}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  initContainers:
  - {name: init, image: app}
---
apiVersion: v1
kind: Pod
metadata: {name: node-name}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  nodeName: node
---
apiVersion: v1
kind: Pod
metadata: {name: node-selector}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  nodeSelector: {kubernetes.io/os: linux}
---
apiVersion: v1
kind: Pod
metadata: {name: os-linux}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  os: {name: linux}
---
apiVersion: v1
kind: Pod
metadata: {name: os-windows}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  os: {name: windows}
---
apiVersion: v1
kind: Pod
metadata: {name: overhead}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  runtimeClassName: kata
  overhead: {cpu: 250m, memory: 160Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-network-default}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  podNetwork: Default
---
apiVersion: v1
kind: Pod
metadata: {name: pod-network-isolated}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  podNetwork: Isolated
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {cpu: 500m, memory: 128Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: priority}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  priorityClassName: system-cluster-critical
  priority: 2000000000
  preemptionPolicy: PreemptLowerPriority
---
apiVersion: v1
kind: Pod
metadata: {name: readiness-gates}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  readinessGates:
  - {conditionType: example.com/registered}
---
apiVersion: v1
kind: Pod
metadata: {name: resource-claims}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    resources:
      claims:
      - {name: gpu, request: first}
  resourceClaims:
  - {name: gpu, resourceClaimName: gpu}
  - {name: nic, resourceClaimTemplateName: nic}
---
apiVersion: v1
kind: Pod
metadata: {name: restart-never}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  restartPolicy: Never
---
apiVersion: v1
kind: Pod
metadata: {name: restart-on-failure}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  restartPolicy: OnFailure
---
apiVersion: v1
kind: Pod
metadata: {name: scheduler}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  schedulerName: other
  schedulingGates:
  - {name: example.com/quota}
---
apiVersion: v1
kind: Pod
metadata: {name: scheduling-group}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  schedulingGroup: {podGroupName: workers}
---
apiVersion: v1
kind: Pod
metadata: {name: service-account}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  serviceAccount: default
  serviceAccountName: default
  enableServiceLinks: false
---
apiVersion: v1
kind: Pod
metadata: {name: share-process-namespace}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  shareProcessNamespace: true
---
apiVersion: v1
kind: Pod
metadata: {name: termination-grace-period}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  terminationGracePeriodSeconds: 5
---
apiVersion: v1
kind: Pod
metadata: {name: toleration-equal}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  tolerations:
  - {key: example.com/tier, operator: Equal, value: batch, effect: NoExecute, tolerationSeconds: 60}
---
apiVersion: v1
kind: Pod
metadata: {name: toleration-exists}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  tolerations:
  - {operator: Exists, effect: NoSchedule}
---
apiVersion: v1
kind: Pod
metadata: {name: toleration-greater}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  tolerations:
  - {key: example.com/level, operator: Gt, value: '1', effect: PreferNoSchedule}
---
apiVersion: v1
kind: Pod
metadata: {name: toleration-less}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  tolerations:
  - {key: example.com/level, operator: Lt, value: '9'}
---
apiVersion: v1
kind: Pod
metadata: {name: topology-spread}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
    minDomains: 2
    nodeAffinityPolicy: Honor
    nodeTaintsPolicy: Ignore
    labelSelector:
      matchLabels: {app: web}
    matchLabelKeys: [track]
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-users}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  securityContext:
    runAsUser: 1000
    runAsGroup: 1000
    runAsNonRoot: true
    fsGroup: 2000
    fsGroupChangePolicy: OnRootMismatch
    supplementalGroups: [3000]
    supplementalGroupsPolicy: Strict
---
apiVersion: v1
kind: Pod
metadata: {name: pod-profiles}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  securityContext:
    appArmorProfile: {type: RuntimeDefault}
    seccompProfile: {type: RuntimeDefault}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-selinux-mount}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  securityContext:
    seLinuxOptions: {level: 's0:c1'}
    seLinuxChangePolicy: MountOption
---
apiVersion: v1
kind: Pod
metadata: {name: pod-selinux-recursive}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  securityContext: {seLinuxChangePolicy: Recursive}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-sysctls}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  securityContext:
    sysctls:
    - {name: net.ipv4.tcp_syncookies, value: '1'}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-windows}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  os: {name: windows}
  securityContext:
    windowsOptions: {runAsUserName: ContainerUser}
---
apiVersion: v1
kind: Pod
metadata: {name: container-users}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext:
      runAsUser: 1000
      runAsGroup: 1000
      runAsNonRoot: true
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        add: [NET_BIND_SERVICE]
        drop: [ALL]
      seLinuxOptions: {level: 's0:c1'}
---
apiVersion: v1
kind: Pod
metadata: {name: container-privileged}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext: {privileged: true}
---
apiVersion: v1
kind: Pod
metadata: {name: container-profiles}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext:
      appArmorProfile: {type: Localhost, localhostProfile: app}
      seccompProfile: {type: Localhost, localhostProfile: app.json}
---
apiVersion: v1
kind: Pod
metadata: {name: container-profiles-unconfined}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext:
      appArmorProfile: {type: Unconfined}
      seccompProfile: {type: Unconfined}
---
apiVersion: v1
kind: Pod
metadata: {name: container-seccomp-oci}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext:
      seccompProfile:
        type: OCI
        oci: {ref: 'example.com/profile@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef'}
---
apiVersion: v1
kind: Pod
metadata: {name: container-proc-default}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext: {procMount: Default}
---
apiVersion: v1
kind: Pod
metadata: {name: container-proc-unmasked}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext: {procMount: Unmasked}
  hostUsers: false
---
apiVersion: v1
kind: Pod
metadata: {name: container-cgroups-read-only}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext:
      cgroupOptions: {mountMode: ReadOnly}
---
apiVersion: v1
kind: Pod
metadata: {name: container-cgroups-writable}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext:
      cgroupOptions: {mountMode: ReadWrite}
---
apiVersion: v1
kind: Pod
metadata: {name: container-windows}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    securityContext:
      windowsOptions: {runAsUserName: ContainerUser}
  os: {name: windows}
---
apiVersion: v1
kind: Pod
metadata: {name: command}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    command: [serve]
    args: [--port, '80']
    workingDir: /srv
    stdin: true
    stdinOnce: true
    tty: true
---
apiVersion: v1
kind: Pod
metadata: {name: env}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    env:
    - {name: PLAIN, value: text}
    - name: CONFIG
      valueFrom:
        configMapKeyRef: {name: settings, key: mode, optional: true}
    - name: SECRET
      valueFrom:
        secretKeyRef: {name: credentials, key: token}
    - name: FIELD
      valueFrom:
        fieldRef: {fieldPath: metadata.name}
    - name: LIMIT
      valueFrom:
        resourceFieldRef: {resource: limits.memory}
---
apiVersion: v1
kind: Pod
metadata: {name: env-file}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    env:
    - name: FILE
      valueFrom:
        fileKeyRef: {volumeName: data, path: settings.env, key: MODE}
  volumes:
  - name: data
    emptyDir: {}
---
apiVersion: v1
kind: Pod
metadata: {name: env-from}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    envFrom:
    - prefix: APP_
      configMapRef: {name: settings}
    - secretRef: {name: credentials}
---
apiVersion: v1
kind: Pod
metadata: {name: host-cgroup-namespace}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app, hostCgroupNamespace: true}
---
apiVersion: v1
kind: Pod
metadata: {name: image-pull-always}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app, imagePullPolicy: Always}
---
apiVersion: v1
kind: Pod
metadata: {name: image-pull-never}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app, imagePullPolicy: Never}
---
apiVersion: v1
kind: Pod
metadata: {name: image-tag}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: 'app:1'}
---
apiVersion: v1
kind: Pod
metadata: {name: hooks}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    lifecycle:
      postStart:
        exec:
          command: [start]
      preStop:
        httpGet: {path: /stop, port: 80}
---
apiVersion: v1
kind: Pod
metadata: {name: hooks-other}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    lifecycle:
      postStart:
        tcpSocket: {port: 80}
      preStop:
        sleep: {seconds: 5}
---
apiVersion: v1
kind: Pod
metadata: {name: stop-signal}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    lifecycle: {stopSignal: SIGINT}
  os: {name: linux}
---
apiVersion: v1
kind: Pod
metadata: {name: ports}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    ports:
    - {name: http, containerPort: 80, hostPort: 8080, hostIP: 127.0.0.1, protocol: TCP}
    - {name: dns, containerPort: 53, protocol: UDP}
    - {name: signalling, containerPort: 90, protocol: SCTP}
---
apiVersion: v1
kind: Pod
metadata: {name: probes}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    startupProbe:
      exec:
        command: [check]
      initialDelaySeconds: 1
      periodSeconds: 2
      failureThreshold: 30
    livenessProbe:
      tcpSocket: {port: 80}
      timeoutSeconds: 3
      terminationGracePeriodSeconds: 5
    readinessProbe:
      httpGet:
        port: 443
        scheme: HTTPS
        httpHeaders:
        - {name: Accept, value: text/plain}
      successThreshold: 2
---
apiVersion: v1
kind: Pod
metadata: {name: probe-grpc}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    livenessProbe:
      grpc: {port: 90, service: health}
---
apiVersion: v1
kind: Pod
metadata: {name: probe-grpc-tls}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    livenessProbe:
      grpc: {port: 90, mode: TLS}
---
apiVersion: v1
kind: Pod
metadata: {name: probe-http2}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    livenessProbe:
      httpGet: {port: 80, protocol: HTTP2}
---
apiVersion: v1
kind: Pod
metadata: {name: resize-policy}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    resizePolicy:
    - {resourceName: cpu, restartPolicy: NotRequired}
    - {resourceName: memory, restartPolicy: RestartContainer}
---
apiVersion: v1
kind: Pod
metadata: {name: container-restart-always}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app, restartPolicy: Always}
---
apiVersion: v1
kind: Pod
metadata: {name: container-restart-never}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app, restartPolicy: Never}
---
apiVersion: v1
kind: Pod
metadata: {name: container-restart-on-failure}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app, restartPolicy: OnFailure}
---
apiVersion: v1
kind: Pod
metadata: {name: restart-rule-container}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    restartPolicy: Never
    restartPolicyRules:
    - action: Restart
      exitCodes:
        operator: In
        values: [42]
---
apiVersion: v1
kind: Pod
metadata: {name: restart-rule-all-containers}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    restartPolicy: Never
    restartPolicyRules:
    - action: RestartAllContainers
      exitCodes:
        operator: NotIn
        values: [0]
---
apiVersion: v1
kind: Pod
metadata: {name: termination-message}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app, terminationMessagePath: /tmp/message, terminationMessagePolicy: FallbackToLogsOnError}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-device}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    volumeDevices:
    - {name: data, devicePath: /dev/data}
  volumes:
  - name: data
    persistentVolumeClaim: {claimName: data}
---
apiVersion: v1
kind: Pod
metadata: {name: mounts}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    volumeMounts:
    - {name: data, mountPath: /a, subPath: a, readOnly: true, recursiveReadOnly: IfPossible}
    - {name: data, mountPath: /b, subPathExpr: $(FIELD), mountPropagation: HostToContainer}
  volumes:
  - name: data
    emptyDir: {}
---
apiVersion: v1
kind: Pod
metadata: {name: mount-options}
spec:
  automountServiceAccountToken: false
  containers:
  - name: app
    image: app
    volumeMounts:
    - name: data
      mountPath: /data
      bindMountOptions: [noexec, nodev, nosuid]
  volumes:
  - name: data
    emptyDir: {}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-config-map}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    configMap:
      name: settings
      defaultMode: 256
      defaultUser: 1000
      items:
      - {key: a, path: a, user: 1001}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-secret}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    secret: {secretName: credentials, optional: true, defaultUser: 1000}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-downward-api}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    downwardAPI:
      defaultUser: 1000
      items:
      - path: name
        fieldRef: {fieldPath: metadata.name}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-empty-dir}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    emptyDir: {medium: Memory, sizeLimit: 32Mi, mode: 448}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-ephemeral}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    ephemeral:
      volumeClaimTemplate:
        spec:
          accessModes: [ReadWriteOnce]
          resources:
            requests: {storage: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-host-path}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    hostPath: {path: /var/log, type: Directory}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-image}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    image: {reference: 'data:1'}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-token}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    projected:
      defaultUser: 1000
      sources:
      - serviceAccountToken: {path: token, audience: vault}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-trust-bundle}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    projected:
      sources:
      - clusterTrustBundle: {name: roots, path: roots.pem}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-certificate}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    projected:
      sources:
      - podCertificate: {signerName: example.com/signer, keyType: ED25519, credentialBundlePath: key.pem}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-csi}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    csi: {driver: storage.example.com}
---
apiVersion: v1
kind: Pod
metadata: {name: volume-nfs}
spec:
  automountServiceAccountToken: false
  containers:
  - {name: app, image: app}
  volumes:
  - name: data
    nfs: {server: files.example.com, path: /data}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-01}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0.1, ephemeral-storage: 2Gi}
      limits: {cpu: 1, ephemeral-storage: -1}
  - name: c1
    image: none
    resources:
      requests: {}
      limits: {cpu: '0.5', memory: 512Mi}
  - name: c2
    image: none
    resources:
      requests: {cpu: 0, memory: 1.2Gi}
      limits: {cpu: 1, memory: 1.2Gi}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-02}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {}
      limits: {cpu: 125m}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {memory: 512Mi}
      limits: {cpu: 250m, memory: 512Mi}
  resources:
    requests: {cpu: 4, memory: 4Gi}
    limits: {cpu: 4, memory: 4Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-03}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 250m}
      limits: {cpu: 125m}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-04}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: '0.5', memory: 512Mi}
      limits: {memory: 1Gi}
  initContainers: []
  resources:
    requests: {}
    limits: {}
  runtimeClassName: plain
  os: {name: windows}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-05}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 250m, memory: 64Mi}
      limits: {cpu: 250m, memory: 128M}
  - name: c1
    image: none
    resources:
      requests: {cpu: '0.5'}
      limits: {}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {memory: 512Mi, hugepages-2Mi: 2Mi}
      limits: {cpu: 1, memory: 512Mi, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {cpu: 250m}
      limits: {cpu: 250m, memory: 1.2Gi}
    restartPolicy: Always
  resources:
    requests: {cpu: 2001m, memory: 4Gi}
    limits: {cpu: 2001m, memory: 4Gi}
  overhead: {cpu: 0.25, memory: 160Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-06}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0, batch.kubernetes.io/slots: 1}
      limits: {cpu: 0.1, memory: 1Gi, batch.kubernetes.io/slots: 1}
  initContainers: []
  runtimeClassName: plain
---
apiVersion: v1
kind: Pod
metadata: {name: resources-07}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 50m, memory: 64Mi, ephemeral-storage: 2Gi}
      limits: {ephemeral-storage: 2Gi}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-08}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 512Mi}
      limits: {cpu: 0.1, memory: 1.2Gi, example.com/gpu: 2000m}
  - name: c1
    image: none
    resources:
      requests: {}
      limits: {memory: 128M}
  initContainers: []
  resources: {}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-09}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: '0.5', memory: 64Mi}
      limits: {cpu: '0.5'}
  - name: c1
    image: none
    resources:
      requests: {}
      limits: {memory: 128M}
  - name: c2
    image: none
    resources:
      requests: {cpu: 0}
      limits: {cpu: 1, memory: 64Mi}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-10}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 1Gi}
      limits: {memory: 1.2Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 1}
      limits: {cpu: 1, memory: 128M}
    restartPolicy: Never
  - name: i1
    image: none
    resources:
      requests: {memory: 1Gi}
      limits: {cpu: 250m, memory: 1.2Gi}
    restartPolicy: Always
  resources:
    limits: {}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-11}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {hugepages-2Mi: 8Mi}
      limits: {hugepages-2Mi: 8Mi}
  - name: c1
    image: none
    resources:
      requests: {}
      limits: {}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {}
      limits: {}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {}
      limits: {}
    restartPolicy: Always
---
apiVersion: v1
kind: Pod
metadata: {name: resources-12}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: '0.5'}
      limits: {cpu: '0.5', memory: 64Mi}
  - name: c1
    image: none
    resources:
      requests: {memory: 0}
      limits: {}
  - name: c2
    image: none
    resources:
      requests: {cpu: 1}
      limits: {cpu: 1, memory: 1.2Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 250m, hugepages-2Mi: 3Mi}
      limits: {hugepages-2Mi: 3Mi}
    restartPolicy: Never
  - name: i1
    image: none
    resources:
      requests: {memory: 64Mi}
      limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-13}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 125m, memory: 512Mi, example.com/gpu: 0}
      limits: {cpu: 1, example.com/gpu: 2000m}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {memory: 0}
      limits: {memory: 128M}
  - name: i1
    image: none
    resources:
      requests: {}
      limits: {cpu: 0.1, memory: 1Gi}
    restartPolicy: Always
  resources:
    requests: {cpu: 4, memory: 1Gi}
    limits: {cpu: 4, memory: 4Gi, example.com/gpu: 0}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-14}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 250m, memory: 0}
      limits: {cpu: 50m}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-15}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 1.2Gi}
      limits: {memory: 1.2Gi}
  - name: c1
    image: none
    resources:
      requests: {}
      limits: {memory: 1.2Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 125m, memory: 128M}
      limits: {cpu: 250m, memory: 128M}
  resources:
    requests: {}
    limits: {}
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-16}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0}
      limits: {memory: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 250m, memory: 0}
      limits: {}
  - name: c2
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-17}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 125m, memory: 512Mi}
      limits: {cpu: 125m, memory: 512Mi}
  - name: c1
    image: none
    resources:
      requests: {}
      limits: {cpu: 125m, memory: 1.2Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: '0.5', memory: 0, hugepages-2Mi: 8Mi}
      limits: {cpu: '0.5', memory: 0, hugepages-2Mi: 8Mi}
  - name: i1
    image: none
    resources:
      requests: {cpu: 0.1}
      limits: {memory: 1.2Gi}
    restartPolicy: Always
  runtimeClassName: plain
---
apiVersion: v1
kind: Pod
metadata: {name: resources-18}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0}
      limits: {}
  - name: c1
    image: none
    resources:
      requests: {cpu: 50m, memory: 128M}
      limits: {cpu: 125m, memory: 128M}
  - name: c2
    image: none
    resources:
      requests: {cpu: 250m}
      limits: {cpu: 250m}
  initContainers: []
  runtimeClassName: plain
---
apiVersion: v1
kind: Pod
metadata: {name: resources-19}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0.1}
      limits: {cpu: 0.1, memory: 1.2Gi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 50m}
      limits: {memory: 512Mi}
  - name: c2
    image: none
    resources:
      requests: {cpu: 125m, batch.kubernetes.io/slots: 0.5}
      limits: {cpu: 125m, memory: 128M, batch.kubernetes.io/slots: 0.5}
  initContainers: []
  os: {name: windows}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-20}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 512Mi}
      limits: {cpu: 1, memory: 512Mi, ephemeral-storage: 500M}
  - name: c1
    image: none
    resources:
      requests: {cpu: '0.5', memory: 64Mi}
      limits: {cpu: '0.5', memory: 64Mi}
  - name: c2
    image: none
    resources:
      requests: {cpu: 250m, memory: 1Gi}
      limits: {cpu: 250m, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 50m, memory: 1Gi}
      limits: {memory: 1Gi}
  runtimeClassName: plain
  overhead: {cpu: 250m}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-21}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 128M}
      limits: {memory: 128M}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-22}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 1}
      limits: {cpu: 1}
  - name: c1
    image: none
    resources:
      requests: {memory: 64Mi}
      limits: {cpu: 1, memory: 1Gi}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-23}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0.1}
      limits: {cpu: 1}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0.1}
      limits: {cpu: 0.1, memory: 1Gi}
  overhead: {cpu: 250m}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-24}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 1, memory: 1.2Gi}
      limits: {cpu: 1, memory: 1.2Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 50m, memory: 0}
      limits: {cpu: 250m, memory: 1Gi}
    restartPolicy: Never
  - name: i1
    image: none
    resources:
      requests: {ephemeral-storage: 2Gi}
      limits: {cpu: '0.5', memory: 128M, ephemeral-storage: 2Gi}
    restartPolicy: Always
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-25}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 250m, memory: 1Gi, hugepages-2Mi: 2Mi}
      limits: {memory: 1Gi, hugepages-2Mi: 8Mi, example.com/gpu: 1}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0.1}
      limits: {cpu: 1}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-26}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 128M, hugepages-1Gi: 1Gi, batch.kubernetes.io/slots: 1}
      limits: {cpu: 1, memory: 1.2Gi, batch.kubernetes.io/slots: 1}
  - name: c1
    image: none
    resources:
      requests: {cpu: '0.5', memory: 64Mi}
      limits: {cpu: '0.5'}
  - name: c2
    image: none
    resources:
      requests: {cpu: 125m, memory: 1Gi}
      limits: {memory: 1Gi}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-27}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 1Gi}
      limits: {cpu: 125m, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: '0.5', memory: 64Mi}
      limits: {cpu: '0.5', memory: 1Gi}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {cpu: 50m}
      limits: {cpu: 125m, memory: 128M}
    restartPolicy: Always
  resources:
    requests: {memory: 2G}
    limits: {cpu: 4}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-28}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, hugepages-1Gi: 1Gi}
      limits: {cpu: 125m, memory: 1.2Gi, hugepages-1Gi: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 50m, memory: 1Gi}
      limits: {cpu: 1, memory: 1Gi}
    restartPolicy: Always
---
apiVersion: v1
kind: Pod
metadata: {name: resources-29}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 50m, memory: 64Mi}
      limits: {cpu: 50m, memory: 64Mi}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-30}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {}
      limits: {cpu: '0.5'}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-31}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {}
      limits: {}
  - name: c1
    image: none
    resources:
      requests: {cpu: 1, memory: 64Mi}
      limits: {cpu: 1, memory: 1Gi, hugepages-1Gi: 1Gi}
  - name: c2
    image: none
    resources:
      requests: {}
      limits: {cpu: 125m}
  initContainers: []
  resources:
    requests: {cpu: '2', batch.kubernetes.io/slots: 2}
    limits: {cpu: 2001m, batch.kubernetes.io/slots: 2}
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-32}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {hugepages-1Gi: 1Gi}
      limits: {cpu: 0.1, hugepages-1Gi: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {memory: 64Mi}
      limits: {}
  initContainers: []
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-33}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 0}
      limits: {cpu: 50m, memory: 0}
  initContainers: []
  os: {name: windows}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-34}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 0}
      limits: {cpu: 125m}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 512Mi}
      limits: {memory: 512Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 125m, memory: 0}
      limits: {cpu: 250m, memory: 128M}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {memory: 0}
      limits: {cpu: 125m, memory: 1.2Gi}
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-35}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 128M}
      limits: {}
      claims:
      - {name: gpu}
  initContainers: []
  resources:
    requests: {cpu: 2001m, memory: 2G}
    limits: {cpu: 2001m}
  runtimeClassName: plain
  resourceClaims:
  - {name: gpu, resourceClaimName: gpu}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-36}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0.1}
      limits: {cpu: 1, memory: 512Mi}
  - name: c1
    image: none
    resources:
      requests: {memory: 512Mi}
      limits: {cpu: 1, memory: 1.2Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {memory: 512Mi}
      limits: {cpu: 1}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {memory: 128M, batch.kubernetes.io/slots: 0.5}
      limits: {cpu: 1, memory: 128M, batch.kubernetes.io/slots: 1}
    restartPolicy: Always
  runtimeClassName: kata
  resources:
    limits: {}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-37}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 512Mi}
      limits: {cpu: 0.1, memory: 1.2Gi, batch.kubernetes.io/slots: 1}
  - name: c1
    image: none
    resources:
      requests: {memory: 64Mi}
      limits: {cpu: 250m}
  - name: c2
    image: none
    resources:
      requests: {cpu: 1}
      limits: {cpu: 1}
  initContainers: []
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-38}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 1, ephemeral-storage: -1}
      limits: {cpu: 1, ephemeral-storage: -1}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {memory: 1Gi, hugepages-2Mi: 0}
      limits: {cpu: 0.1, memory: 1.2Gi}
    restartPolicy: Always
---
apiVersion: v1
kind: Pod
metadata: {name: resources-39}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 1Gi}
      limits: {cpu: 1, memory: 128M}
  initContainers: []
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-40}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 1}
      limits: {cpu: 1, memory: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 50m}
      limits: {cpu: 1}
  initContainers: []
  resources:
    limits: {}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-41}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {hugepages-2Mi: 3Mi}
      limits: {memory: 1.2Gi, hugepages-2Mi: 3Mi}
  initContainers: []
  resources:
    requests: {}
    limits: {memory: 2G, hugepages-1Gi: 2Mi}
  runtimeClassName: plain
---
apiVersion: v1
kind: Pod
metadata: {name: resources-42}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0}
      limits: {cpu: 0, memory: 1.2Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {}
      limits: {cpu: 1, memory: 1Gi}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {}
      limits: {cpu: 50m, memory: 128M}
    restartPolicy: Always
  resources:
    requests: {memory: 2G}
    limits: {cpu: 1}
  os: {name: windows}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-43}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 512Mi, ephemeral-storage: 1Gi}
      limits: {cpu: '0.5', memory: 512Mi, ephemeral-storage: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {batch.kubernetes.io/slots: 2}
      limits: {cpu: 250m, batch.kubernetes.io/slots: 2}
  - name: c2
    image: none
    resources:
      requests: {cpu: 250m}
      limits: {cpu: 250m, memory: 128M}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {memory: 0}
      limits: {memory: 1.2Gi}
    restartPolicy: Always
  resources:
    requests: {cpu: 4, memory: 4Gi}
    limits: {cpu: 4, memory: 4Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-44}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 250m}
      limits: {cpu: '0.5', memory: 1.2Gi, batch.kubernetes.io/slots: 1}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: resources-45}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 1.2Gi}
      limits: {cpu: 125m, memory: 1.2Gi}
  initContainers: []
  resources:
    requests: {cpu: '2'}
    limits: {memory: 4Gi, hugepages-2Mi: 3Mi}
  runtimeClassName: kata
---
apiVersion: v1
kind: Pod
metadata: {name: resources-46}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {}
      limits: {}
  - name: c1
    image: none
    resources:
      requests: {hugepages-1Gi: 2Mi}
      limits: {}
  - name: c2
    image: none
    resources:
      requests: {}
      limits: {}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {}
      limits: {}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {}
      limits: {}
    restartPolicy: Always
  resources:
    requests: {}
    limits: {memory: 4Gi, batch.kubernetes.io/slots: 1}
  os: {name: windows}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-47}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {}
      limits: {}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {}
      limits: {}
    restartPolicy: Always
---
apiVersion: v1
kind: Pod
metadata: {name: resources-48}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {memory: 0}
      limits: {}
  - name: c1
    image: none
    resources:
      requests: {cpu: 125m, memory: 128M}
      limits: {memory: 1Gi}
  - name: c2
    image: none
    resources:
      requests: {cpu: '0.5', memory: 512Mi}
      limits: {}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: '0.5', memory: 512Mi}
      limits: {cpu: '0.5', memory: 1Gi}
    restartPolicy: Always
  - name: i1
    image: none
    resources:
      requests: {hugepages-1Gi: 1Gi}
      limits: {cpu: 0.1, memory: 128M, hugepages-1Gi: 1Gi}
    restartPolicy: Always
  resources:
    requests: {cpu: 2001m, memory: 4Gi}
    limits: {memory: 4Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-49}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 250m}
      limits: {memory: 512Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {}
      limits: {cpu: '0.5', memory: 128M}
---
apiVersion: v1
kind: Pod
metadata: {name: resources-50}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {}
      limits: {cpu: 50m, memory: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {memory: 512Mi}
      limits: {cpu: 125m, memory: 512Mi}
  - name: c2
    image: none
    resources:
      requests: {memory: 1.2Gi}
      limits: {}
  initContainers: []
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-01}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 0, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 2Gi}
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-02}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-03}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 1Gi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-04}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 1Gi, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-05}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 0}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-06}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 64Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 2Gi, hugepages-2Mi: 2Mi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-07}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-08}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi, hugepages-2Mi: 2Mi}
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-09}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 64Mi}
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-10}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 0, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 0, hugepages-2Mi: 2Mi}
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-11}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 2Gi, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-12}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi}
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-13}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-14}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-15}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 64Mi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-16}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 0, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-17}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 2Gi, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-18}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 2Gi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-19}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 64Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 0, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-20}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi, hugepages-2Mi: 2Mi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-21}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-22}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 0, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 0}
  initContainers: []
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-23}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-24}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 64Mi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-25}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 64Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-26}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-27}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-28}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 1Gi, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 2Gi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-29}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-30}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-31}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-32}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers: []
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-33}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-34}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 2Gi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-35}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-36}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 0}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 0, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-37}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 2Gi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-38}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-39}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 64Mi, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-40}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 0}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 4Mi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-41}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 2Mi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-42}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 64Mi}
    restartPolicy: Always
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-43}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 2Gi}
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-44}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 0}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-45}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 64Mi, hugepages-2Mi: 2Mi}
    restartPolicy: Always
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-46}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 0}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 0}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 0}
    restartPolicy: Always
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-47}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 0, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers: []
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-48}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1001m, memory: 0, hugepages-2Mi: 2Mi}
  resources:
    requests: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-49}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 1, memory: 0}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi}
    restartPolicy: Always
  resources:
    limits: {cpu: 1, memory: 1Gi}
---
apiVersion: v1
kind: Pod
metadata: {name: pod-resources-50}
spec:
  automountServiceAccountToken: false
  containers:
  - name: c0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 64Mi, hugepages-2Mi: 2Mi}
  - name: c1
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 0, memory: 0}
  initContainers:
  - name: i0
    image: none
    resources:
      requests: {cpu: 0, memory: 0}
      limits: {cpu: 250m, memory: 1Gi}
  resources:
    limits: {cpu: 1, memory: 1Gi, hugepages-2Mi: 8Mi}
