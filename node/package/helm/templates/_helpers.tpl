{{- define "roost.labels" -}}
app.kubernetes.io/name: roost
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the nodes' pods, but not those of the Jobs. */}}
{{- define "roost.nodeLabels" -}}
{{ include "roost.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* The files whose change restarts the nodes. */}}
{{- define "roost.files" -}}
node.toml: {{ .Values.settings | quote }}
{{ (.Files.Glob "scripts/{node,before-stop}.sh").AsConfig }}
{{- end }}

{{/* Changes with everything but the list of nodes. */}}
{{- define "roost.checksum" -}}
{{ print (omit .Values "nodes" | toJson) (include "roost.files" .) .Chart.Version | sha256sum }}
{{- end }}

{{/* What all pods share. It ends with the list of volumes. */}}
{{- define "roost.pod" -}}
automountServiceAccountToken: false
# A Service named roost would add variables such as ROOST_PORT, which a node takes for misspelt settings.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
  sysctls:
    - name: net.ipv4.ip_unprivileged_port_start
      value: "443"
volumes:
  # Mounted without subPath, so that changes reach running pods.
  - name: config
    projected:
      defaultMode: 0550
      sources:
        - configMap:
            name: {{ .Release.Name }}
        - secret:
            name: {{ .Values.firstStartSecret | default (print .Release.Name "-first-start") }}
            optional: true
  - name: keys
    secret:
      secretName: {{ .Values.keysSecret | default (print .Release.Name "-keys") }}
      defaultMode: 0440
{{- end }}

{{/* What all containers share. It ends with the list of mounts. */}}
{{- define "roost.container" -}}
image: {{ .Values.image | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
env:
  - name: RELEASE
    value: {{ .Release.Name | quote }}
  - name: DOMAIN
    value: {{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
  - name: HUB
    value: {{ .Values.hub | quote }}
  - name: ROOST_CONNECTION_STRING
    value: "@/etc/roost-keys/owner.key"
  - name: ROOST_CA
    value: /etc/roost-keys/ca.pem
volumeMounts:
  - name: config
    mountPath: /etc/roost
  - name: keys
    mountPath: /etc/roost-keys
{{- end }}

{{/* The pod of a Job that runs members.sh. Takes the root context and the action. */}}
{{- define "roost.members" -}}
{{- $ := first . -}}
metadata:
  labels: {{- include "roost.labels" $ | nindent 4 }}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  {{- include "roost.pod" $ | nindent 2 }}
  containers:
    - name: members
      # The script is inline, because a hook would find that of the former chart in the ConfigMap.
      command: [bash, -c, {{ $.Files.Get "scripts/members.sh" | quote }}, members.sh]
      args: {{ concat (list (last .) (include "roost.checksum" $)) $.Values.nodes | toStrings | toJson }}
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        limits: { memory: 256Mi }
      {{- include "roost.container" $ | nindent 6 }}
{{- end }}
