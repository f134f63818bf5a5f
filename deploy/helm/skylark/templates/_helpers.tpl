{{/* The name of a server's workload and Service. Takes (list $ SERVER), as the next two. */}}
{{- define "skylark.name" -}}
{{ (first .).Release.Name | trunc 44 | trimSuffix "-" }}-{{ last . }}
{{- end }}

{{- define "skylark.domain" -}}
{{ include "skylark.name" . }}.{{ (first .).Release.Namespace }}.svc.{{ (first .).Values.clusterDomain }}
{{- end }}

{{- define "skylark.labels" -}}
{app.kubernetes.io/name: skylark, app.kubernetes.io/instance: {{ quote (first .).Release.Name }}, app.kubernetes.io/component: {{ last . }}}
{{- end }}

{{/* The three name servers, each through a format that gets its number and host. Takes (list $ FORMAT). */}}
{{- define "skylark.members" -}}
{{- $id := list (first .) "namesrv" }}
{{- range $i := until 3 }}
{{- if $i }};{{ end }}
{{- printf (last $) $i (printf "%s-%d.%s" (include "skylark.name" $id) $i (include "skylark.domain" $id)) }}
{{- end }}
{{- end }}

{{- define "skylark.args.namesrv" -}}
- enableControllerInNamesrv=true
- controllerDLegerGroup=main
- controllerDLegerPeers={{ include "skylark.members" (list . "n%d-%s:9878") }}
- controllerDLegerSelfId=n$(POD_INDEX)
- controllerStorePath=/data/controller
{{- if (.Values.outside).host }}
- networkPorts=outside=9877
{{- end }}
{{- end }}

{{- define "skylark.args.broker" -}}
{{- if and (eq (toString .Values.broker.config.haAckRule) "majority") (lt (int .Values.broker.replicas) 3) }}
{{- fail "broker.replicas must be 3 or more while broker.config.haAckRule is majority" }}
{{- end -}}
{{ include "skylark.args.proxy" . }}
- controllerAddr={{ include "skylark.members" (list . "%[2]s:9878") }}
- enableControllerMode=true
- totalReplicas={{ .Values.broker.replicas }}
- brokerIP1=$(POD_NAME).{{ include "skylark.domain" (list . "broker") }}
{{- with (.Values.outside).host }}
- networkAddrs=outside={{ . }}:{{ div (int $.Values.outside.firstBrokerPort) 10 }}$(POD_INDEX)
{{- end }}
{{- end }}

{{- define "skylark.args.proxy" -}}
- namesrvAddr={{ include "skylark.members" (list . "%[2]s:9876") }}
{{- end }}
