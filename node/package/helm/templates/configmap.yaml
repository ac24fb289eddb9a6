apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "roost.labels" . | nindent 4 }}
data:
  checksum: {{ include "roost.checksum" . | quote }}
  nodes: "{{ join " " .Values.nodes }}\n"
  {{- include "roost.files" . | nindent 2 }}
