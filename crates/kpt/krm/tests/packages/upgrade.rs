//! Upgrades small packages. Resources are expected as kpt merges them, except where kpt loses data.

use krm::{Package, Strategy, Upstream, set_upstream, upgrade};

const KPTFILE: &str = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: shop\n";

fn package(files: &[(&str, &str)]) -> Package {
    let mut package = Package::new();
    package.insert("Kptfile", KPTFILE).unwrap();
    for (path, content) in files {
        package.insert(path, *content).unwrap();
    }
    package
}

/// Merges three versions of a resource, and returns the result and the fields with conflicts.
fn merge(header: &str, [original, upstream, local]: [&str; 3]) -> (String, Vec<String>) {
    let header = format!("{header}\nmetadata:\n  name: web\n");
    let version = |fields: &str| package(&[("web.yaml", &format!("{header}{fields}"))]);
    let merged =
        upgrade(&version(original), &version(upstream), version(local), Strategy::ResourceMerge).unwrap();
    let text = merged.package.text("web.yaml").unwrap();
    let lost = merged.conflicts.into_iter().map(|conflict| conflict.field).collect();
    (text.strip_prefix(&*header).unwrap_or(text).to_owned(), lost)
}

#[test]
fn upstream_takes_precedence_when_fields_are_merged() {
    const CONFIG: &str = "apiVersion: v1\nkind: ConfigMap";
    const DEPLOYMENT: &str = "apiVersion: apps/v1\nkind: Deployment";
    const CUSTOM: &str = "apiVersion: example.com/v1\nkind: Shop";
    for (what, header, versions, expected, lost) in [
        (
            "each side changes a field",
            CONFIG,
            ["data:\n  a: x\n  b: x\n", "data:\n  a: new\n  b: x\n", "data:\n  a: x # mine\n  b: mine\n"],
            "data:\n  a: new\n  b: mine\n",
            &[][..],
        ),
        (
            "both change one field",
            CONFIG,
            ["data:\n  a: x\n", "data:\n  a: new\n", "data:\n  a: mine\n"],
            "data:\n  a: new\n",
            &["data.a"],
        ),
        (
            "upstream removes and adds fields",
            CONFIG,
            ["data:\n  a: x\n  b: x\n", "data:\n  b: x\n  c: 'on'\n", "data:\n  a: x\n  b: x\n  d: x\n"],
            "data:\n  b: x\n  d: x\n  c: 'on'\n",
            &[],
        ),
        (
            "containers are merged by name",
            DEPLOYMENT,
            [
                "spec:\n  template:\n    spec:\n      containers:\n      - name: a\n        image: a:1\n",
                "spec:\n  template:\n    spec:\n      containers:\n      - name: b\n        image: b:1\n      - name: a\n        image: a:2\n",
                "spec:\n  template:\n    spec:\n      containers:\n      - name: own\n        image: own:1\n      - name: a\n        image: a:1\n        tty: true\n",
            ],
            "spec:\n  template:\n    spec:\n      containers:\n      - name: own\n        image: own:1\n      - image: b:1\n        name: b\n      - name: a\n        image: a:2\n        tty: true\n",
            &[],
        ),
        (
            "lists of custom resources change as a whole",
            CUSTOM,
            [
                "spec:\n  items:\n  - name: a\n",
                "spec:\n  items:\n  - name: a\n  - name: b\n",
                "spec:\n  items:\n  - name: a\n  - name: c\n",
            ],
            "spec:\n  items:\n  - name: a\n  - name: b\n",
            &["spec.items"],
        ),
        (
            "strings that old parsers misread get quotes",
            CONFIG,
            ["data:\n  a: on\n", "data:\n  a: on\n", "data:\n  a: on # x\n"],
            "data:\n  a: \"on\" # x\n",
            &[],
        ),
        (
            "ports without a protocol are removed too",
            "apiVersion: v1\nkind: Service",
            [
                "spec:\n  ports:\n  - port: 80\n  - port: 81\n    protocol: TCP\n",
                "spec:\n  ports:\n  - port: 81\n    protocol: TCP\n",
                "spec:\n  ports:\n  - port: 80\n  - port: 81\n    protocol: TCP\n",
            ],
            "spec:\n  ports:\n  - port: 81\n    protocol: TCP\n",
            &[],
        ),
        (
            "a local null removes a field permanently",
            CONFIG,
            ["data:\n  a: x\n", "data:\n  a: new\n", "data:\n  a: null\n  b: x\n"],
            "data:\n  b: x\n",
            &[],
        ),
    ] {
        let (text, conflicts) = merge(header, versions);
        assert_eq!(
            (&*text, &*conflicts),
            (expected, &lost.iter().map(|&field| field.to_owned()).collect::<Vec<_>>()[..]),
            "{what}"
        );
    }
}

#[test]
fn a_variable_that_is_set_twice_keeps_both_values() {
    let env = "spec:\n  containers:\n  - name: a\n    env:\n    - name: A\n      value: x\n    - name: A\n      value: $(A)z\n";
    let upstream = format!("{env}    tty: true\n");
    assert_eq!(merge("apiVersion: v1\nkind: Pod", [env, &upstream, env]), (upstream.clone(), Vec::new()));
}

#[test]
fn local_items_of_a_list_that_upstream_removes_are_reported() {
    let original = "spec:\n  hostname: a\n  initContainers:\n  - name: a\n";
    for (added, lost) in [("", &[][..]), ("  - name: own\n", &["spec.initContainers"])] {
        let versions = [original, "spec:\n  hostname: a\n", &format!("{original}{added}")];
        assert_eq!(merge("apiVersion: v1\nkind: Pod", versions).1, lost);
    }
}

#[test]
fn aliases_are_kept_unless_their_anchor_is_removed() {
    const CONFIG: &str = "apiVersion: v1\nkind: ConfigMap";
    let before = "data:\n  a: &x one\n  b: *x\n";
    let (text, _) = merge(CONFIG, [before, "data:\n  a: &x one\n  b: *x\n  c: new\n", before]);
    assert_eq!(text, "data:\n  a: &x one\n  b: *x\n  c: new\n");

    let version = |data: &str| package(&[("web.yaml", &format!("{CONFIG}\nmetadata:\n  name: web\n{data}"))]);
    let error = upgrade(
        &version(before),
        &version("data:\n  a: two\n"),
        version("data:\n  a: &x one\n  c: *x\n"),
        Strategy::ResourceMerge,
    )
    .unwrap_err()
    .to_string();
    assert!(error.starts_with("web.yaml: the merged file is invalid: "), "{error}");
}

#[test]
fn kptfiles_are_merged_by_function() {
    let kptfile = |functions: &str| {
        let mut package = Package::new();
        package.insert("Kptfile", format!("# mine\n{KPTFILE}pipeline:\n  mutators:\n{functions}")).unwrap();
        package
    };
    let labels = |tag: &str, value: &str| {
        format!("    - image: set-labels:{tag}\n      configMap:\n        tier: {value}\n")
    };
    let merged = upgrade(
        &kptfile(&labels("v1", "web")),
        &kptfile(&(labels("v2", "web") + "    - image: no-op:v1\n")),
        kptfile(&labels("v1", "12")),
        Strategy::ResourceMerge,
    )
    .unwrap();
    let expected =
        format!("# mine\n{KPTFILE}pipeline:\n  mutators:\n{}    - image: no-op:v1\n", labels("v2", "\"12\""));
    assert_eq!(merged.package.text("Kptfile"), Some(&*expected));
}

#[test]
fn a_copy_says_where_it_comes_from_and_gets_upgrades_of_resources_that_it_renames() {
    let original = package(&[
        (
            "a.yaml",
            "kind: A\nmetadata:\n  name: web\n  namespace: shop\n---\nkind: B\nmetadata: # mine\n  name: b\n",
        ),
        ("broken.yaml", "a: ["),
        ("notes.md", "metadata:\n"),
    ]);
    let mut copy = original.clone();
    let upstream = Upstream {
        repo: "https://example.com/r.git".into(),
        directory: "web".into(),
        reference: "web/v1".into(),
        commit: "10".into(),
    };
    set_upstream(&mut copy, "my-shop", &upstream).unwrap();
    let source =
        "  type: git\n  git:\n    repo: https://example.com/r.git\n    directory: web\n    ref: web/v1\n";
    assert_eq!(
        copy.text("Kptfile").unwrap(),
        format!(
            "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: my-shop\nupstream:\n{source}\
             upstreamLock:\n{source}    commit: \"10\"\n"
        )
    );
    assert_eq!(
        copy.text("a.yaml").unwrap(),
        "kind: A\nmetadata: # kpt-merge: shop/web\n  name: web\n  namespace: shop\n\
         ---\nkind: B\nmetadata: # kpt-merge: /b\n  name: b\n"
    );
    for path in ["broken.yaml", "notes.md"] {
        assert_eq!(copy.get(path), original.get(path));
    }

    copy.remove("broken.yaml");
    let renamed = copy.text("a.yaml").unwrap().replace("  name: web\n", "  name: my-web\n");
    copy.insert("a.yaml", renamed).unwrap();
    let mut old = original;
    old.remove("broken.yaml");
    let mut new = old.clone();
    new.insert("a.yaml", old.text("a.yaml").unwrap().replace("kind: A\n", "kind: A\nnew: true\n")).unwrap();
    let upgraded = upgrade(&old, &new, copy, Strategy::ResourceMerge).unwrap().package;
    let text = upgraded.text("a.yaml").unwrap();
    assert!(text.contains("name: my-web") && text.contains("new: true"), "{text}");

    let mut empty = Package::new();
    let error = set_upstream(&mut empty, "x", &upstream).unwrap_err().to_string();
    assert_eq!(error, "Kptfile: there is no such file");
}

#[test]
fn comments_are_merged_like_values() {
    for (what, versions, expected) in [
        ("upstream adds a setter", ["a: x\n", "a: x # kpt-set: ${a}\n", "a: x\n"], "a: x # kpt-set: ${a}\n"),
        (
            "upstream removes a setter",
            ["a: x # kpt-set: ${a}\n", "a: x\n", "a: x # kpt-set: ${a}\n"],
            "a: x\n",
        ),
        (
            "upstream changes a comment above a key",
            ["# 1\na: x\n", "# 2\na: x\n", "# 1\na: z\n"],
            "# 2\na: z\n",
        ),
        (
            "both change a comment",
            ["# 1\na: x # 1\n", "# 2\na: x # 2\n", "# 3\na: x # 3\n"],
            "# 3\na: x # 3\n",
        ),
        ("a local value keeps its comment", ["a: x\n", "a: x # new\n", "a: z\n"], "a: z\n"),
        ("a comment does not restore a field", ["a: x\nb: x\n", "a: x # new\nb: x\n", "b: x\n"], "b: x\n"),
        ("local quotes stay", ["a: x\n", "a: x # new\n", "a: 'x'\n"], "a: 'x' # new\n"),
        ("upstream changes only the type", ["a: '1'\n", "a: 1\n", "a: '1'\n"], "a: 1\n"),
        (
            "upstream adds a setter to a list",
            ["a:\n- x\n", "a: # kpt-set: ${a}\n- x\n", "a:\n- z\n"],
            "a: # kpt-set: ${a}\n- z\n",
        ),
        (
            "upstream adds a setter within a list",
            ["a:\n- b: x\n", "a:\n- b: x # kpt-set: ${b}\n", "a:\n- b: x\n"],
            "a:\n- b: x # kpt-set: ${b}\n",
        ),
        (
            "a comment does not replace a local list",
            ["a:\n- x\n", "a:\n- x # new\n", "a:\n- z\n"],
            "a:\n- z\n",
        ),
        (
            "upstream fills a list with a setter",
            [
                "a: [] # kpt-set: ${a}\nb: x\n",
                "a: # kpt-set: ${a}\n- x\nb: x\n",
                "a: [] # kpt-set: ${a}\nb: x\n",
            ],
            "a: [x] # kpt-set: ${a}\nb: x\n",
        ),
        (
            "upstream adds an empty list with keys",
            ["b: x\n", "b: x\nsecrets: [] # kpt-set: ${a}\n", "b: x\n"],
            "b: x\nsecrets: [] # kpt-set: ${a}\n",
        ),
    ] {
        let merged = merge("apiVersion: v1\nkind: ServiceAccount", versions);
        assert_eq!(merged, (expected.to_owned(), Vec::new()), "{what}");
    }
}

fn config_map(name: &str, value: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\ndata:\n  name: {value}\n")
}

/// Returns a clone of a package with the name `name`, made at the git tag `tag`.
fn clone_of(package: &Package, name: &str, tag: &str) -> Package {
    let mut clone = package.clone();
    let upstream = Upstream {
        repo: "blueprints".into(),
        directory: "web".into(),
        reference: tag.into(),
        commit: tag.into(),
    };
    set_upstream(&mut clone, name, &upstream).unwrap();
    clone
}

fn edit(package: &mut Package, path: &str, old: &str, new: &str) {
    let text = package.text(path).unwrap().to_owned();
    assert!(text.contains(old), "{text}");
    package.insert(path, text.replace(old, new)).unwrap();
}

#[test]
fn licence_headers_are_kept() {
    let file = |header: &str, value| format!("{header}{}", config_map("a", value));
    let old = package(&[("a.yaml", &file("# MIT\n\n", "x"))]);
    let new = package(&[("a.yaml", &file("# MIT\n\n", "z")), ("b.yaml", &file("# BSD\n\n", "x"))]);
    assert_eq!(upgrade(&old, &new, old.clone(), Strategy::ResourceMerge).unwrap().package, new);
}

#[test]
fn a_clone_gains_and_loses_the_same_resources_as_upstream() {
    let old = package(&[("a.yaml", &config_map("a", "x")), ("b.yaml", &config_map("b", "x"))]);
    let new = package(&[("a.yaml", &config_map("a", "z")), ("c.yaml", &config_map("c", "x"))]);
    let merged = upgrade(&old, &new, clone_of(&old, "mine", "v1"), Strategy::ResourceMerge).unwrap();
    assert_eq!(merged.package, clone_of(&new, "mine", "v1"));
    for strategy in Strategy::ALL {
        let merged = upgrade(&old, &new, clone_of(&old, "mine", "v1"), strategy).unwrap();
        assert_eq!(merged.conflicts, [], "{strategy}");
        assert_eq!(clone_of(&merged.package, "mine", "v2"), clone_of(&new, "mine", "v2"), "{strategy}");
    }
}

#[test]
fn a_package_from_kpt_gets_its_annotation_on_new_resources() {
    let from_kpt = |name: &str| {
        format!(
            "apiVersion: v1\nkind: ConfigMap\nmetadata: # kpt-merge: /{name}\n  name: {name}\n  annotations:\n    \
             internal.kpt.dev/upstream-identifier: '|ConfigMap|default|{name}'\ndata:\n  name: x\n"
        )
    };
    let old = package(&[("a.yaml", &config_map("a", "x"))]);
    let new = package(&[("b.yaml", &config_map("b", "x"))]);
    for strategy in Strategy::ALL {
        let merged = upgrade(&old, &new, package(&[("a.yaml", &from_kpt("a"))]), strategy).unwrap();
        assert_eq!(merged.package, package(&[("b.yaml", &from_kpt("b"))]), "{strategy}");
    }
}

#[test]
fn metadata_in_flow_style_keeps_its_identity() {
    let version = |value| package(&[("a.yaml", &format!("kind: A\nmetadata: {{name: a}}\nspec: {value}\n"))]);
    let mut local = clone_of(&version("x"), "mine", "v1");
    edit(&mut local, "a.yaml", "name: a", "name: b");
    let merged = upgrade(&version("x"), &version("z"), local, Strategy::ResourceMerge).unwrap().package;
    assert_eq!(merged.text("a.yaml"), Some("kind: A\nmetadata: # kpt-merge: /a\n  name: b\nspec: z\n"));
}

#[test]
fn cloning_leaves_ignored_files_unchanged() {
    let template = "kind: A\nmetadata:\n  name: a\nspec: {{ .Values.spec }}\n";
    let blueprint = package(&[(".krmignore", "chart/\n"), ("chart/a.yaml", template)]);
    assert_eq!(clone_of(&blueprint, "mine", "v1").text("chart/a.yaml"), Some(template));
}

const CONTEXT: &str = "package-context.yaml";

fn context_name(package: &Package) -> &str {
    package.text(CONTEXT).unwrap().rsplit("  name: ").next().unwrap().trim_end()
}

#[test]
fn a_clone_has_its_own_name_in_the_package_context() {
    let blueprint = package(&[(CONTEXT, &config_map("kptfile.kpt.dev", "example"))]);
    assert_eq!(context_name(&clone_of(&blueprint, "sites/berlin", "v1")), "berlin");
    assert_eq!(context_name(&clone_of(&blueprint, "shop", "v1")), "shop");
    assert_eq!(context_name(&clone_of(&blueprint, "no", "v1")), "\"no\"");
    let other = package(&[(CONTEXT, &config_map("other", "example"))]);
    assert_eq!(context_name(&clone_of(&other, "berlin", "v1")), "example");
    assert!(!clone_of(&package(&[]), "berlin", "v1").contains(CONTEXT));

    // An upgrade records the new upstream version, which must not undo an edit.
    let mut clone = clone_of(&blueprint, "berlin", "v1");
    edit(&mut clone, CONTEXT, "berlin", "edited");
    assert_eq!(context_name(&clone_of(&clone, "berlin", "v2")), "edited");
    assert_eq!(context_name(&clone_of(&clone, "paris", "v1")), "paris");
}

#[test]
fn clones_of_clones_are_upgraded_without_conflicts() {
    let context = config_map("kptfile.kpt.dev", "example");
    let version = |value, extra: &str| {
        package(&[(CONTEXT, &context), ("a.yaml", &config_map("a", value)), (extra, &config_map("b", "x"))])
    };
    let old = clone_of(&version("x", "old.yaml"), "web-1", "v1");
    let new = clone_of(&version("z", "new.yaml"), "web-2", "v2");
    let (mut local, mut expected) = (clone_of(&old, "berlin", "web/v1"), clone_of(&new, "berlin", "web/v2"));
    for strategy in Strategy::ALL {
        let merged = upgrade(&old, &new, local.clone(), strategy).unwrap();
        assert_eq!((context_name(&merged.package), &*merged.conflicts), ("berlin", &[][..]), "{strategy}");
        assert_eq!(clone_of(&merged.package, "berlin", "web/v2"), expected, "{strategy}");
    }
    for package in [&mut local, &mut expected] {
        edit(package, "a.yaml", "name: a\n", "name: renamed\n");
    }
    let merged = upgrade(&old, &new, local, Strategy::ResourceMerge).unwrap();
    assert_eq!((clone_of(&merged.package, "berlin", "web/v2"), merged.conflicts), (expected, Vec::new()));
}

#[test]
fn the_status_of_a_render_is_never_a_conflict() {
    let rendered = |step: &str, condition: &str| {
        let status = format!(
            "status:\n  conditions:\n    - type: Rendered\n      status: \"True\"\n      message: {step}\n    \
             - type: Approved\n      status: \"{condition}\"\n  renderStatus:\n    mutationSteps:\n      - image: {step}\n"
        );
        package(&[("Kptfile", &format!("{KPTFILE}{status}"))])
    };
    let conflicts = |[old, new, local]: [&str; 3]| -> Vec<String> {
        let merged =
            upgrade(&rendered("a", old), &rendered("b", new), rendered("c", local), Strategy::ResourceMerge);
        merged.unwrap().conflicts.into_iter().map(|conflict| conflict.field).collect()
    };
    assert_eq!(conflicts(["False", "False", "False"]), [""; 0]);
    assert_eq!(conflicts(["False", "False", "True"]), ["status.conditions"]);
}

#[test]
fn subpackages_with_their_own_upstream_follow_the_parent_unless_they_were_upgraded_locally() {
    let parent = |folders: &[&str], tag: &str| {
        let mut parent = package(&[]);
        let subpackage = clone_of(&package(&[("a.yaml", &config_map("a", tag))]), "sub", tag);
        for folder in folders {
            for (path, content) in subpackage.files() {
                parent.insert(&format!("{folder}/{path}"), content).unwrap();
            }
        }
        parent
    };
    let (old, new) = (parent(&["kept", "removed"], "v1"), parent(&["kept", "added"], "v2"));
    for strategy in Strategy::ALL {
        assert_eq!(upgrade(&old, &new, old.clone(), strategy).unwrap().package, new, "{strategy}");
    }
    let local = parent(&["kept"], "v3");
    let merged = upgrade(&old, &parent(&["kept"], "v2"), local.clone(), Strategy::ResourceMerge).unwrap();
    assert_eq!(merged.package, local);
}
