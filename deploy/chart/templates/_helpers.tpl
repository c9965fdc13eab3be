{{/* Selector labels of a component: (list $ COMPONENT). They have no version, because selectors cannot change. */}}
{{- define "spacegrid.selector" -}}
app.kubernetes.io/name: spacegrid
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
{{- with last . }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{/* The metadata of an object: (list $ SUFFIX). More labels may follow it. */}}
{{- define "spacegrid.metadata" -}}
{{- $ := first . -}}
name: {{ print $.Release.Name (last .) | quote }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "spacegrid.selector" (list $ "") | nindent 2 }}
  app.kubernetes.io/version: {{ $.Chart.AppVersion | quote }}
{{- end }}

{{- define "spacegrid.certsSecret" -}}
{{ .Values.certs.existingSecret | default (print .Release.Name "-certs") | quote }}
{{- end }}

{{- define "spacegrid.usersSecret" -}}
{{ .Values.users.existingSecret | default (print .Release.Name "-users") | quote }}
{{- end }}

{{/* The Prometheus job of this release. */}}
{{- define "spacegrid.job" -}}
spacegrid/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}

{{/* The source of a projected volume that has ca.crt. */}}
{{- define "spacegrid.authority" -}}
{{- if .Values.certs.authoritySecret -}}
secret: {name: {{ .Values.certs.authoritySecret | quote }}, items: [{key: tls.crt, path: ca.crt}]}
{{- else -}}
secret: {name: {{ include "spacegrid.certsSecret" . }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- end }}

{{/* A volume with what a client needs, and no key of the members: (list $ USER). */}}
{{- define "spacegrid.loginVolume" -}}
name: login
projected:
  defaultMode: 0440
  sources:
    - {{ include "spacegrid.authority" (first .) }}
    - secret: {name: {{ include "spacegrid.usersSecret" (first .) }}, items: [{key: {{ last . }}, path: token}]}
{{- end }}

{{/* What all pods share. It meets the "restricted" Pod Security Standard. */}}
{{- define "spacegrid.basePod" -}}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: spacegrid
      image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
{{- end }}

{{/* A pod template: (list $ TEMPLATE PATCH) merges a named template, and then the user's patch, into the base. */}}
{{- define "spacegrid.pod" -}}
{{- $pod := include "spacegrid.basePod" (first .) | fromYaml }}
{{- $own := include (index . 1) (first .) | fromYaml }}
{{- with $own.Error }}{{ fail . }}{{ end }}
{{- $main := first $pod.spec.containers }}
{{- range $patch := list $own (deepCopy (last .)) }}
  {{- $spec := $patch.spec | default dict }}
  {{- $containers := $pod.spec.containers }}
  {{- range $spec.containers }}
    {{- if eq .name $main.name }}
      {{- $_ := set . "volumeMounts" (concat ($main.volumeMounts | default list) (.volumeMounts | default list)) }}
      {{- $_ = mergeOverwrite $main . }}
    {{- else }}
      {{- $containers = append $containers . }}
    {{- end }}
  {{- end }}
  {{- $volumes := concat ($pod.spec.volumes | default list) ($spec.volumes | default list) }}
  {{- $_ := mergeOverwrite $pod $patch (dict "spec" (dict "containers" $containers "volumes" $volumes)) }}
{{- end }}
{{- toYaml $pod }}
{{- end }}

{{- /* The type of a Service, from its values. Only a type with an outside address has a traffic policy. */}}
{{- define "spacegrid.serviceType" -}}
{{- $type := .type | default "ClusterIP" -}}
type: {{ $type }}
{{- if and .externalTrafficPolicy (ne $type "ClusterIP") }}
externalTrafficPolicy: {{ .externalTrafficPolicy }}
{{- end }}
{{- end }}
