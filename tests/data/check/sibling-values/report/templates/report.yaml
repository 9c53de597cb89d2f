apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: app
        image: app
        env:
        {{- range $key, $text := .Values.env }}
        - name: {{ $key }}
          value: {{ quote $text }}
        {{- end }}
