//! Which inputs are rejected, and with which messages.

use serde_json::{Value, json};
use solar_api::{BootstrapConfig, EntrypointType, ReleaseConfig, RenderTaskSpec, RenderTaskType};
use solar_render::{TargetKeys, render, render_bootstrap, render_release};
use test_bed::charts;

type Change<T> = fn(&mut T);

fn release_error(change: Change<ReleaseConfig>) -> String {
    let mut config = charts::release();
    change(&mut config);
    render_release(&config).expect_err("a fault").to_string()
}

fn bootstrap_error(change: Change<BootstrapConfig>) -> String {
    let mut config = charts::bootstrap();
    change(&mut config);
    render_bootstrap(&config).expect_err("a fault").to_string()
}

fn release_values(values: Value) -> String {
    let mut config = charts::release();
    config.values = charts::object(values);
    render_release(&config).expect_err("a fault").to_string()
}

#[test]
fn errors_about_the_entrypoint_say_how_to_correct_it() {
    let cases: [(Change<ReleaseConfig>, &str); 4] = [
        (
            |c| c.input.entrypoint.resource_name = "app".to_owned(),
            "the entrypoint \"app\" is not in spec.resources of the ComponentVersion: add it there, or correct \
             spec.entrypoint.resourceName",
        ),
        (
            |c| charts::entrypoint(c).repository = String::new(),
            "the entrypoint \"chart\" has no repository: set spec.resources[\"chart\"].repository of the \
             ComponentVersion to <host>/<path>",
        ),
        (
            |c| charts::entrypoint(c).tag = String::new(),
            "the entrypoint \"chart\" has no tag: set spec.resources[\"chart\"].tag of the ComponentVersion to a tag or \
             to a digest after an @",
        ),
        (
            |c| c.input.entrypoint.type_ = EntrypointType::Kro,
            "spec.entrypoint.type of the ComponentVersion is kro, but only helm entrypoints can be rendered: name a \
             resource that is a Helm chart and set the type to helm",
        ),
    ];
    for (change, expected) in cases {
        assert_eq!(release_error(change), expected);
    }
}

#[test]
fn errors_name_the_invalid_field() {
    let cases: [(Change<ReleaseConfig>, &str); 19] = [
        (
            |c| charts::entrypoint(c).repository = "podinfo".to_owned(),
            "repository \"podinfo\" has no host or no path",
        ),
        (
            |c| charts::entrypoint(c).repository = "ghcr.io/".to_owned(),
            "repository \"ghcr.io/\" has no host or no path",
        ),
        (
            |c| charts::entrypoint(c).repository = "/podinfo".to_owned(),
            "repository \"/podinfo\" has no valid host",
        ),
        (|c| charts::entrypoint(c).repository = "a b/c".to_owned(), "repository \"a b/c\" has no valid host"),
        (
            |c| charts::entrypoint(c).repository = "ghcr.io/a:1".to_owned(),
            "repository \"ghcr.io/a:1\" carries a tag",
        ),
        (
            |c| charts::entrypoint(c).repository = "ghcr.io/a@sha256:1".to_owned(),
            "carries a tag or digest: move it",
        ),
        (
            |c| charts::entrypoint(c).repository = "ghcr.io/Apps".to_owned(),
            "repository \"ghcr.io/Apps\" is not a valid OCI",
        ),
        (|c| charts::entrypoint(c).repository = "ghcr.io/a/../b".to_owned(), "is not a valid OCI repository"),
        (|c| charts::entrypoint(c).tag = "1.0+build".to_owned(), "tag \"1.0+build\" is not a valid tag"),
        (|c| charts::entrypoint(c).tag = "@sha256:12".to_owned(), "tag \"sha256:12\" is not a digest"),
        (|c| charts::entrypoint(c).tag = "@".to_owned(), "tag \"\" is not a digest"),
        (
            |c| charts::entrypoint(c).pull_secret_name = Some("A".to_owned()),
            "pullSecretName \"A\" is not a valid Kubernetes name",
        ),
        (
            |c| c.input.component.name = "acme.org/App".to_owned(),
            "component.name \"acme.org/App\" is not a valid Kubernetes name",
        ),
        (
            |c| c.target_namespace = "a.b".to_owned(),
            "spec.release.targetNamespace \"a.b\" is not a DNS label",
        ),
        (|c| c.chart.name = "../x".to_owned(), "spec.release.chart.name \"../x\" is not a valid chart name"),
        (|c| c.chart.name = String::new(), "spec.release.chart.name \"\" is not a valid chart name"),
        (|c| c.chart.name = "a".repeat(251), "is not a valid chart name: use 1 to 250"),
        (
            |c| c.chart.version = "v1".to_owned(),
            "spec.release.chart.version \"v1\" is not a semantic version",
        ),
        (
            |c| c.chart.version = "0.0.1-01234567".to_owned(),
            "is not a semantic version (invalid leading zero",
        ),
    ];
    for (change, expected) in cases {
        let error = release_error(change);
        assert!(error.contains(expected), "{error:?} does not say {expected:?}");
        assert!(error.starts_with("spec.release."), "{error:?} names no field");
    }
}

#[test]
fn errors_name_the_invalid_release_of_a_bootstrap() {
    let cases: [(Change<BootstrapConfig>, &str); 6] = [
        (
            |c| c.input.releases.get_mut("on").expect("on").digest = String::new(),
            "spec.bootstrap.input.releases[\"on\"].digest \"\" is not a digest: use sha256: and 64 lower-case hex digits",
        ),
        (
            |c| c.input.releases.get_mut("on").expect("on").tag = String::new(),
            "spec.bootstrap.input.releases[\"on\"].tag \"\" is not a valid tag",
        ),
        (
            |c| c.input.releases.get_mut("on").expect("on").repository = String::new(),
            "spec.bootstrap.input.releases[\"on\"].repository \"\" has no valid host",
        ),
        (
            |c| {
                c.input.releases.insert("A.b".to_owned(), charts::bootstrap_release("r.example/a", "v0.0.1"));
            },
            "a key of spec.bootstrap.input.releases \"A.b\" is not a DNS label",
        ),
        (
            |c| c.input.userdata = charts::object(json!({"id": 9_007_199_254_740_993_u64})),
            "spec.bootstrap.input.userdata.id is 9007199254740993, an integer beyond 2^53",
        ),
        (|c| c.chart.version = String::new(), "spec.bootstrap.chart.version \"\" is not a semantic version"),
    ];
    for (change, expected) in cases {
        let error = bootstrap_error(change);
        assert!(error.starts_with(expected), "{error:?} does not begin with {expected:?}");
    }
}

#[test]
fn integers_that_helm_would_change_are_rejected_with_their_path() {
    let cases = [
        (
            json!({"a": {"b.c": [0, {"n": 9_007_199_254_740_993_i64}]}}),
            "values.a[\"b.c\"][1].n is 9007199254740993",
        ),
        (json!({"n": -9_007_199_254_740_993_i64}), "values.n is -9007199254740993"),
        (json!({"n": u64::MAX}), "values.n is 18446744073709551615"),
        (json!({"n": i64::MIN}), "values.n is -9223372036854775808"),
    ];
    for (values, expected) in cases {
        let error = release_values(values);
        assert!(error.starts_with(expected), "{error:?} does not begin with {expected:?}");
    }
    assert_eq!(
        release_values(json!({"n": 9_007_199_254_740_993_i64})),
        "values.n is 9007199254740993, an integer beyond 2^53, which Helm and Flux would change: write it as \
         a string (\"9007199254740993\")"
    );
}

#[test]
fn keys_that_yaml_cannot_read_are_rejected_with_their_path() {
    let long = "k".repeat(1023);
    assert_eq!(
        release_values(json!({"a": {long: 1}})),
        "values.a has a key of 1025 bytes that begins with \"kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk\": YAML reads \
         keys of at most 1024 bytes, shorten it"
    );
    let mut config = charts::release();
    config.values = charts::object(json!({"k".repeat(1022): 1}));
    assert!(render_release(&config).is_ok(), "a key of 1024 bytes with its quotes is read");
}

#[test]
fn errors_about_an_invalid_values_template_do_not_quote_it() {
    for text in [
        "a: [1, 2\nsecret: hunter2",
        "a: b: c: hunter2",
        "\"hunter2",
        "a:\n\t- hunter2",
        "a: *hunter2",
        "a: 1\n---\nb: hunter2",
        "- hunter2",
        "hunter2",
        "\thunter2: 1",
        "a: hunter2\n\t\nb: 1",
        "%YAML 1.2\n---\na: hunter2",
        "{hunter2: b}: x",
        "{{ hunter2 }}",
    ] {
        let mut config = charts::release();
        charts::entrypoint(&mut config).helm.as_mut().expect("a Helm chart").values_template =
            Some(text.to_owned());
        let error = render_release(&config).expect_err(text).to_string();
        assert!(
            error.starts_with("helm.valuesTemplate of the resource \"chart\" cannot be read by Helm: "),
            "{error}"
        );
        assert!(error.contains("line") || error.contains("a mapping"), "{error}");
        assert!(!error.contains("hunter2") && !error.contains("from_str"), "{error}");
    }
}

#[test]
fn values_templates_that_helm_reads_are_accepted() {
    for text in [
        "",
        "# nothing",
        "a: 1\na: 2",
        "a: |\n  {{ .Values }}\n",
        "&x a: *x",
        "---\na: 1\n",
        "a: 010\n",
        "a: !!str 1",
        "a: \"b\n\t\n c\"",
        "a: {b: [1],\n\t\n c: 2}",
    ] {
        let mut config = charts::release();
        charts::entrypoint(&mut config).helm.as_mut().expect("a Helm chart").values_template =
            Some(text.to_owned());
        let chart = render_release(&config).unwrap_or_else(|error| panic!("{text:?}: {error}"));
        let shipped = charts::values(&chart)["valuesTemplate"].as_str().unwrap_or_default().to_owned();
        assert_eq!(shipped, text);
    }
}

#[test]
fn charts_and_files_that_are_too_large_are_rejected_with_their_size() {
    let mebibyte = 1024 * 1024;
    let mut config = charts::release();
    config.values = charts::object(json!({"text": "x".repeat(mebibyte)}));
    let chart = render_release(&config).expect("a megabyte of text is fine");
    assert_eq!(chart.size_warning(), None, "it packs well");

    config.values = charts::object(json!({"text": "x".repeat(5 * mebibyte)}));
    let error = render_release(&config).expect_err("a fault").to_string();
    assert!(error.starts_with("the chart's values.yaml has 52"), "{error}");
    assert!(error.contains("more than the 5242880 that Helm and Flux read"), "{error}");

    config.values = charts::object(json!({"text": "x".repeat(5 * mebibyte - 1000)}));
    config.chart.description = "x".repeat(5 * mebibyte - 1000);
    let error = render_release(&config).expect_err("a fault").to_string();
    assert!(error.starts_with("the chart has 10"), "{error}");
    assert!(error.contains("more than the 10485760 that Flux reads"), "{error}");
}

#[test]
fn values_are_not_written_beyond_the_size_of_a_file() {
    let mut config = charts::release();
    config.values = charts::object((0..100).fold(json!(vec![0; 30_000]), |inner, _| json!({ "a": inner })));
    let error = render_release(&config).expect_err("a fault").to_string();
    assert!(error.starts_with("values needs more than the 5242880 bytes"), "{error}");
}

/// Returns values that take a little more than `bytes` when they are packed.
fn noise(bytes: usize) -> serde_json::Map<String, serde_json::Value> {
    // Each hex digit has half a byte of information, and gzip needs a seventh more.
    let digits: String =
        (0..bytes * 7 / 8 / 32).map(|n| solar_core::naming::hash::sha256_hex(&n.to_be_bytes())).collect();
    charts::object(json!({ "noise": digits }))
}

#[test]
fn a_chart_that_helm_may_not_store_gets_a_warning_and_a_larger_one_is_refused() {
    let render = |kibibytes: usize| {
        let mut config = charts::release();
        config.values = noise(kibibytes * 1024);
        render_release(&config).map(|chart| chart.size_warning().is_some())
    };
    assert_eq!([render(350), render(395)], [Ok(false), Ok(true)]);
    let error = render(440).expect_err("a fault").to_string();
    assert!(error.contains("its Secret only has room for 786432"), "{error}");
}

#[test]
fn userdata_counts_once_for_each_release_unless_gzip_can_repeat_it() {
    for (kibibytes, releases, fits) in [(100, 5, true), (100, 9, false), (600, 0, true), (10, 200, true)] {
        let mut config = charts::bootstrap();
        let release = config.input.releases.values().next().expect("a release").clone();
        config.input.releases = (0..releases).map(|number| (format!("r{number}"), release.clone())).collect();
        config.input.userdata = noise(kibibytes * 1024);
        assert_eq!(render_bootstrap(&config).is_ok(), fits, "{kibibytes} KiB, {releases} releases");
    }
}

#[test]
fn a_task_needs_the_configuration_for_its_type() {
    let task = |type_, release, bootstrap| RenderTaskSpec {
        type_,
        release,
        bootstrap,
        repository: "edge/apps/release-podinfo".to_owned(),
        tag: "v0.0.1".to_owned(),
        base_url: "registry.example".to_owned(),
        registry_ref: None,
        push_secret_ref: None,
        plain_http: false,
        failed_job_ttl: None,
        owner_kind: "Target".to_owned(),
        owner_name: "edge".to_owned(),
        owner_namespace: "edge".to_owned(),
    };
    let cases = [
        (
            task(RenderTaskType::Release, None, Some(charts::bootstrap())),
            "spec.type is release but spec.release is missing",
        ),
        (
            task(RenderTaskType::Bootstrap, Some(charts::release()), None),
            "spec.type is bootstrap but spec.bootstrap is missing",
        ),
    ];
    for (spec, expected) in cases {
        let error = render(&spec).expect_err("a fault").to_string();
        assert!(error.starts_with(expected), "{error}");
    }
    let release = task(RenderTaskType::Release, Some(charts::release()), Some(charts::bootstrap()));
    assert_eq!(render(&release).expect("a chart").name, "release-podinfo");
}

#[test]
fn flux_gets_the_normalised_url_of_a_repository() {
    let cases = [
        ("ghcr.io/a/b", false, "oci://ghcr.io/a/b"),
        ("oci://GHCR.io:443/a/b/", false, "oci://ghcr.io/a/b"),
        ("registry/a", false, "oci://registry:443/a"),
        ("registry/a", true, "oci://registry:80/a"),
        ("registry:5000/a", true, "oci://registry:5000/a"),
        ("localhost/a", true, "oci://localhost/a"),
        ("[::1]:5000/a__b-c.d", true, "oci://[::1]:5000/a__b-c.d"),
    ];
    for (repository, insecure, expected) in cases {
        let mut config = charts::release();
        let resource = charts::entrypoint(&mut config);
        resource.repository = repository.to_owned();
        resource.insecure = insecure;
        let chart = render_release(&config).expect("a chart");
        assert_eq!(charts::values(&chart)["chart"]["url"].as_str(), Some(expected), "{repository}");
    }
}

#[test]
fn a_component_name_is_shortened_to_fit_into_a_label() {
    let mut config = charts::release();
    config.input.component.name = format!("{}.{}", "a".repeat(53), "b".repeat(63));
    let component = charts::values(&render_release(&config).expect("a chart"))["component"].clone();
    let label = component["label"].as_str().expect("a label");
    assert!(label.len() == 62 && label.starts_with(&format!("{}-", "a".repeat(53))), "{label}");
    assert_eq!(component["name"].as_str(), Some(config.input.component.name.as_str()));
}

#[test]
fn a_signing_secret_needs_one_or_two_entries_of_32_bytes() {
    let (enough, short, long_name) = (&[7; 32][..], &[7; 31][..], "n".repeat(250));
    for (entries, error) in [
        (vec![("a", enough)], None),
        (vec![("a", enough), ("b", enough)], None),
        (vec![], Some("it has 0 entries, but needs one or two")),
        (vec![("a", enough), ("b", enough), ("c", enough)], Some("it has 3 entries, but needs one or two")),
        (vec![("a", enough), ("b", short)], Some("its entry b has fewer than 32 bytes")),
        (vec![(&*long_name, enough)], Some("the name of an entry has more than 249 characters")),
    ] {
        let found = TargetKeys::derive(entries, "fleet", "edge-1").err().map(|error| error.to_string());
        assert_eq!(found.as_deref(), error);
    }
}
