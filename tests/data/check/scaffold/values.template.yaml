service:
  port: {{NUMBER}}
