# Pods in the shapes that public charts, operators and documents give them: what people hand to `lab try`.
apiVersion: apps/v1
kind: Deployment                # ingress-nginx: requests without limits
metadata: {name: ingress-nginx-controller, namespace: ingress-nginx}
spec:
  selector: {matchLabels: {app: ingress-nginx}}
  template:
    metadata: {labels: {app: ingress-nginx}}
    spec:
      serviceAccountName: ingress-nginx
      nodeSelector: {kubernetes.io/os: linux}
      containers:
        - name: controller
          image: registry.k8s.io/ingress-nginx/controller:v1.13.3
          ports: [{containerPort: 80, name: http}]
          livenessProbe: {httpGet: {path: /healthz, port: 10254}}
          resources: {requests: {cpu: 100m, memory: 90Mi}}
      volumes: [{name: webhook-cert, secret: {secretName: ingress-nginx-admission}}]
---
apiVersion: apps/v1
kind: Deployment                # cert-manager: an empty block in the container, as many charts have it
metadata: {name: cert-manager}
spec:
  selector: {matchLabels: {app: cert-manager}}
  template:
    metadata: {labels: {app: cert-manager}}
    spec:
      containers:
        - {name: controller, image: quay.io/jetstack/cert-manager-controller:v1.19.1, resources: {}}
---
apiVersion: apps/v1
kind: StatefulSet               # as the Prometheus operator makes it: an init container and a small capped helper
metadata: {name: prometheus-k8s}
spec:
  serviceName: prometheus-operated
  selector: {matchLabels: {app: prometheus}}
  template:
    metadata: {labels: {app: prometheus}}
    spec:
      initContainers:
        - name: init-config-reloader
          image: quay.io/prometheus-operator/prometheus-config-reloader:v0.86.1
          resources: {limits: {cpu: 10m, memory: 50Mi}, requests: {cpu: 10m, memory: 50Mi}}
      containers:
        - name: prometheus
          image: quay.io/prometheus/prometheus:v3.7.3
          resources: {requests: {memory: 400Mi}}
        - name: config-reloader
          image: quay.io/prometheus-operator/prometheus-config-reloader:v0.86.1
          resources: {limits: {cpu: 10m, memory: 50Mi}, requests: {cpu: 10m, memory: 50Mi}}
---
apiVersion: v1
kind: Pod                       # with Istio's proxy as a sidecar
metadata: {name: reviews, annotations: {sidecar.istio.io/inject: "true"}}
spec:
  initContainers:
    - name: istio-init
      image: docker.io/istio/proxyv2:1.28.0
      resources: {limits: {cpu: "2", memory: 1Gi}, requests: {cpu: 100m, memory: 128Mi}}
    - name: istio-proxy
      image: docker.io/istio/proxyv2:1.28.0
      restartPolicy: Always
      resources: {limits: {cpu: "2", memory: 1Gi}, requests: {cpu: 100m, memory: 128Mi}}
  containers:
    - name: reviews
      image: docker.io/istio/examples-bookinfo-reviews-v1:1.20.3
      resources: {limits: {cpu: 500m, memory: 512Mi}, requests: {cpu: 250m, memory: 256Mi}}
---
apiVersion: v1
kind: Pod                       # a job of GitLab Runner 18.11, with the empty block
metadata: {name: runner-abc-project-1-concurrent-0}
spec:
  resources: {}
  restartPolicy: Never
  initContainers:
    - name: init-permissions
      image: registry.gitlab.com/gitlab-org/gitlab-runner/gitlab-runner-helper:x86_64-v18.11.2
      resources: {requests: {cpu: 50m, memory: 64Mi}}
  containers:
    - {name: build, image: golang:1.26, resources: {limits: {cpu: "1", memory: 1Gi}, requests: {cpu: 500m, memory: 512Mi}}}
    - {name: helper, image: gitlab-runner-helper, resources: {requests: {cpu: 50m, memory: 64Mi}}}
    - {name: svc-0, image: postgres:18, resources: {requests: {cpu: 100m, memory: 128Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet               # PostgreSQL with local storage among its resources
metadata: {name: db-postgresql}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {fsGroup: 1001}
      containers:
        - name: postgresql
          image: postgres:18
          env: [{name: POSTGRES_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}]
          resources:
            limits: {cpu: 150m, ephemeral-storage: 2Gi, memory: 192Mi}
            requests: {cpu: 100m, ephemeral-storage: 50Mi, memory: 128Mi}
---
apiVersion: batch/v1
kind: CronJob                   # Guaranteed: limits only
metadata: {name: backup}
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers: [{name: backup, image: restic/restic, resources: {limits: {cpu: 250m, memory: 256Mi}}}]
---
apiVersion: apps/v1
kind: DaemonSet                 # node-exporter: the host's namespaces, no resources at all
metadata: {name: node-exporter}
spec:
  selector: {matchLabels: {app: node-exporter}}
  template:
    metadata: {labels: {app: node-exporter}}
    spec:
      hostNetwork: true
      hostPID: true
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      containers: [{name: node-exporter, image: quay.io/prometheus/node-exporter:v1.10.2}]
---
apiVersion: apps/v1
kind: Deployment                # a model server: a GPU, and memory without a limit
metadata: {name: llama}
spec:
  selector: {matchLabels: {app: llama}}
  template:
    metadata: {labels: {app: llama}}
    spec:
      containers:
        - name: vllm
          image: vllm/vllm-openai:v0.11.2
          resources: {limits: {nvidia.com/gpu: "1", cpu: "1"}, requests: {nvidia.com/gpu: "1", cpu: 500m, memory: 1Gi}}
---
apiVersion: v1
kind: Pod                       # Kubernetes' documents on pod-level resources
metadata: {name: pod-resources-demo}
spec:
  resources: {limits: {cpu: "1", memory: 200Mi}, requests: {cpu: "1", memory: 100Mi}}
  containers:
    - name: pod-resources-demo-ctr-1
      image: nginx
      resources: {limits: {cpu: 500m, memory: 100Mi}, requests: {cpu: 500m, memory: 50Mi}}
    - {name: pod-resources-demo-ctr-2, image: fedora, command: [sleep, inf]}
