apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "roost.labels" . | nindent 4 }}
spec:
  # A partition has three replicas, however many nodes there are.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "roost.nodeLabels" . | nindent 6 }}
