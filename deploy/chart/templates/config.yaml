apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "spacegrid.metadata" (list . "") | nindent 2 }}
data:
  spacegrid.yaml: |
    {{- include "spacegrid.config" . | nindent 4 }}
    expect: {{ int .Values.replicas }}
  grid.yaml: |
    {{- include "spacegrid.apply" . | nindent 4 }}
