# An example for Alertmanager. It sends the alerts that name a Release to its team, announcements to a chat, and all others to the
# platform team.
# Replace the webhooks with your receivers for chat, mail or pagers.
route:
  receiver: platform
  group_by: [alertname, release_namespace, release]
  group_wait: 30s
  routes:
    # Each announcement is one message in the chat. This route comes first, so that no other receiver gets them.
    - matchers: [alertname=~"SolarRevision.+"]
      receiver: chat
      group_by: [alertname, release_namespace, release, revision, stage, at]
      group_wait: 0s
      repeat_interval: 4h
    # The release managers learn of every rollout that waits, and so does its team.
    - matchers: [alertname="SolarReleaseWaitsForPerson"]
      receiver: release-managers
      continue: true
    - matchers: [release_namespace="bakery"]
      receiver: bakery
receivers:
  - name: chat
    slack_configs:
      - api_url: https://chat.example.com/releases
        send_resolved: false
        color: '{{ if eq .CommonLabels.alertname "SolarRevisionStable" }}good{{ else if eq .CommonLabels.alertname "SolarRevisionFailed" }}danger{{ else }}warning{{ end }}'
        title: '{{ .CommonAnnotations.summary }}'
        title_link: '{{ .CommonAnnotations.page_url }}'
        text: '{{ .CommonAnnotations.description }}'
        fallback: '{{ .CommonAnnotations.summary }} {{ .CommonAnnotations.description }}'
  - name: platform
    webhook_configs:
      - url: https://chat.example.com/platform
  - name: release-managers
    webhook_configs:
      - url: https://chat.example.com/release-managers
  - name: bakery
    webhook_configs:
      - url: https://chat.example.com/bakery
