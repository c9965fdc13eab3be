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
{{- range concat (keys $own) (splitList " " "name advertise expect zone-from-node app port-base resp http listen gossip insecure site standby-of") }}
  {{- if hasKey $config . }}{{ fail (printf "config.%s is set by the chart: remove it" .) }}{{ end }}
{{- end }}
{{- with .Values.site }}
  {{- if and .standbyOf (not .name) }}{{ fail "site.standbyOf needs site.name, the name of this site" }}{{ end }}
  {{- if and .name (not $.Values.backup.to) }}{{ fail "site.name needs backup.to, the storage that the sites share" }}{{ end }}
  {{- if and .standbyOf (not (and (or $.Values.certs.existingSecret $.Values.certs.authoritySecret) $.Values.users.existingSecret)) }}
    {{- fail "site.standbyOf needs the primary's authority and tokens: copy its Secrets, and set certs.existingSecret and users.existingSecret" }}
  {{- end }}
  {{- with .name }}{{ $_ := set $own "site" . }}{{ end }}
  {{- with .standbyOf }}{{ $_ := set $own "standby-of" . }}{{ end }}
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
  {{- $worker := list "own:spacegrid.locks" "own:spacegrid.rates" "own:spacegrid.tasks" "own:spacegrid.changes-dead" "own:spacegrid.rooms" "own:spacegrid.tickets.*" }}
  {{- range $.Values.workers.spaces }}{{ $worker = append $worker (print "own:" .) }}{{ end }}
  {{- range . }}
    {{- $worker = concat $worker (list (print "call:" .) (print "run:" .) (print "own:" . ".*")) }}
    {{- $worker = concat $worker (list (print "read:spacegrid.tables:" . "/state*") (print "write:spacegrid.tables:" . "/worker/*")) }}
  {{- end }}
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
{{- $backup := deepCopy .Values.backup }}
{{- with .Values.site }}
  {{- if .name }}{{ $backup = merge $backup (dict "site" .name "interval" (.interval | default "1s")) }}{{ end }}
  {{- if and .name .maxLag }}{{ $_ := set $backup "max-lag" .maxLag }}{{ end }}
{{- end }}
{{- if $backup.to }}{{ $_ := set $own "backups" (dict "default" $backup) }}{{ end }}
{{- mergeOverwrite $own (deepCopy .Values.apply) | toYaml }}
{{- end }}
