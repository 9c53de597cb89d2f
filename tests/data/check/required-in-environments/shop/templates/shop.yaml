apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: office}
spec:
  podSelector: {}
  ingress:
    - from:
        - ipBlock:
            cidr: {{ required "office is required" .Values.office }}
