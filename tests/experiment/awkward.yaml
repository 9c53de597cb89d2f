# A workload that needs most rows of the substitution table.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: awkward}
spec:
  volumeClaimTemplates: [{metadata: {name: data}}]
  template:
    metadata: {labels: {app: db}}
    spec:
      serviceAccountName: db
      priorityClassName: gold
      priority: 1000
      runtimeClassName: vm
      hostUsers: false
      nodeSelector: {disk: ssd}
      tolerations: [{key: dedicated, operator: Exists}]
      ephemeralContainers: [{name: debug, image: debug}]
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: Localhost, localhostProfile: db.json}
        sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "1"}]
      volumes:
        - {name: scratch, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
        - {name: config, projected: {sources: [{configMap: {name: absent}}]}}
      initContainers:
        - {name: prepare, image: db, securityContext: {privileged: true}, resources: {limits: {cpu: 200m, memory: 64Mi}}}
      containers:
        - name: db
          image: db
          args: [serve]
          ports: [{containerPort: 5432, hostPort: 15432}]
          resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
          securityContext: {readOnlyRootFilesystem: true}
          readinessProbe: {tcpSocket: {port: 5432}}
          env:
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: absent, key: password}}}
            - {name: LIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory}}}
          volumeMounts: [{name: data, mountPath: /data}, {name: scratch, mountPath: /tmp}, {name: config, mountPath: /c}]
          resources: {limits: {cpu: 200m, memory: 64Mi, ephemeral-storage: 10Mi, example.com/gpu: 1}}
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: vm}
handler: kata
overhead: {podFixed: {cpu: 100m, memory: 32Mi}}
scheduling: {nodeSelector: {kata: "true"}}
