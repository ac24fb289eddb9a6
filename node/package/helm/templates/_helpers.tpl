{{- define "roost.labels" -}}
app.kubernetes.io/name: roost
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Selects the nodes' pods, but not those of the Jobs. */}}
{{- define "roost.nodeLabels" -}}
{{ include "roost.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/*
The annotations that a pod mounts as files. Each pod keeps those that it was created with. A ConfigMap would change in
all pods at once, so that after a failed upgrade no node could restart.
*/}}
{{- define "roost.files" -}}
roost/node.toml: {{ .Values.settings | default "" | quote }}
roost/node.sh: {{ .Files.Get "scripts/node.sh" | quote }}
roost/before-stop.sh: {{ .Files.Get "scripts/before-stop.sh" | quote }}
{{- end }}

{{/* Changes with everything that restarts the pods. */}}
{{- define "roost.checksum" -}}
{{ print (omit .Values "nodes" "service" | toJson) (include "roost.files" .) .Chart.Version | sha256sum }}
{{- end }}

{{/*
What all pods share. It ends with the list of volumes. Takes the root context, and whether the pod starts without its
ConfigMap and Secrets.
*/}}
{{- define "roost.pod" -}}
{{- $optional := last . -}}
{{- with first . -}}
automountServiceAccountToken: false
# A Service named roost would add variables such as ROOST_PORT, which a node takes for misspelt settings.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  {{- /* OpenShift assigns ids from the namespace's range, and refuses others. */}}
  {{- with .Values.userId | default (ternary 0 10001 (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
  runAsUser: {{ int . }}
  runAsGroup: {{ int . }}
  fsGroup: {{ int . }}
  {{- end }}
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
        - downwardAPI:
            items:
              {{- range include "roost.files" . | fromYaml | keys | sortAlpha }}
              - path: {{ base . }}
                fieldRef:
                  fieldPath: metadata.annotations['{{ . }}']
              {{- end }}
        - configMap:
            name: {{ .Release.Name }}
            optional: {{ $optional }}
            items:
              - { key: nodes, path: nodes }
              {{- if $optional }}
              - { key: checksum, path: checksum }
              {{- end }}
        - secret:
            name: {{ .Values.firstStartSecret | default (print .Release.Name "-first-start") }}
            optional: true
  - name: keys
    secret:
      secretName: {{ .Values.keysSecret | default (print .Release.Name "-keys") }}
      optional: {{ $optional }}
      defaultMode: 0440
  {{- with .Values.tlsSecret }}
  - name: tls
    secret:
      secretName: {{ quote . }}
      optional: {{ $optional }}
      defaultMode: 0440
  {{- end }}
{{- end }}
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
  {{- if .Values.tlsSecret }}
  - name: tls
    mountPath: /etc/roost-tls
  {{- end }}
{{- end }}

{{/* The pod of a Job that runs members.sh. Takes the root context and the action. */}}
{{- define "roost.members" -}}
{{- $ := first . -}}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") "limits" (dict "memory" "256Mi") | toJson -}}
metadata:
  labels: {{- include "roost.labels" $ | nindent 4 }}
  annotations: {{- include "roost.files" $ | nindent 4 }}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  {{- include "roost.pod" (list $ true) | nindent 2 }}
  {{- if $.Values.tlsSecret }}
    - name: hosts
      emptyDir: {}
  # Creates an /etc/hosts that members.sh can write.
  initContainers:
    - name: hosts
      command: [touch, /mnt/hosts]
      resources: {{ $resources }}
      {{- include "roost.container" $ | nindent 6 }}
        - { name: hosts, mountPath: /mnt }
  {{- end }}
  containers:
    - name: members
      command: [bash, -c, {{ $.Files.Get "scripts/members.sh" | quote }}, members.sh]
      args: {{ concat (list (last .) (include "roost.checksum" $)) $.Values.nodes | toStrings | toJson }}
      resources: {{ $resources }}
      {{- include "roost.container" $ | nindent 6 }}
        {{- if $.Values.tlsSecret }}
        - { name: hosts, mountPath: /etc/hosts, subPath: hosts }
        {{- end }}
{{- end }}
