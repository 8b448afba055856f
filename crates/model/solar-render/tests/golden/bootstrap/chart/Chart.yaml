apiVersion: v2
name: "bootstrap-edge-1"
type: application
version: "v0.0.3"
annotations:
  solar.opendefense.cloud/login: "v1:\"#{{\\"
  solar.opendefense.cloud/record: "{\"writer\":\"b\",\"replaced\":[\"a\"],\"hadReported\":true,\"agentKey\":\"x25519:a+/=\",\"revokedAt\":\"2026-01-02T03:04:05Z\"}"
