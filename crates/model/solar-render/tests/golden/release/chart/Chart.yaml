apiVersion: v2
name: "release-podinfo"
description: "Release of a \"podinfo\": {{ .Release.Name }}"
type: application
version: "v0.0.1-a1b2c3d4"
appVersion: "6.7.1"
