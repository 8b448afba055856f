{{- /*
Whether the cluster has Flux 2.7 or newer: "true" or nothing.

Helm refuses a field that the definition of HelmReleases does not have, and a template can only ask for kinds. The kind
ExternalArtifact came with Flux 2.7, whose helm-controller is the first one with Helm 3.19. The definition itself is not
looked up, because Helm fails where the account that installs the chart may not read definitions.
Argument: the root context.
*/ -}}
{{- define "solar.hasFlux27" -}}
{{- if and (.Capabilities.APIVersions.Has "source.toolkit.fluxcd.io/v1/ExternalArtifact") (semverCompare ">=3.19.0-0" .Capabilities.HelmVersion.Version) -}}
true
{{- end -}}
{{- end -}}

{{- /*
Whether Flux applies charts on the server by default, as from Flux 2.8 and its Helm 4 on: "true" or nothing.
Argument: the root context.
*/ -}}
{{- define "solar.hasServerSide" -}}
{{- if and (include "solar.hasFlux27" .) (semverCompare ">=4.0.0-0" .Capabilities.HelmVersion.Version) -}}
true
{{- end -}}
{{- end -}}

{{- /*
What Flux does when an installation fails. Flux 2.6 gives up, because it would uninstall before each further attempt.
Argument: the root context.
*/ -}}
{{- define "solar.onFailedInstall" -}}
{{- if include "solar.hasFlux27" . -}}
strategy:
  name: RetryOnFailure
{{- else -}}
remediation:
  retries: 0
  ignoreTestFailures: true
{{- end -}}
{{- end -}}

{{- /*
What Flux does when an upgrade fails. Flux 2.6 rolls back and tries three more times, except after a failed test.
Argument: the root context.
*/ -}}
{{- define "solar.onFailedUpgrade" -}}
{{- if include "solar.hasFlux27" . -}}
strategy:
  name: RetryOnFailure
{{- else -}}
remediation:
  retries: 3
  ignoreTestFailures: true
{{- end -}}
{{- end -}}
