{{- /*
Generated Secrets keep their contents through `lookup`. Like the volumes, they outlive the release,
so that installing it again finds a working grid.
*/}}
{{- $secrets := dict }}
{{- if not .Values.certs.existingSecret }}
  {{- $data := (lookup "v1" "Secret" .Release.Namespace (print .Release.Name "-certs")).data }}
  {{- if not $data }}
    {{- $ca := genCA (print "Spacegrid authority " (randAlphaNum 8)) 3650 }}
    {{- $data = dict "ca.crt" (b64enc $ca.Cert) "ca.key" (b64enc $ca.Key) "gossip.key" (b64enc (randBytes 32)) }}
  {{- end }}
  {{- $_ := set $secrets "-certs" $data }}
{{- end }}
{{- if not .Values.users.existingSecret }}
  {{- $data := (lookup "v1" "Secret" .Release.Namespace (print .Release.Name "-users")).data | default dict }}
  {{- range list "admin" "operator" "monitor" "worker" }}
    {{- $_ := set $data . (get $data . | default (printf "sgt_%s_%s" (randAlphaNum 12) (randAlphaNum 32) | b64enc)) }}
  {{- end }}
  {{- $_ := set $secrets "-users" $data }}
{{- end }}
{{- range $suffix, $data := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "spacegrid.metadata" (list $ $suffix) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
