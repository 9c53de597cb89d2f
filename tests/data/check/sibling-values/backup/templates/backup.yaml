apiVersion: batch/v1
kind: Job
metadata: {name: backup}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: app
        image: app
        env: {{ toJson .Values.env }}
