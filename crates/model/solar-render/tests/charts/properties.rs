//! Properties that hold for every input.

use proptest::prelude::*;
use serde_json::{Map, Number, Value};
use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};
use solar_render::{RenderedChart, render_bootstrap, render_release, unpack};
use test_bed::charts;

const MAX_EXACT: i64 = 1 << 53;

/// All scalars without quotes in values.yaml of the sample release.
const WORDS: [&str; 14] = [
    "inlineValues",
    "component",
    "name",
    "label",
    "chart",
    "url",
    "insecure",
    "false",
    "ref",
    "tag",
    "pullSecretName",
    "targetNamespace",
    "valuesJSON",
    "valuesTemplate",
];

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        proptest::sample::select(charts::NASTY.to_vec()).prop_map(str::to_owned),
        any::<String>(),
        "[ \t\n\r:#'\"{}\\[\\],&*!|>%@`-]{0,12}",
        "([ \t]{0,2}[a-z:]{0,3}\n){0,4}",
    ]
}

fn number() -> impl Strategy<Value = Number> {
    // Few floats have a shortest form without a decimal point, so they are generated on purpose.
    let short = proptest::sample::select(vec![1e300, -1e16, 1e-7, 5e-324, 2.0]);
    let float = prop_oneof![any::<f64>(), short].prop_filter_map("finite", Number::from_f64);
    prop_oneof![(-MAX_EXACT..=MAX_EXACT).prop_map(Number::from), float, Just(Number::from(MAX_EXACT))]
}

fn tree() -> impl Strategy<Value = Map<String, Value>> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        number().prop_map(Value::Number),
        text().prop_map(Value::from),
    ];
    let value = leaf.prop_recursive(4, 40, 5, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            proptest::collection::vec((text(), inner), 0..5)
                .prop_map(|entries| Value::Object(entries.into_iter().collect())),
        ]
    });
    proptest::collection::vec((text(), value), 0..5).prop_map(|entries| entries.into_iter().collect())
}

/// Prints a string below a key, like `nindent` in a Helm template.
fn print_below(key: &str, text: &str) -> String {
    let indented = text.replace('\n', "\n    ");
    format!("spec:\n  {key}:\n    {indented}\n")
}

/// Parses YAML 1.1, where `yes` is a boolean and `010` is eight.
fn read_yaml_1_1(text: &str) -> Value {
    let options = serde_saphyr::options! { strict_booleans: false, legacy_octal_numbers: true };
    serde_saphyr::from_str_with_options(text, options).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Parses YAML 1.2 with the core schema.
fn read_yaml_1_2(text: &str) -> Value {
    let options = serde_saphyr::options! { strict_booleans: true };
    serde_saphyr::from_str_with_options(text, options).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Parses YAML with libyaml.
fn read_libyaml(text: &str) -> Value {
    serde_yaml_ng::from_str(text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn readers() -> [fn(&str) -> Value; 3] {
    [read_yaml_1_1, read_yaml_1_2, read_libyaml]
}

/// Returns the plain scalars of a document.
fn plain_scalars(text: &str) -> Vec<String> {
    Parser::new_from_str(text)
        .filter_map(|event| match event.expect("YAML").0 {
            Event::Scalar(text, ScalarStyle::Plain, ..) => Some(text.into_owned()),
            _ => None,
        })
        .collect()
}

/// Returns whether all YAML versions read a plain scalar as the same number. It may have a decimal point, and then a
/// signed exponent. A leading zero means octal in YAML 1.1.
fn is_number_everywhere(text: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (mantissa, exponent) = unsigned.split_once('e').unwrap_or((unsigned, "+0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let integer = !unsigned.contains(['.', 'e']);
    digits(whole)
        && (whole == "0" || !whole.starts_with('0'))
        && digits(fraction)
        && exponent.strip_prefix(['+', '-']).is_some_and(digits)
        && (integer || mantissa.contains('.'))
}

fn templates(chart: &RenderedChart) -> Vec<(&str, &[u8])> {
    chart
        .files
        .iter()
        .filter(|(path, _)| path.starts_with("templates/"))
        .map(|(path, bytes)| (*path, &bytes[..]))
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn all_parsers_read_the_same_values(values in tree()) {
        let mut config = charts::release();
        config.values = values.clone();
        let chart = render_release(&config).expect("a chart");
        for read in readers() {
            let data = read(charts::file(&chart, "values.yaml"));
            let json = data["valuesJSON"].as_str().expect("a text");
            prop_assert_eq!(&serde_json::from_str::<Value>(json).expect("JSON"), &Value::Object(values.clone()));
            let printed = print_below("values", json);
            prop_assert_eq!(&read(&printed)["spec"]["values"], &Value::Object(values.clone()));
        }
    }

    #[test]
    fn all_parsers_read_the_same_userdata(userdata in tree()) {
        let mut config = charts::bootstrap();
        config.input.userdata = userdata.clone();
        let chart = render_bootstrap(&config).expect("a chart");
        for read in readers() {
            let data = read(charts::file(&chart, "values.yaml"));
            let printed = print_below("userdata", data["userdataJSON"].as_str().expect("a text"));
            prop_assert_eq!(&read(&printed)["spec"]["userdata"], &Value::Object(userdata.clone()));
        }
    }

    #[test]
    fn plain_scalars_have_the_same_type_in_all_yaml_versions(values in tree()) {
        let mut config = charts::release();
        config.values = values;
        let chart = render_release(&config).expect("a chart");
        let data = read_libyaml(charts::file(&chart, "values.yaml"));
        let printed = print_below("values", data["valuesJSON"].as_str().expect("a text"));
        for scalar in plain_scalars(&printed) {
            let word = matches!(scalar.as_str(), "spec" | "values" | "null" | "true" | "false");
            prop_assert!(word || is_number_everywhere(&scalar), "{scalar:?} has no quotes in\n{printed}");
        }
        for scalar in plain_scalars(charts::file(&chart, "values.yaml")) {
            prop_assert!(WORDS.contains(&scalar.as_str()), "{scalar:?} in values.yaml");
        }
    }

    #[test]
    fn a_values_template_is_not_changed(lines in proptest::collection::vec(text(), 0..5), end in "\n{0,3}") {
        let quoted: Vec<String> = lines.iter().map(|line| serde_json::to_string(line).expect("JSON")).collect();
        let template = format!("# {{{{ .Values }}}}\nlist: [{}]{end}", quoted.join(", "));
        let mut config = charts::release();
        let resource = charts::entrypoint(&mut config);
        resource.helm.as_mut().expect("a Helm chart").values_template = Some(template.clone());
        if let Ok(chart) = render_release(&config) {
            for read in readers() {
                let data = read(charts::file(&chart, "values.yaml"));
                prop_assert_eq!(data["valuesTemplate"].as_str(), Some(template.as_str()));
            }
        }
    }

    #[test]
    fn a_description_is_not_changed(description in text()) {
        let mut config = charts::release();
        config.chart.description = description.clone();
        let chart = render_release(&config).expect("a chart");
        for read in readers() {
            let metadata = read(charts::file(&chart, "Chart.yaml"));
            prop_assert_eq!(metadata["description"].as_str().unwrap_or_default(), description.as_str());
        }
        let json: Value = serde_json::from_slice(&chart.config).expect("JSON");
        prop_assert_eq!(&json, &read_libyaml(charts::file(&chart, "Chart.yaml")));
    }

    #[test]
    fn templates_do_not_depend_on_the_input(values in tree(), description in text(), userdata in tree()) {
        let (mut release, mut bootstrap) = (charts::release(), charts::bootstrap());
        release.values = values;
        release.chart.description = description;
        bootstrap.input.userdata = userdata;
        let (sample, chart) = (render_release(&charts::release()).expect("a chart"), render_release(&release).expect("a chart"));
        prop_assert_eq!(templates(&sample), templates(&chart));
        let (sample, chart) = (render_bootstrap(&charts::bootstrap()).expect("a chart"), render_bootstrap(&bootstrap).expect("a chart"));
        prop_assert_eq!(templates(&sample), templates(&chart));
    }

    #[test]
    fn equal_inputs_give_equal_bytes_that_unpack_to_the_same_files(values in tree()) {
        let mut config = charts::release();
        config.values = values;
        let chart = render_release(&config).expect("a chart");
        prop_assert_eq!(&chart, &render_release(&config.clone()).expect("a chart"));
        let unpacked = unpack(&chart.tgz).expect("an archive");
        let files: Vec<(&str, &[u8])> = chart.files.iter().map(|(path, bytes)| (*path, &bytes[..])).collect();
        let found: Vec<(&str, &[u8])> = unpacked.iter().map(|(path, bytes)| (path.as_str(), &bytes[..])).collect();
        prop_assert_eq!(found, files);
        prop_assert!(chart.has_content_of(&chart.tgz));
    }
}

#[test]
fn ambiguous_strings_are_preserved_as_keys_and_values() {
    let values: Map<String, Value> =
        charts::NASTY.iter().map(|text| ((*text).to_owned(), Value::from(*text))).collect();
    let mut config = charts::release();
    config.values = values.clone();
    let chart = render_release(&config).expect("a chart");
    for read in readers() {
        let data = read(charts::file(&chart, "values.yaml"));
        let printed = print_below("values", data["valuesJSON"].as_str().expect("a text"));
        assert_eq!(read(&printed)["spec"]["values"], Value::Object(values.clone()));
    }
}

#[test]
fn numbers_are_also_numbers_in_yaml_1_1() {
    let cases = [
        ("1e300", "1.0e+300"),
        ("-1.5e-7", "-1.5e-7"),
        ("0.1", "0.1"),
        ("2", "2"),
        ("-3", "-3"),
        ("1.0", "1.0"),
        ("1e16", "1.0e+16"),
        ("9007199254740992", "9007199254740992"),
        ("-9007199254740992", "-9007199254740992"),
        ("5e-324", "5.0e-324"),
    ];
    for (input, written) in cases {
        let mut config = charts::release();
        config.values = charts::object(serde_json::from_str(&format!("{{\"n\":{input}}}")).expect("JSON"));
        let chart = render_release(&config).expect("a chart");
        let data = charts::values(&chart);
        assert_eq!(
            data["valuesJSON"].as_str(),
            Some(format!("{{\n  \"n\": {written}\n}}").as_str()),
            "{input}"
        );
    }
}
