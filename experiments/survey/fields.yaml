# The pods that set every field of the Pod API, by name. generate.py adds each entry to a minimal pod: `container` to its
# container, and all else to its spec.
#
# The rule: each field of a pod's spec, of a container and of their direct children is set by some pod, and a field that
# selects a behaviour is set to each of its values. A value that some version may reject has a pod of its own, because a
# rejection hides all other fields. tests/rules/test_api_servers.py names the fields that are missing.

plain: {}

# The spec.
active-deadline: {activeDeadlineSeconds: 600}
affinity:
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [&term {matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]}]
      preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: *term}]
    podAffinity: &pod-affinity
      requiredDuringSchedulingIgnoredDuringExecution:
        - &pod-term {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [track], namespaces: [lab]}
      preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: *pod-term}]
    podAntiAffinity: *pod-affinity
automount-token: {automountServiceAccountToken: true}
dns-config: {dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.1], searches: [example.com], options: [{name: ndots, value: "2"}]}}
dns-default: {dnsPolicy: Default}
dns-with-host-network: {dnsPolicy: ClusterFirstWithHostNet, hostNetwork: true, container: {ports: [{containerPort: 80}]}}
ephemeral-container: {ephemeralContainers: [{name: debug, image: app}]}
eviction-responders: {evictionResponders: [{name: example.com/drain, priority: 100}]}
host-aliases: {hostAliases: [{ip: 192.0.2.1, hostnames: [legacy]}]}
host-namespaces: {hostIPC: true, hostPID: true}
host-users: {hostUsers: false}
hostname: {hostname: web, subdomain: shop, setHostnameAsFQDN: true}
hostname-override: {hostnameOverride: web.example}
image-pull-secrets: {imagePullSecrets: [{name: registry}]}
init-container: {initContainers: [{name: init, image: app}]}
node-name: {nodeName: node}
node-selector: {nodeSelector: {kubernetes.io/os: linux}}
os-linux: {os: {name: linux}}
os-windows: {os: {name: windows}}
overhead: {runtimeClassName: kata, overhead: {cpu: 250m, memory: 160Mi}}
pod-network-default: {podNetwork: Default}
pod-network-isolated: {podNetwork: Isolated}
pod-resources: {resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}}
priority: {priorityClassName: system-cluster-critical, priority: 2000000000, preemptionPolicy: PreemptLowerPriority}
readiness-gates: {readinessGates: [{conditionType: example.com/registered}]}
resource-claims:
  resourceClaims: [{name: gpu, resourceClaimName: gpu}, {name: nic, resourceClaimTemplateName: nic}]
  container: {resources: {claims: [{name: gpu, request: first}]}}
restart-never: {restartPolicy: Never}
restart-on-failure: {restartPolicy: OnFailure}
scheduler: {schedulerName: other, schedulingGates: [{name: example.com/quota}]}
scheduling-group: {schedulingGroup: {podGroupName: workers}}
service-account: {serviceAccount: default, serviceAccountName: default, enableServiceLinks: false}
share-process-namespace: {shareProcessNamespace: true}
termination-grace-period: {terminationGracePeriodSeconds: 5}
toleration-equal: {tolerations: [{key: example.com/tier, operator: Equal, value: batch, effect: NoExecute, tolerationSeconds: 60}]}
toleration-exists: {tolerations: [{operator: Exists, effect: NoSchedule}]}
toleration-greater: {tolerations: [{key: example.com/level, operator: Gt, value: "1", effect: PreferNoSchedule}]}
toleration-less: {tolerations: [{key: example.com/level, operator: Lt, value: "9"}]}
topology-spread:
  topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule, minDomains: 2, nodeAffinityPolicy: Honor,
       nodeTaintsPolicy: Ignore, labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [track]}
    - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {}}

# The security contexts.
pod-users:
  securityContext: {runAsUser: 1000, runAsGroup: 1000, runAsNonRoot: true, fsGroup: 2000, fsGroupChangePolicy: OnRootMismatch,
                    supplementalGroups: [3000], supplementalGroupsPolicy: Strict}
pod-profiles: {securityContext: {appArmorProfile: {type: RuntimeDefault}, seccompProfile: {type: RuntimeDefault}}}
pod-selinux-mount: {securityContext: {seLinuxOptions: {level: "s0:c1"}, seLinuxChangePolicy: MountOption}}
pod-selinux-recursive: {securityContext: {seLinuxChangePolicy: Recursive}}
pod-sysctls: {securityContext: {sysctls: [{name: net.ipv4.tcp_syncookies, value: "1"}]}}
pod-windows: {os: {name: windows}, securityContext: {windowsOptions: {runAsUserName: ContainerUser}}}
container-users:
  container:
    securityContext: {runAsUser: 1000, runAsGroup: 1000, runAsNonRoot: true, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true,
                      capabilities: {add: [NET_BIND_SERVICE], drop: [ALL]}, seLinuxOptions: {level: "s0:c1"}}
container-privileged: {container: {securityContext: {privileged: true}}}
container-profiles:
  container: {securityContext: {appArmorProfile: {type: Localhost, localhostProfile: app}, seccompProfile: {type: Localhost, localhostProfile: app.json}}}
container-profiles-unconfined: {container: {securityContext: {appArmorProfile: {type: Unconfined}, seccompProfile: {type: Unconfined}}}}
container-seccomp-oci:
  container:
    securityContext:
      seccompProfile: {type: OCI, oci: {ref: "example.com/profile@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}}
container-proc-default: {container: {securityContext: {procMount: Default}}}
container-proc-unmasked: {hostUsers: false, container: {securityContext: {procMount: Unmasked}}}
container-cgroups-read-only: {container: {securityContext: {cgroupOptions: {mountMode: ReadOnly}}}}
container-cgroups-writable: {container: {securityContext: {cgroupOptions: {mountMode: ReadWrite}}}}
container-windows: {os: {name: windows}, container: {securityContext: {windowsOptions: {runAsUserName: ContainerUser}}}}

# The container.
command: {container: {command: [serve], args: [--port, "80"], workingDir: /srv, stdin: true, stdinOnce: true, tty: true}}
env:
  container:
    env:
      - {name: PLAIN, value: text}
      - {name: CONFIG, valueFrom: {configMapKeyRef: {name: settings, key: mode, optional: true}}}
      - {name: SECRET, valueFrom: {secretKeyRef: {name: credentials, key: token}}}
      - {name: FIELD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - {name: LIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory}}}
env-file:
  volumes: [{name: data, emptyDir: {}}]
  container: {env: [{name: FILE, valueFrom: {fileKeyRef: {volumeName: data, path: settings.env, key: MODE}}}]}
env-from: {container: {envFrom: [{prefix: APP_, configMapRef: {name: settings}}, {secretRef: {name: credentials}}]}}
host-cgroup-namespace: {container: {hostCgroupNamespace: true}}
image-pull-always: {container: {imagePullPolicy: Always}}
image-pull-never: {container: {imagePullPolicy: Never}}
image-tag: {container: {image: "app:1"}}
hooks: {container: {lifecycle: {postStart: {exec: {command: [start]}}, preStop: {httpGet: {path: /stop, port: 80}}}}}
hooks-other: {container: {lifecycle: {postStart: {tcpSocket: {port: 80}}, preStop: {sleep: {seconds: 5}}}}}
stop-signal: {os: {name: linux}, container: {lifecycle: {stopSignal: SIGINT}}}
ports:
  container:
    ports:
      - {name: http, containerPort: 80, hostPort: 8080, hostIP: 127.0.0.1, protocol: TCP}
      - {name: dns, containerPort: 53, protocol: UDP}
      - {name: signalling, containerPort: 90, protocol: SCTP}
probes:
  container:
    startupProbe: {exec: {command: [check]}, initialDelaySeconds: 1, periodSeconds: 2, failureThreshold: 30}
    livenessProbe: {tcpSocket: {port: 80}, timeoutSeconds: 3, terminationGracePeriodSeconds: 5}
    readinessProbe: {httpGet: {port: 443, scheme: HTTPS, httpHeaders: [{name: Accept, value: text/plain}]}, successThreshold: 2}
probe-grpc: {container: {livenessProbe: {grpc: {port: 90, service: health}}}}
probe-grpc-tls: {container: {livenessProbe: {grpc: {port: 90, mode: TLS}}}}
probe-http2: {container: {livenessProbe: {httpGet: {port: 80, protocol: HTTP2}}}}
resize-policy:
  container: {resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}, {resourceName: memory, restartPolicy: RestartContainer}]}
container-restart-always: {container: {restartPolicy: Always}}
container-restart-never: {container: {restartPolicy: Never}}
container-restart-on-failure: {container: {restartPolicy: OnFailure}}
restart-rule-container:
  container: {restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [42]}}]}
restart-rule-all-containers:
  container: {restartPolicy: Never, restartPolicyRules: [{action: RestartAllContainers, exitCodes: {operator: NotIn, values: [0]}}]}
termination-message: {container: {terminationMessagePath: /tmp/message, terminationMessagePolicy: FallbackToLogsOnError}}
volume-device:
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  container: {volumeDevices: [{name: data, devicePath: /dev/data}]}
mounts:
  volumes: [{name: data, emptyDir: {}}]
  container:
    volumeMounts:
      - {name: data, mountPath: /a, subPath: a, readOnly: true, recursiveReadOnly: IfPossible}
      - {name: data, mountPath: /b, subPathExpr: $(FIELD), mountPropagation: HostToContainer}
mount-options:
  volumes: [{name: data, emptyDir: {}}]
  container: {volumeMounts: [{name: data, mountPath: /data, bindMountOptions: [noexec, nodev, nosuid]}]}

# The volumes that need no plugin, and two that do.
volume-config-map: {volumes: [{name: data, configMap: {name: settings, defaultMode: 256, defaultUser: 1000, items: [{key: a, path: a, user: 1001}]}}]}
volume-secret: {volumes: [{name: data, secret: {secretName: credentials, optional: true, defaultUser: 1000}}]}
volume-downward-api: {volumes: [{name: data, downwardAPI: {defaultUser: 1000, items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}]}
volume-empty-dir: {volumes: [{name: data, emptyDir: {medium: Memory, sizeLimit: 32Mi, mode: 448}}]}
volume-ephemeral:
  volumes: [{name: data, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]
volume-host-path: {volumes: [{name: data, hostPath: {path: /var/log, type: Directory}}]}
volume-image: {volumes: [{name: data, image: {reference: "data:1"}}]}
volume-token: {volumes: [{name: data, projected: {defaultUser: 1000, sources: [{serviceAccountToken: {path: token, audience: vault}}]}}]}
volume-trust-bundle: {volumes: [{name: data, projected: {sources: [{clusterTrustBundle: {name: roots, path: roots.pem}}]}}]}
volume-certificate:
  volumes: [{name: data, projected: {sources: [{podCertificate: {signerName: example.com/signer, keyType: ED25519, credentialBundlePath: key.pem}}]}}]
volume-csi: {volumes: [{name: data, csi: {driver: storage.example.com}}]}
volume-nfs: {volumes: [{name: data, nfs: {server: files.example.com, path: /data}}]}
