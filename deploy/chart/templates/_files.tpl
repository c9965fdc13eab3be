{{/*
The members' configuration file, except for `expect`. The pods carry its checksum, and a change in
the number of members must not restart them.
*/}}
{{- define "spacegrid.config" -}}
{{- $config := dict }}
{{- range $key, $value := .Values.config }}
  {{- $_ := set $config (replace "_" "-" $key) $value }}
{{- end }}
{{- $name := .Release.Name }}
{{- $own := dict "dir" "/data" "certs" "/etc/spacegrid/certs" "secrets-dir" "/etc/spacegrid/secrets"
  "apply" "/etc/spacegrid/config/grid.yaml" "join" (print $name "-members:7382") "after-leave" "wait" }}
{{- range concat (keys $own) (splitList " " "name advertise expect zone-from-node app port-base resp http listen gossip insecure") }}
  {{- if hasKey $config . }}{{ fail (printf "config.%s is set by the chart: remove it" .) }}{{ end }}
{{- end }}
{{- $service := print $name "." .Release.Namespace }}
{{- $more := get $config "allow-host" | default list }}
{{- if kindIs "string" $more }}{{ $more = splitList "," $more }}{{ end }}
{{- $_ := set $own "allow-host" (concat (list $name $service (print $service ".svc") (print $service ".svc.cluster.local")) $more) }}
{{- mergeOverwrite $config $own | toYaml }}
{{- end }}

{{/* The file that members apply: the value `apply`, the chart's users and the backup. */}}
{{- define "spacegrid.apply" -}}
{{- $rules := dict "admin" (list "admin") "operator" (list "operate") "monitor" (list "monitor") }}
{{- with .Values.workers.units }}
  {{- $worker := list "own:spacegrid.*" }}
  {{- range $.Values.workers.spaces }}{{ $worker = append $worker (print "own:" .) }}{{ end }}
  {{- range . }}{{ $worker = concat $worker (list (print "call:" .) (print "run:" .)) }}{{ end }}
  {{- with $.Values.workers.rules }}
    {{- $worker = . }}
    {{- range $.Values.workers.units }}
      {{- if not (has (print "run:" .) $worker) }}{{ fail (printf "workers.rules lacks run:%s: give it all lines that the program prints with --print-rules" .) }}{{ end }}
    {{- end }}
  {{- end }}
  {{- $_ := set $rules "worker" $worker }}
{{- end }}
{{- $own := dict "users" dict }}
{{- range $user, $list := $rules }}
  {{- $_ := set $own.users $user (dict "rules" $list "token-file" (print "/etc/spacegrid/users/" $user)) }}
{{- end }}
{{- if .Values.backup.to }}{{ $_ := set $own "backups" (dict "default" .Values.backup) }}{{ end }}
{{- mergeOverwrite $own (deepCopy .Values.apply) | toYaml }}
{{- end }}
