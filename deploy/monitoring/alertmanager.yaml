# An example for Alertmanager. It sends the alerts that name a Release to its team, and all others to the platform team.
# Replace the webhooks with your receivers for chat, mail or pagers.
route:
  receiver: platform
  group_by: [alertname, release_namespace, release]
  group_wait: 30s
  routes:
    # The release managers learn of every rollout that waits, and so does its team.
    - matchers: [alertname="SolarReleaseWaitsForPerson"]
      receiver: release-managers
      continue: true
    - matchers: [release_namespace="bakery"]
      receiver: bakery
receivers:
  - name: platform
    webhook_configs:
      - url: https://chat.example.com/platform
  - name: release-managers
    webhook_configs:
      - url: https://chat.example.com/release-managers
  - name: bakery
    webhook_configs:
      - url: https://chat.example.com/bakery
