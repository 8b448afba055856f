apiVersion: v2
name: "release-podinfo"
type: application
version: "v0.0.1-a1b2c3d4"
