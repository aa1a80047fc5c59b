apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "cdc-relay.name" . }}
  labels: {{- include "cdc-relay.labels" . | nindent 4 }}
data:
  cdc-relay.yaml: |
    {{- include "cdc-relay.config" . | nindent 4 }}
