{{- with .Values.outside }}
{{- if .host }}
{{- $first := int .firstBrokerPort }}
{{- $replicas := int $.Values.broker.replicas }}
{{- if or (le $first 0) (mod $first 10) (gt $replicas 10) }}
{{- fail "outside.firstBrokerPort must end in 0, and broker.replicas be at most 10: a pod's number is the last digit of its port" }}
{{- end }}
{{- $services := list (list "namesrv" "" 9877 .namesrvPort) (list "proxy" "" 8081 .grpcPort) }}
{{- range $i := until $replicas }}
{{- $services = append $services (list "broker" (printf "-%d" $i) 10911 (add $first $i)) }}
{{- end }}
{{- range $services }}
{{- $name := print (include "skylark.name" (list $ (first .))) (index . 1) }}
{{- $labels := include "skylark.labels" (list $ (first .)) }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-outside, labels: {{ $labels }}}
spec:
  type: NodePort
  {{- if index . 1 }}
  # The routes decide which replica a client dials.
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $name }}}
  {{- else }}
  selector: {{ $labels }}
  {{- end }}
  ports: [{port: {{ index . 2 }}, nodePort: {{ int (last .) }}}]
{{- end }}
{{- end }}
{{- end }}
