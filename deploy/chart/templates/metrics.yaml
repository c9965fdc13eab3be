{{- $job := include "spacegrid.job" . }}
{{- if .Values.metrics.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "spacegrid.metadata" (list . "") | nindent 2 }}
    {{- with .Values.metrics.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "spacegrid.selector" (list . "") | nindent 6 }}
  podMetricsEndpoints:
    - port: https # members
      scheme: https
      interval: 15s
      authorization:
        credentials: {name: {{ include "spacegrid.usersSecret" . }}, key: monitor}
      tlsConfig:
        ca:
          {{- $source := (include "spacegrid.authority" . | fromYaml).secret }}
          secret: {name: {{ quote $source.name }}, key: {{ (first $source.items).key }}}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
    - port: metrics # workers
      interval: 15s
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
{{- end }}
{{- if .Values.metrics.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "spacegrid.metadata" (list . "") | nindent 2 }}
    {{- with .Values.metrics.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- /* Each release watches its own job, so that two releases do not raise the same alerts. */}}
  {{- .Files.Get "alerts.yml" | replace `job=~"spacegrid.*"` (printf "job=%q" $job) | fromYaml | toYaml | nindent 2 }}
{{- end }}
