apiVersion: v1
kind: Service
metadata: {name: blog}
spec:
  ports:
  - port: {{ .Values.service.port }}
