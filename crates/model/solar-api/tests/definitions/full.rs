//! Every field of every kind with its name in the API, and the row that `kubectl get` shows.

use serde_json::{Value, json};

use crate::support::{ServerKind, object, on_both_servers, refusal};

/// An object with all fields set.
pub struct Full {
    pub kind: &'static str,
    pub plural: &'static str,
    pub spec: Value,
    /// Null if the kind has no status.
    pub status: Value,
    /// The columns between Name and Age.
    pub cells: Value,
}

fn condition(kind: &str, status: &str, reason: &str) -> Value {
    json!({
        "type": kind,
        "status": status,
        "reason": reason,
        "message": "why",
        "observedGeneration": 1,
        "lastTransitionTime": "2026-01-02T03:04:05Z",
    })
}

fn helm() -> Value {
    json!({
        "name": "web",
        "description": "a web server",
        "version": "1.0.0",
        "appVersion": "1.0",
        "valuesTemplate": "replicas: 1\n",
    })
}

fn resource() -> Value {
    json!({ "repository": "h/web", "insecure": true, "tag": "@sha256:00", "helm": helm() })
}

fn resolved() -> Value {
    let mut resolved = resource();
    resolved["pullSecretName"] = json!("pull");
    resolved["pullOptions"] = json!({ "certSecretName": "ca", "proxySecretName": "proxy", "provider": "aws", "serviceAccountName": "puller" });
    resolved
}

fn chart() -> Value {
    json!({ "name": "web", "description": "a web server", "version": "v0.0.1-0a1b2c3d", "appVersion": "1.0" })
}

fn reported_chart() -> Value {
    let digest = format!("sha256:{:064}", 0);
    json!({
        "name": "web", "state": "Failed", "since": "2026-01-02T03:04:05Z", "digest": digest, "attemptedDigest": digest,
        "chartVersion": "1.0.0", "appVersion": "1.0", "message": "why", "waitsFor": "db", "isHandedOver": true,
        "hasDrifted": true, "scaledToZero": 1,
        "health": {
            "state": "Unhealthy", "reason": "Failing", "since": "2026-01-02T03:04:05Z", "message": "why",
            "restarts": { "container": "web/web-0/main", "reason": "OOMKilled", "times": [1_767_323_045] },
            "unchecked": "Engine", "contents": "Workloads",
        },
    })
}

/// Adds the settings of a workload to `spec`.
fn with_settings(mut spec: Value) -> Value {
    let target = json!({
        "group": "apps", "version": "v1", "kind": "Deployment", "name": "web", "namespace": "apps",
        "labelSelector": "a=b", "annotationSelector": "c",
    });
    spec["dependsOn"] = json!([{ "name": "db" }]);
    spec["valuesFrom"] = json!([{ "kind": "Secret", "name": "login", "valuesKey": "key", "targetPath": "a.b[0]", "optional": true }]);
    spec["deletionPolicy"] = json!("Keep");
    spec["decryption"] = json!({ "secretRef": { "name": "sops-keys" } });
    spec["helm"] = json!({
        "releaseName": "web", "storageNamespace": "apps", "timeout": "20m", "test": false, "crds": "Skip",
        "takeOwnership": true, "serverSideApply": false, "serviceAccountName": "installer", "namespaceLabels": { "team": "web" },
        "driftDetection": { "mode": "warn", "ignore": [{ "paths": ["/spec/replicas"], "target": target }] },
        "patches": [{ "patch": "[]", "target": target }], "disableWait": true, "disableSchemaValidation": true, "keep": ["Namespace"],
        "healthCheckExprs": [{ "apiVersion": "a/v1", "kind": "A", "current": "true", "inProgress": "false", "failed": "false" }],
    });
    spec
}

fn any() -> Value {
    json!({ "a": { "b": [1, { "c": null }], "d": {} }, "x-y": "z", "n": 1.5, "t": true })
}

fn selector() -> Value {
    json!({
        "matchLabels": { "stage": "prod" },
        "matchExpressions": [{ "key": "region", "operator": "In", "values": ["eu"] }],
    })
}

fn reference(name: &str) -> Value {
    json!({ "name": name, "namespace": "other" })
}

fn render_task(kind: &str, input: &Value) -> Value {
    json!({
        "type": kind,
        kind: input,
        "repository": "a/b",
        "tag": "v0.0.1",
        "baseURL": "h:5000",
        "registryRef": reference("registry"),
        "pushSecretRef": { "name": "push" },
        "plainHTTP": true,
        "failedJobTTL": 60,
        "ownerKind": "Target",
        "ownerName": "t",
        "ownerNamespace": "default",
    })
}

fn overrides() -> Value {
    json!([{ "targetSelector": selector(), "values": any() }])
}

/// Only a Release refuses an entry with both `from` and `format`.
fn rules() -> Value {
    json!([{ "from": "labels.region", "format": "{name}.eu", "to": "region", "optional": true }])
}

fn rollout() -> Value {
    json!({
        "gate": "Rendered",
        "paused": true,
        "stages": [{
            "name": "canary", "targetSelector": selector(), "approval": "Manual", "batchSize": 2, "maxFailed": "1%",
            "maxSilent": "100%", "deadline": "1h", "soak": "2d", "gate": "Installed", "minTargets": 1, "batchInterval": "15m",
            "checks": ["smoke"],
            "window": { "days": ["Mon"], "from": "22:00", "to": "04:00", "timeZone": "Europe/Berlin" },
        }],
        "approvals": [{ "revision": "r2", "stage": "canary", "time": "2026-01-02T03:04:05Z", "by": "a" }],
        "skips": [{ "revision": "r2", "target": "a/b", "time": "2026-01-02T03:04:05Z", "by": "a" }],
        "expedite": expedite(),
        "undoAfter": "5m",
        "maxOffline": "50%",
        "firstInstall": "Staged",
    })
}

fn expedite() -> Value {
    json!({ "revision": "r2", "reason": "why", "time": "2026-01-02T03:04:05Z", "by": "a" })
}

fn rollout_status() -> Value {
    let time = "2026-01-02T03:04:05Z";
    json!({
        "phase": "Staged", "revision": "r2", "stable": "r1", "previous": "r0", "stage": "canary", "cursor": "a/c",
        "previousCursor": "a/b", "stagesHash": "s1", "batchTime": time, "soakTime": time, "restoreTime": time,
        "openTime": time, "firstOpenTime": time, "releaseUID": "uid", "awaitsApproval": "rest", "progress": "4/10",
        "stages": [{ "name": "canary", "total": 10, "done": 4, "pending": 3, "failed": 2, "silent": 1, "unchanged": 1 }],
        "fallbacks": [{ "stage": "rest", "revision": "r9" }],
        "stall": { "stage": "canary", "reason": "Failed", "targets": ["a/b"] },
        "earlier": ["r9"], "reportRequestTime": time, "stallTime": time, "release": "a/web", "lastRequest": "1",
        "records": [{
            "name": "canary", "phase": "Passed", "targets": ["a/b"], "failed": ["a/b"],
            "startTime": "2026-01-02T03:04:05Z", "withoutHealth": 1, "passTime": "2026-01-02T03:04:06Z",
            "first": [{ "target": "a/b", "silent": true }], "unproven": true,
        }],
        "withdrawn": [{ "revision": "r3", "to": "r0", "cause": "why", "chart": "c", "origin": "r4", "wasStable": true, "blame": { "version": true, "settings": true } }],
        "revisions": [{ "revision": "r2", "targets": 4, "pending": 1 }], "withoutHealth": 1,
        "soakPauseTime": "2026-01-02T03:04:05Z", "soakRepeats": 1, "stalledSeconds": 12,
        "unproven": true, "targetEdits": { "content": "r0", "hash": "0a" }, "editsRest": true, "next": "r4", "withdrawnVersions": withdrawn_versions(),
        "passed": [{ "revision": "r8", "stages": ["canary"] }],
        "replaced": ["r8"], "attempts": [{ "revision": "r2", "number": 2, "startTime": time, "keepsPasses": true }],
        "expedited": true, "expedites": [{ "entry": expedite(), "late": true }], "acceptedContent": "1.0.0 sha256:00",
    })
}

fn withdrawn_versions() -> Value {
    json!([{ "chart": "web", "version": "1.1.0", "resumed": true }])
}

fn last_change() -> Value {
    json!({ "hash": "0a1b2c3d", "initial": true, "time": "2026-01-02T03:04:05Z" })
}

fn chart_source() -> Value {
    json!({ "url": "https://h/charts", "name": "web", "version": "1.x", "copyTo": { "name": "charts" } })
}

fn release_revision() -> Full {
    Full {
        kind: "ReleaseRevision",
        plural: "releaserevisions",
        spec: with_settings(json!({
            "releaseRef": { "name": "web" },
            "chart": chart_source(),
            "neverAdopts": true,
            "defaults": "Safe",
            "componentVersionRef": reference("web-1"),
            "targetNamespace": "apps",
            "values": any(),
            "overrides": overrides(),
            "valuesFromTarget": rules(),
            "componentRef": { "name": "web" },
            "resources": { "chart": resource() },
            "entrypoint": { "resourceName": "chart", "type": "helm" },
            "targetEdits": "0a",
        })),
        status: Value::Null,
        cells: json!(["web", "web-1"]),
    }
}

fn check_reference() -> Value {
    json!({ "revision": "r2", "stage": "canary", "namespace": "edge", "name": "smoke", "scope": "0a" })
}

fn rollout_check() -> Full {
    Full {
        kind: "RolloutCheck",
        plural: "rolloutchecks",
        spec: json!({
            "releaseRef": reference("web"), "revision": "r0a1b2c3d4", "stage": "canary", "name": "smoke",
            "scope": "0a", "attempt": 2, "result": "Failed", "message": "why", "link": "https://ci.example/1", "author": "tester",
        }),
        status: Value::Null,
        cells: json!(["web", "r0a1b2c3d4", "canary", "smoke", "Failed"]),
    }
}

fn release_input() -> Value {
    json!({
        "chart": chart(),
        "input": {
            "component": { "name": "web" },
            "resources": { "chart": resolved() },
            "entrypoint": { "resourceName": "chart", "type": "helm" },
        },
        "targetNamespace": "apps",
        "values": any(),
        "settings": with_settings(json!({ "neverAdopts": true })),
    })
}

fn bootstrap_input() -> Value {
    let mut release = resolved();
    release["digest"] = json!("sha256:00");
    release["identity"] = json!("web/release-web/web/apps/web");
    release["identityAssumed"] = json!(true);
    release["dependsOn"] = json!(["db"]);
    release["namespaceLabels"] = json!({ "team": "web" });
    release["keep"] = json!(true);
    release["removal"] = json!({ "step": "Dependents", "afterVersion": 2 });
    release["formerDependents"] = json!({ "shop": "bootstrap-shop-app" });
    release["revision"] = json!("default/web-r1");
    release["targetValues"] =
        json!({ "release": "default/web", "rules": rules(), "metadata": { "name": "t" }, "lists": any() });
    release["heldValues"] = json!("{}");
    release["overrides"] = json!([0]);
    release["readings"] = json!([{ "revision": "r0", "overrides": [1], "values": "{}" }]);
    release["hasSelector"] = json!(true);
    release["maxUninstalls"] = json!("10%");
    release["chart"] = json!("web:1.0.0");
    release["withdrawnVersions"] = withdrawn_versions();
    release["borrowedLabels"] = json!(["team"]);
    (release["found"], release["inherited"]) = (json!("none"), json!(true));
    release["settingsHash"] = json!("0a1b2c3d");
    release["versionHash"] = json!("0a1b2c3d");
    (release["keptKinds"], release["keepIsPending"]) = (json!(["Namespace"]), json!(true));
    (release["aheadSince"], release["takenOver"]) = (json!("2026-01-02T03:04:05Z"), json!(true));
    let removed = json!([{
        "name": "db", "release": "default/db", "identity": "db/release-db", "afterVersion": 2,
        "time": "2026-01-02T03:04:05Z", "confirmed": true, "found": "none", "inherited": true, "keep": true, "aheadSince": "2026-01-02T03:04:05Z",
    }]);
    let record = json!({
        "writer": "b", "registryUid": "r", "replaced": ["a"], "hadReported": true, "agentKey": "key", "login": "sealed", "revokedAt": "2026-01-02T03:04:05Z",
    });
    json!({ "chart": chart(), "input": { "releases": { "web": release }, "releasesHash": "0a", "userdata": any(), "removed": removed, "held": ["shop"], "record": record } })
}

fn cause() -> Value {
    json!({ "type": "NoRegistryBinding", "kind": "Release", "namespace": "fleet", "name": "web", "host": "h" })
}

fn render_task_status(succeeded: &str, failed: &str) -> Value {
    json!({
        "cause": cause(),
        "conditions": [
            condition("JobSucceeded", succeeded, "R"),
            condition("JobFailed", failed, "R"),
            condition("JobScheduled", "True", "R"),
        ],
        "chartURL": "oci://h/a/b:v0.0.1",
        "digest": "sha256:00",
        "attempts": 2,
        "observedRenderRequest": "again",
        "signedWith": "signing@7",
        "certificates": { "first.crt": "PEM" },
    })
}

/// One object of each kind, and two RenderTasks of different types.
pub fn full() -> Vec<Full> {
    [catalog(), bindings(), rendering()].into_iter().flatten().collect()
}

fn scanned() -> Value {
    json!({
        "lastScanTime": "2026-01-02T03:04:05Z", "repositories": 1, "versions": 2, "moved": 3, "skipped": 4,
        "skippedVersions": [{ "repository": "a/b", "tag": "1", "reason": "InvalidChart", "message": "why" }],
        "goneVersions": ["1.0.0"], "otherTags": "Not versions: latest", "lastRequest": "1",
    })
}

fn catalog() -> Vec<Full> {
    vec![
        Full {
            kind: "Component",
            plural: "components",
            spec: json!({ "scheme": "oci", "registry": "ghcr.io", "repository": "a/b", "semver": "1.x",
                "helmRepository": { "url": "https://ghcr.io", "chart": "web", "copyTo": { "name": "charts" } } }),
            status: json!({ "conditions": [condition("Discovered", "True", "Scanned")], "discovery": scanned() }),
            cells: json!(["ghcr.io", "a/b", "Scanned"]),
        },
        Full {
            kind: "Component",
            plural: "components",
            spec: json!({ "registry": "ghcr.io", "package": { "repository": "shop", "packageName": "web" } }),
            status: Value::Null,
            cells: json!(["ghcr.io", null, null]),
        },
        Full {
            kind: "ComponentVersion",
            plural: "componentversions",
            spec: json!({
                "componentRef": { "name": "web" },
                "tag": "1.0.0",
                "resources": { "chart": resource() },
                "entrypoint": { "resourceName": "chart", "type": "kro" },
                "registry": "ghcr.io",
                "scheme": "https",
                "repository": "a/example.com/web",
                "namespace": "a",
                "componentName": "example.com/web",
                "digest": "sha256:00",
            }),
            status: json!({
                "conditions": [condition("Available", "False", "DescriptorMissing")],
                "descriptorMissingSince": "2026-01-02T03:04:05Z",
                "missingDescriptor": "registry.example/web@sha256:a",
                "observedRecheck": "now",
                "tagDigest": "sha256:01",
            }),
            cells: json!(["web", "1.0.0", "False", "DescriptorMissing", "example.com/web"]),
        },
        Full {
            kind: "Registry",
            plural: "registries",
            spec: json!({
                "hostname": "h:5000",
                "plainHTTP": true,
                "solarSecretRef": { "name": "push" },
                "targetPullSecretName": "pull",
                "layout": "flat",
                "targetCertSecretName": "ca",
                "targetProxySecretName": "proxy",
                "targetProvider": "aws",
                "targetServiceAccountName": "puller",
                "flavor": "zot",
                "webhookPath": "/hook",
                "scanInterval": "1h30m",
                "webhookSecretRef": { "name": "token" },
                "signingSecretRef": { "name": "signing" },
                "discovery": { "components": ["a.io/web"], "include": ["a.io/*"], "exclude": ["b"], "semver": "1.x" },
            }),
            status: json!({
                "conditions": [condition("Ready", "False", "LoginFailed")],
                "discovery": scanned(),
                "cause": cause(),
                "signingSecretVersion": "7",
            }),
            cells: json!(["h:5000", "False", "LoginFailed", true]),
        },
        Full {
            kind: "Release",
            plural: "releases",
            spec: with_settings(json!({
                "componentVersionRef": reference("web-1"),
                "targetNamespace": "apps",
                "uniqueName": "web",
                "antiAffinity": selector(),
                "values": any(),
                "failedJobTTL": 60,
                "priority": -3,
                "maxUninstalls": 2,
                "defaults": "Safe",
                "overrides": overrides(),
                "valuesFromTarget": [{ "from": "labels.region", "to": "region", "optional": true }],
                "rollout": rollout(),
            })),
            status: json!({
                "conditions": [condition("ComponentVersionResolved", "True", "Resolved"), condition("RolledOut", "False", "Paused"), condition("Ready", "False", "Held")],
                "effectiveUniqueName": "web",
                "renderTaskRef": "rt",
                "targets": { "installed": 4, "installing": 3, "failed": 2, "unknown": 1 },
                "summary": {
                    "state": "Failed", "progress": "4/10", "reason": "Held", "commit": "8edd166",
                    "notCurrent": [{ "target": "fleet/edge-1", "state": "Behind", "runs": "1.0.0 (6a457e0)" }],
                    "workloads": { "current": 4, "updating": 1, "behind": 2, "failed": 2, "silent": 1, "notConfirmed": 0 },
                },
                "rollout": rollout_status(),
                "approvals": [{ "revision": "r2", "stage": "rest", "time": "2026-01-02T03:04:05Z", "by": "ops" }],
                "passes": [{ "revision": "r2", "stage": "canary", "time": "2026-01-02T03:04:05Z" }],
                "openChecks": [check_reference()],
                "checks": [{
                    "check": check_reference(), "attempt": 2, "result": "Passed", "author": "tester", "time": "2026-01-02T03:04:05Z",
                    "message": "why", "link": "https://ci.example/1",
                }],
                "delivery": {
                    "revision": "r9", "inputs": "a", "installed": 1,
                    "groups": [{ "result": "Failed", "message": "why", "count": 1, "targets": ["a/b"], "since": "2026-01-02T03:04:05Z" }],
                },
                "announced": ["AwaitingCheck"], "suspended": [{ "target": "a/b", "revision": "r9", "behind": true }],
                "changes": { "content": last_change(), "version": last_change(), "acceptance": last_change() },
            }),
            cells: json!([
                "Failed", "4/10", "Held", "8edd166", null, "web-1", "True", 1, 2, 2, 1, "Paused", "canary",
                "4/10", "False"
            ]),
        },
        Full {
            kind: "Release",
            plural: "releases",
            spec: json!({
                "chart": chart_source(),
                "targetSelector": selector(),
                "valuesFromTarget": [{ "format": "{name}.eu", "to": "host" }],
                "priority": 0,
            }),
            status: json!({
                "conditions": [],
                "chart": {
                    "component": "web", "range": "1.x", "componentVersion": "web-1", "version": "1.0.0", "digest": "d",
                    "movedVersion": "1.0.0",
                    "lastLookupTime": "2026-01-02T03:04:05Z", "withdrawnVersions": withdrawn_versions(),
                },
            }),
            cells: json!([
                null, null, null, null, "1.0.0", null, null, null, null, null, null, null, null, null, null
            ]),
        },
        release_revision(),
        rollout_check(),
        Full {
            kind: "ReferenceGrant",
            plural: "referencegrants",
            spec: json!({
                "from": [{ "group": "solar.opendefense.cloud", "kind": "Target", "namespace": "other" }],
                "to": [{ "group": "solar.opendefense.cloud", "kind": "Registry" }],
                "limits": {
                    "namespaces": ["shop-*"], "serviceAccountName": "shop", "valuesFromPrefix": "shop-",
                    "sources": ["oci://registry.example/shop"],
                    "checks": [{ "name": "review", "targetSelector": selector() }],
                },
            }),
            status: Value::Null,
            cells: json!([]),
        },
    ]
}

fn bindings() -> Vec<Full> {
    let status = json!({ "conditions": [condition("Any", "True", "R")] });
    vec![
        Full {
            kind: "RegistryBinding",
            plural: "registrybindings",
            spec: json!({ "targetRef": reference("t"), "registryRef": { "name": "r" } }),
            status,
            cells: json!(["t", "r"]),
        },
        Full {
            kind: "RegistryBinding",
            plural: "registrybindings",
            spec: json!({
                "targetSelector": {
                    "matchLabels": { "a": "b" },
                    "matchExpressions": [{ "key": "ring", "operator": "In", "values": ["edge"] }],
                },
                "registryRef": { "name": "r" },
            }),
            status: json!({ "conditions": [condition("Any", "True", "R")], "targetNamespaces": ["far"] }),
            cells: json!([null, "r"]),
        },
        Full {
            kind: "ReleaseBinding",
            plural: "releasebindings",
            spec: json!({ "targetRef": reference("t"), "releaseRef": { "name": "web" } }),
            status: json!({ "conditions": [condition("Accepted", "True", "Accepted")] }),
            cells: json!(["t", "web", "True"]),
        },
        Full {
            kind: "Profile",
            plural: "profiles",
            spec: json!({ "releaseRef": { "name": "web" }, "targetSelector": selector(), "userdata": any() }),
            status: json!({ "matchedTargets": 2, "cause": cause(), "conditions": [condition("EmptySelector", "True", "AllTargets")] }),
            cells: json!(["web", 2, "AllTargets"]),
        },
        Full {
            kind: "RenderBinding",
            plural: "renderbindings",
            spec: json!({
                "renderArtifactRef": { "name": "ra" },
                "ownerKind": "Target",
                "ownerName": "t",
                "ownerNamespace": "default",
                "registryRef": reference("registry"),
            }),
            status: Value::Null,
            cells: json!(["ra", "Target", "t"]),
        },
    ]
}

fn rendering() -> Vec<Full> {
    vec![
        Full {
            kind: "Target",
            plural: "targets",
            spec: json!({
                "renderRegistryRef": reference("registry"), "mirrorRef": reference("site"), "userdata": any(), "formerNames": ["old"], "reportInterval": "7d",
                "connect": {
                    "server": "https://hub", "serverCA": "PEM", "proxy": "http://proxy", "duration": "2h", "permanent": false, "fluxNamespace": "flux",
                    "interval": "5s", "serviceAccount": "installer", "agentImage": "agent:1", "readOnly": true, "agentTolerations": ["edge"],
                    "agentNodeSelector": { "pool": "a" }, "agentMayRead": ["services"],
                },
            }),
            status: json!({
                "cause": cause(),
                "bootstrapVersion": 3,
                "chartURL": "oci://h/a/b:v0.0.3",
                "certificates": { "first.crt": "PEM" },
                "held": [{ "release": "default/db", "reason": "TooManyUninstalls", "message": "why", "identity": "db/release-db", "running": "a", "wanted": "b" }],
                "observedInputs": { "default": "a" }, "leaving": ["default/db"],
                "replaced": [{ "revision": "default/web-r1", "digest": "sha256:1", "version": 2 }],
                "edited": ["default/web"], "withWorkloads": ["web"], "withObjects": ["crds"], "writer": "b", "agentKey": "key", "hadReported": true,
                "observedGeneration": 1,
                "conditions": [
                    condition("RegistryResolved", "True", "Resolved"),
                    condition("ReleasesResolved", "True", "NoConflicts"),
                    condition("ReleasesRendered", "False", "Pending"),
                    condition("BootstrapReady", "False", "Waiting"),
                    condition("Ready", "False", "Pending"),
                    condition("Installed", "Unknown", "Silent"),
                ],
                "reportTime": "2026-01-02T03:04:05Z",
                "reportRequestTime": "2026-01-02T03:04:05Z",
            }),
            cells: json!(["registry", "False", "Pending", 3, "Unknown", "Pending", "Waiting"]),
        },
        Full {
            kind: "TargetReport",
            plural: "targetreports",
            spec: json!({
                "observedAt": "2999-01-02T03:04:05Z",
                "requestedAt": "2026-01-02T03:04:05Z",
                "targetUID": "uid",
                "reporter": "agent", "agentVersion": "0.1.0", "agentKey": "key", "ignoredLogin": "why",
                "withoutPods": true, "templateVersion": 6, "bootstrapURL": "oci://registry.example/default/bootstrap-t",
                "verifies": true, "trustedKeys": ["0a1b2c3d4e5f6a7b"], "unpulledImages": ["registry.example/web:1"],
                "skippedHooks": ["web-1a2b3c4d"],
                "bootstrapVersion": 3,
                "bootstrap": reported_chart(),
                "releases": [reported_chart()],
            }),
            status: json!({
                "conditions": [condition("Problem", "True", "ClockAhead")],
                "stopped": [{ "name": "web", "digest": "sha256:00", "scaledToZero": 1, "reason": "Failing", "message": "why" }],
            }),
            // A time in the future has no age.
            cells: json!([3, "<invalid>", "ClockAhead"]),
        },
        Full {
            kind: "RenderTask",
            plural: "rendertasks",
            spec: render_task("release", &release_input()),
            status: render_task_status("False", "True"),
            cells: json!(["Target", "t", "JobFailed"]),
        },
        Full {
            kind: "RenderTask",
            plural: "rendertasks",
            spec: render_task("bootstrap", &bootstrap_input()),
            status: render_task_status("True", "False"),
            cells: json!(["Target", "t", "JobSucceeded"]),
        },
        Full {
            kind: "RenderArtifact",
            plural: "renderartifacts",
            spec: json!({
                "baseURL": "h:5000",
                "repository": "a/b",
                "tag": "v0.0.1",
                "renderTaskRef": "rt",
                "registryRef": reference("registry"),
            }),
            status: json!({
                "cause": cause(),
                "chartURL": "oci://h/a/b:v0.0.1",
                "digest": "sha256:00",
                "signatures": [{ "chart": "sha256:00", "manifests": ["sha256:01"] }],
                "conditions": [
                    condition("Ready", "False", "DeleteFailed"),
                    condition("OCICleanup", "False", "DeleteFailed"),
                ],
            }),
            cells: json!(["a/b", "v0.0.1", "False", "oci://h/a/b:v0.0.1", "DeleteFailed"]),
        },
        package_revision(
            &json!({ "init": { "description": "a shop", "keywords": ["web"], "site": "https://a" } }),
        ),
        package_revision(&json!({ "cloneFrom": { "upstreamRef": { "name": "u" } } })),
        package_revision(&json!({
            "cloneFrom": {
                "type": "git",
                "git": { "repo": "https://g/r.git", "ref": "v1", "directory": "web", "secretRef": { "name": "s" } },
            },
        })),
        package_revision(&json!({ "copyFrom": { "name": "u" } })),
        package_revision(&json!({
            "upgrade": {
                "oldUpstream": { "name": "u1" },
                "newUpstream": { "name": "u2" },
                "currentPackage": { "name": "c" },
                "strategy": "copy-merge",
            },
        })),
        package_resources(),
    ]
}

fn package_revision(source: &Value) -> Full {
    Full {
        kind: "PackageRevision",
        plural: "packagerevisions",
        spec: json!({
            "packageName": "web",
            "repository": "shop",
            "workspaceName": "v1",
            "lifecycle": "Proposed",
            "source": source,
            "readinessGates": [{ "conditionType": "Checked" }],
            "packageMetadata": { "labels": { "a": "b" }, "annotations": { "c": "d" } },
        }),
        status: json!({
            "observedGeneration": 2,
            "revision": 3,
            "publishedBy": "ada",
            "publishedAt": "2026-01-02T03:04:05Z",
            "upstreamLock": {
                "type": "git",
                "git": { "repo": "https://g/r.git", "directory": "web", "ref": "v1", "commit": "00" },
            },
            "observedPrrResourceVersion": "7",
            "renderingPrrResourceVersion": "8",
            "creationSource": "init",
            "packageConditions": [{ "type": "Checked", "status": "True", "reason": "Fine", "message": "why" }],
            "conditions": [condition("Ready", "True", "Ready"), condition("Rendered", "True", "Rendered")],
            "resourcesSizeBytes": 100,
        }),
        cells: json!(["web", "v1", 3, null, "Proposed", "shop", "True"]),
    }
}

fn package_resources() -> Full {
    let message = json!({
        "message": "too many",
        "severity": "error",
        "resourceRef": { "apiVersion": "v1", "kind": "Pod", "name": "p", "namespace": "n" },
        "field": { "path": "spec.replicas", "currentValue": "5", "proposedValue": "3" },
        "file": { "path": "pod.yaml", "index": 1 },
        "tags": { "a": "b" },
    });
    let function = json!({ "image": "i:1", "exec": "e", "stderr": "s", "exitCode": 1, "results": [message] });
    Full {
        kind: "PackageRevisionResources",
        plural: "packagerevisionresources",
        spec: json!({
            "packageName": "web",
            "workspaceName": "v1",
            "repository": "shop",
            "revision": 3,
            "resources": { "Kptfile": "a: b\n", "sub/pod.yaml": "" },
        }),
        status: json!({
            "conditions": [condition("Rendered", "False", "RenderFailed")],
            "renderStatus": { "error": "it failed", "result": { "exitCode": 1, "items": [function] } },
        }),
        cells: json!(["web", "v1", 3, "shop", "False"]),
    }
}

fn every_field_is_stored_as_it_was_written(server: ServerKind) {
    server.run(async |api| {
        for (number, full) in full().into_iter().enumerate() {
            let (kind, name) = (full.kind, format!("full-{number}"));
            let created = api.create(full.plural, &object(kind, &name, &full.spec)).await.unwrap();
            assert_eq!(created["spec"], full.spec, "{kind}");
            let mut status = full.status;
            if created["status"]["observedGeneration"] == -1 {
                status["observedGeneration"] = json!(1);
            }
            if !status.is_null() {
                let stored = api.patch_status(full.plural, &name, &status).await.unwrap();
                assert_eq!(stored["status"], status, "{kind}");
            }
        }
    });
}

fn every_row_shows_what_its_columns_name(server: ServerKind) {
    server.run(async |api| {
        for (number, full) in full().into_iter().enumerate() {
            let (kind, name) = (full.kind, format!("full-{number}"));
            api.create(full.plural, &object(kind, &name, &full.spec)).await.unwrap();
            if !full.status.is_null() {
                api.patch_status(full.plural, &name, &full.status).await.unwrap();
            }
            let accept = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";
            let table = api
                .list(full.plural, &format!("fieldSelector=metadata.name%3D{name}"), accept)
                .await
                .unwrap();
            assert_eq!(table["kind"], "Table", "{kind}");
            let mut cells = table["rows"][0]["cells"].as_array().unwrap().clone();
            assert_eq!(cells.remove(0), json!(name), "{kind}");
            let age = cells.pop().unwrap();
            assert!(age.as_str().unwrap().ends_with('s'), "{kind}: {age}");
            assert_eq!(Value::Array(cells), full.cells, "{kind}");
        }
    });
}

fn a_partial_status_gets_its_defaults(server: ServerKind) {
    server.run(async |api| {
        for (kind, begun, wanted) in [
            (
                "Target",
                json!({ "chartURL": "oci://h/a:1" }),
                json!({
                    "chartURL": "oci://h/a:1",
                    "bootstrapVersion": 0,
                    "observedGeneration": -1,
                    "conditions": [],
                }),
            ),
            (
                "Profile",
                json!({ "conditions": [] }),
                json!({ "matchedTargets": 0, "observedGeneration": -1, "conditions": [] }),
            ),
            (
                "RenderArtifact",
                json!({ "digest": "d" }),
                json!({ "digest": "d", "observedGeneration": -1, "conditions": [] }),
            ),
        ] {
            let full = full().into_iter().find(|full| full.kind == kind).unwrap();
            api.create(full.plural, &object(kind, "begun", &full.spec)).await.unwrap();
            let stored = api.patch_status(full.plural, "begun", &begun).await.unwrap();
            assert_eq!(stored["status"], wanted, "{kind}");
        }
    });
}

fn two_conditions_of_one_type_are_refused(server: ServerKind) {
    server.run(async |api| {
        for (number, full) in
            full().into_iter().enumerate().filter(|(_, full)| !full.status["conditions"].is_null())
        {
            let (kind, name) = (full.kind, format!("twice-{number}"));
            api.create(full.plural, &object(kind, &name, &full.spec)).await.unwrap();
            let twice =
                json!({ "conditions": [condition("Any", "True", "R"), condition("Any", "False", "R")] });
            let said = api.patch_status(full.plural, &name, &twice).await.expect_err(kind);
            assert_eq!(
                said,
                refusal(kind, &name, &["status.conditions[1]: Duplicate value: {\"type\":\"Any\"}"])
            );
        }
    });
}

fn a_selectable_field_finds_only_matching_objects(server: ServerKind) {
    server.run(async |api| {
        for (kind, pointer) in [
            ("ComponentVersion", "/componentRef/name"),
            ("ComponentVersion", "/digest"),
            ("RegistryBinding", "/targetRef/name"),
            ("RegistryBinding", "/registryRef/name"),
            ("Release", "/componentVersionRef/name"),
            ("ReleaseBinding", "/targetRef/name"),
            ("ReleaseBinding", "/releaseRef/name"),
            ("Profile", "/releaseRef/name"),
            ("Target", "/renderRegistryRef/name"),
            ("RenderTask", "/ownerName"),
            ("RenderArtifact", "/repository"),
            ("RenderArtifact", "/registryRef/name"),
            ("RenderBinding", "/renderArtifactRef/name"),
            ("RenderBinding", "/ownerName"),
            ("PackageRevision", "/repository"),
            ("PackageRevision", "/packageName"),
            ("PackageRevision", "/workspaceName"),
        ] {
            let Full { plural, mut spec, .. } = full().into_iter().find(|full| full.kind == kind).unwrap();
            let field = format!("spec{}", pointer.replace('/', "."));
            let (same, other) =
                (format!("same-{field}").to_lowercase(), format!("other-{field}").to_lowercase());
            api.create(plural, &object(kind, &same, &spec)).await.unwrap();
            *spec.pointer_mut(pointer).unwrap() = json!("sought");
            api.create(plural, &object(kind, &other, &spec)).await.unwrap();
            let query = format!("fieldSelector={field}%3Dsought");
            let found = api.list(plural, &query, "application/json").await.unwrap();
            let items = found["items"].as_array().unwrap();
            let names: Vec<&Value> = items.iter().map(|item| &item["metadata"]["name"]).collect();
            assert_eq!(names, [other.as_str()], "{kind} {field}");
        }
        let said =
            api.list("releases", "fieldSelector=spec.priority%3D1", "application/json").await.unwrap_err();
        assert_eq!(said, "400");
    });
}

on_both_servers! {
    every_field_is_stored_as_it_was_written,
    every_row_shows_what_its_columns_name,
    a_partial_status_gets_its_defaults,
    two_conditions_of_one_type_are_refused,
    a_selectable_field_finds_only_matching_objects,
}
