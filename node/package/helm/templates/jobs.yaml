apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-check
  labels: {{- include "roost.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # Ends the wait for an image that cannot be pulled.
  activeDeadlineSeconds: 600
  template: {{- include "roost.members" (list . "check") | nindent 4 }}
---
# This is no hook: with --wait, Helm would run it only when the new pods are ready, which they are only once they have
# joined. A Job cannot be changed, so each revision has its own.
{{- $template := include "roost.members" (list . "apply") }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ print .Release.Name "-members" | trunc 54 | trimSuffix "-" }}-{{ print $template .Release.Revision | sha256sum | trunc 8 }}
  labels: {{- include "roost.labels" . | nindent 4 }}
spec:
  activeDeadlineSeconds: 3600
  template: {{- $template | nindent 4 }}
