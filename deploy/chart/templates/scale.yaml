{{- define "spacegrid.scalePod" -}}
metadata:
  labels:
    {{- include "spacegrid.selector" (list . "scale") | nindent 4 }}
spec:
  restartPolicy: Never
  containers:
    - name: spacegrid
      command: [spacegrid]
      args:
        - scale
        - to
        - {{ int .Values.replicas | quote }}
        - --wait
        - --addr={{ .Release.Name }}:7381
        - --ca=/etc/spacegrid/login/ca.crt
        - --token-file=/etc/spacegrid/login/token
        {{- if (.Values.site).name }}
        - --unless-standby=https://{{ .Release.Name }}.{{ .Release.Namespace }}.svc:7380/primaryz
        {{- end }}
      resources:
        requests: {cpu: 10m, memory: 64Mi}
        limits: {memory: 256Mi}
      volumeMounts:
        - {name: login, mountPath: /etc/spacegrid/login, readOnly: true}
  volumes:
    - {{- include "spacegrid.loginVolume" (list . "operator") | nindent 6 }}
{{- end }}

{{- if .Values.scaleHook.enabled -}}
{{- /* Any site may be a standby, which the Job finds out only after a timeout. So there an upgrade runs it only if the number changes. */}}
{{- $running := (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name).spec }}
{{- $unchanged := and (.Values.site).name $running (eq (int $running.replicas) (int .Values.replicas)) -}}
# Members hand over their data before the StatefulSet stops their pods. If this fails, the upgrade
# does not begin, and the Job stays for its log.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "spacegrid.metadata" (list . "-scale") | nindent 2 }}
  annotations:
    helm.sh/hook: {{ if not $unchanged }}pre-upgrade,{{ end }}pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    {{- include "spacegrid.pod" (list . "spacegrid.scalePod" .Values.scaleHook.podPatch) | nindent 4 }}
{{- end }}
