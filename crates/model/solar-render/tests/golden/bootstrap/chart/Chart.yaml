apiVersion: v2
name: "bootstrap-edge-1"
type: application
version: "v0.0.3"
