apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "roost.labels" . | nindent 4 }}
data:
  checksum: {{ include "roost.checksum" . | quote }}
  nodes: "{{ join " " .Values.nodes }}\n"
  {{- /* Pods of chart 0.1 read these files from here, and need them to stop or restart during the upgrade. */}}
  {{- $installed := (lookup "v1" "ConfigMap" .Release.Namespace .Release.Name).data | default dict }}
  {{- with pick $installed "node.toml" "node.sh" "before-stop.sh" }}{{ toYaml . | nindent 2 }}{{ end }}
