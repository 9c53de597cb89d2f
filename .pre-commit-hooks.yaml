- id: lab-scan
  name: lab scan
  description: Find pods that get the wrong QoS class on Kubernetes 1.34 to 1.36.
  entry: lab scan
  language: python
  language_version: python3.15
  types_or: [yaml, json]
- id: lab-scan-templates
  name: lab scan --templates
  description: Find Helm templates that may render empty pod-level resources.
  entry: lab scan --templates
  language: python
  language_version: python3.15
  files: (^|/)templates/.*\.(ya?ml|tpl)$
