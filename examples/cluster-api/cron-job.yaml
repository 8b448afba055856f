apiVersion: batch/v1
kind: CronJob
metadata: {name: solar-enrol, namespace: solar-enrol}
spec:
  schedule: "*/5 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 3600
      template:
        spec:
          serviceAccountName: solar-enrol
          restartPolicy: Never
          securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: enrol
              # The image for pipelines, with kubectl added.
              image: registry.example.com/platform/fleet-tools:1
              command: [bash, /script/enrol.sh]
              args:
                - --agent-image=registry.example.com/platform/solar-controller:0.1.0
                - --pull-secret=charts-pull
                # The agents cannot reach the address that this Pod uses.
                - --server=https://management.example.com:6443
                - --timeout=2m
              env: [{name: HOME, value: /tmp}]
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: script, mountPath: /script}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - {name: script, configMap: {name: solar-enrol}}
            # The kubeconfigs stay off the node's disk.
            - {name: tmp, emptyDir: {medium: Memory}}
