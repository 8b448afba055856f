apiVersion: v2
name: solar-controller
description: Renders the Releases that are bound to each cluster into Helm charts, and pushes them to an OCI registry
type: application
# Both versions are those of the program, in Cargo.toml.
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.31.0-0"
keywords: [kubernetes, controller, fleet, gitops, oci, flux]
annotations:
  artifacthub.io/category: integration-delivery
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Deep Insights
  artifacthub.io/crds: |
    - kind: Target
      version: v1alpha1
      name: targets.solar.opendefense.cloud
      displayName: Target
      description: A cluster to deploy to
    - kind: Release
      version: v1alpha1
      name: releases.solar.opendefense.cloud
      displayName: Release
      description: A version of a component with its values
    - kind: ReleaseBinding
      version: v1alpha1
      name: releasebindings.solar.opendefense.cloud
      displayName: ReleaseBinding
      description: Binds a Release to a Target
    - kind: Profile
      version: v1alpha1
      name: profiles.solar.opendefense.cloud
      displayName: Profile
      description: Binds a Release to all Targets that it selects
    - kind: Registry
      version: v1alpha1
      name: registries.solar.opendefense.cloud
      displayName: Registry
      description: An OCI registry and its credentials
