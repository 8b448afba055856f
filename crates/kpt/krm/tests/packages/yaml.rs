//! Parses and formats files. The expected output comes from kpt.

use krm::yaml::{Document, Node, ParseError, SequenceIndent, Style, parse, print, print_json};

fn check(cases: &[(&str, &str)]) {
    for (input, output) in cases {
        let documents = parse(input).unwrap_or_else(|error| panic!("{input:?}: {error}"));
        assert_eq!(print(&documents), *output, "from {input:?}");
    }
}

#[test]
fn comments_stay_with_their_values() {
    check(&[
        // Comments keep their position.
        (
            "# head of the file\n\n# head of a\na: 1 # behind a\n# foot of a\n\nb: # behind b\n  # head of c\n  c: x\n  # foot of c\n\n  d: y\n# last\n",
            "# head of the file\n\n# head of a\na: 1 # behind a\n# foot of a\n\nb: # behind b\n  # head of c\n  c: x\n  # foot of c\n\n  d: y\n# last\n",
        ),
        // Comments in lists stay with their item.
        (
            "list:\n# above one\n- one # behind one\n# above two\n- two\n  # below two\n- # behind the dash\n  name: three\n",
            "list:\n# above one\n- one # behind one\n# above two\n- two\n# below two\n- # behind the dash\n  name: three\n",
        ),
        // An empty line between comment and key is removed.
        ("a: 1\n\n# set off\n\nb: 2\n", "a: 1\n# set off\nb: 2\n"),
        // A comment after a key moves after its value.
        ("a: # note\n  long\nb: |  # text\n  x\n", "a: long # note\nb: | # text\n  x\n"),
        // Comments in flow collections break the line.
        ("a: [1, # one\n  2]\nb: {c: d, # e\n  f: g}\n", "a: [1, # one\n  2]\nb: {c: d, # e\n  f: g}\n"),
    ]);
}

#[test]
fn indentation_is_two_spaces_and_all_lists_have_the_style_of_the_first() {
    check(&[
        // Compact lists stay compact.
        ("a:\n- b\n- c:\n  - d\n  - - e\n    - f\n", "a:\n- b\n- c:\n  - d\n  - - e\n    - f\n"),
        // Wide lists stay wide.
        ("a:\n  - b\n  - c:\n      - d\n", "a:\n  - b\n  - c:\n      - d\n"),
        // The first list determines the style of all.
        ("a:\n  - b\nc:\n- d\n", "a:\n  - b\nc:\n  - d\n"),
        // Four spaces become two.
        ("a:\n    b:\n        c: 1\n    d:\n        - e\n", "a:\n  b:\n    c: 1\n  d:\n  - e\n"),
        // Empty lines are removed.
        ("a: 1\n\n\nb:\n\n  c: 2\n", "a: 1\nb:\n  c: 2\n"),
    ]);
}

#[test]
fn scalars_keep_their_quotes_and_style() {
    check(&[
        // Quotes stay.
        (
            "a: 'x'\nb: \"x\"\nc: x\nd: 'it''s'\ne: \"tab\\tnew\\nline \\u00e9 \\\"\"\n",
            "a: 'x'\nb: \"x\"\nc: x\nd: 'it''s'\ne: \"tab\\tnew\\nline é \\\"\"\n",
        ),
        // Plain scalars are joined to one line.
        ("a: one\n  two\n  three\nb: \"one\n  two\"\n", "a: one two three\nb: \"one two\"\n"),
        // Folded scalars are joined to one line.
        (
            "a: >\n  one\n  two\n\n  three\nb: >-\n  one\n  two\n",
            "a: >\n  one two\n\n  three\n\nb: >-\n  one two\n",
        ),
        // Block scalars keep their final line breaks.
        (
            "a: |\n  x\nb: |-\n  x\nc: |+\n  x\n\nd: |2\n    x\n   y\n",
            "a: |\n  x\nb: |-\n  x\nc: |+\n  x\n\nd: |2\n    x\n   y\n",
        ),
        // Emojis in quotes are escaped.
        ("a: \"😀\"\nb: é ü 漢\nc: 😀\n", "a: \"\\U0001F600\"\nb: é ü 漢\nc: \"\\U0001F600\"\n"),
        // Numbers and dates keep their notation.
        (
            "a: 0x1F\nb: 1_000\nc: 1e3\nd: 2001-12-14\ne: 0777\nf: .5\ng: +1\n",
            "a: 0x1F\nb: 1_000\nc: 1e3\nd: 2001-12-14\ne: 0777\nf: .5\ng: +1\n",
        ),
        // Strings that need quotes keep them.
        (
            "a: ': '\nb: '- x'\nc: '#x'\nd: ' x'\ne: '---'\n",
            "a: ': '\nb: '- x'\nc: '#x'\nd: ' x'\ne: '---'\n",
        ),
        // A colon within a word is not special.
        ("a: b:c\nd: http://x/y?z=1#f\n", "a: b:c\nd: http://x/y?z=1#f\n"),
        // A hash within a word is not special.
        ("a: b#c\nd: 'e' # f\n", "a: b#c\nd: 'e' # f\n"),
    ]);
}

#[test]
fn rare_syntax_is_printed_as_in_kpt() {
    check(&[
        // Nulls keep their notation.
        ("a:\nb: ~\nc: null\nd: [~, null]\ne: {f: }\n", "a:\nb: ~\nc: null\nd: [~, null]\ne: {f: ''}\n"),
        // Merge keys get a tag.
        ("a: &x\n  b: 1\nc:\n  <<: *x\n  d: 2\n", "a: &x\n  b: 1\nc:\n  !!merge <<: *x\n  d: 2\n"),
        // Anchors and aliases stay.
        ("a: &x 1\nb: *x\nc: &y [1, 2]\nd: *y\n*x : e\n", "a: &x 1\nb: *x\nc: &y [1, 2]\nd: *y\n*x: e\n"),
        // Tags stay.
        ("a: !!str 5\nb: !own {c: d}\ne: !!binary aGk=\n", "a: !!str 5\nb: !own {c: d}\ne: !!binary aGk=\n"),
        // A comment before an anchor or a tag moves after it. kpt writes an invalid file.
        ("a: # c\n  &x\n  b: 1\nd: # e\n  !own\n  - f\n", "a: &x # c\n  b: 1\nd: !own # e\n- f\n"),
        // Duplicate keys stay.
        ("a: 1\na: 2\n", "a: 1\na: 2\n"),
        // Long keys and keys that are not scalars get a question mark.
        ("? [a, b]\n: c\n", "? [a, b]\n: c\n"),
        // JSON is valid YAML.
        ("{\"a\": [1, {\"b\": null}], \"c\": {}}\n", "{\"a\": [1, {\"b\": null}], \"c\": {}}\n"),
    ]);
}

#[test]
fn files_are_split_into_documents() {
    check(&[
        // Separators are kept only between documents.
        ("---\na: 1\n---\n# only a comment\n---\n---\nb: 2\n---\n", "a: 1\n---\nb: 2\n"),
        // A comment after a separator is removed.
        ("a: 1\n--- # note\n# about b\nb: 2\n", "a: 1\n---\n# about b\nb: 2\n"),
        // A file without values is empty.
        ("# nothing\n", ""),
        // A missing last newline is added.
        ("a: 1", "a: 1\n"),
        // Windows line breaks are converted.
        ("a: |\r\n  x\r\n  y\r\nb: 1\r\n", "a: |\n  x\n  y\nb: 1\n"),
        // A byte order mark is removed.
        ("\u{feff}a: 1\n", "a: 1\n"),
    ]);
}

#[test]
fn errors_contain_the_line_and_the_problem() {
    for (input, line, message) in [
        ("a: b: c\n", 1, "a key is not allowed here; check the indentation or quote the string"),
        ("a: 1\nb\nc: 2\n", 2, "the colon after this key is missing"),
        ("a:\n  b: 1\n c: 2\n", 3, "a key is missing here, or the indentation is wrong"),
        ("- a\nb: 1\n", 2, "the next item of the list must start with `- `"),
        ("a: [1, 2\n", 1, "`,` or `]` is missing here"),
        ("a:\n\t- b\n", 2, "a tab is used for indentation; use spaces"),
        ("a: 1\nb: 'c\n", 2, "this quoted string is not closed"),
        ("a: @b\n", 1, "a string that starts with `@` needs quotes"),
        ("a: *x\n", 1, "there is no anchor for this alias; a string that starts with `*` needs quotes"),
        ("a: 1\n---\nb: 1\nc: \0\n", 4, "YAML does not allow control characters"),
        (
            "a: 1\n---\nb: 1\nc: d: e\n",
            4,
            "a key is not allowed here; check the indentation or quote the string",
        ),
        ("a: 1\n--- b\n", 2, "only a comment can follow `---` on the same line"),
        ("%YAML 1.2\n---\na: 1\n", 1, "YAML 1.2 is not supported; remove the line or write `%YAML 1.1`"),
    ] {
        assert_eq!(parse(input), Err(ParseError { line, message: message.into() }), "from {input:?}");
    }
}

#[test]
fn errors_name_characters_that_look_like_syntax() {
    let space = "a no-break space (U+00A0) is not YAML syntax; replace it with a space";
    for (input, line, message) in [
        ("a:\u{a0}1\nb: 2\n", 1, space),
        ("a: 1\nb:\u{a0}2\nc: 3\n", 2, space),
        ("a: x\u{a0}y\n---\nb: 'x:\u{a0}y'\nc:\n- d\n-\u{a0}e\nf: x\u{a0}y\n", 6, space),
        ("a: 1\n\u{a0}\nb: 2\n", 2, space),
        ("a: 'b'\u{a0}# c\n", 1, space),
        ("a:\u{2003}1\nb: 2\n", 1, "a special space (U+2003) is not YAML syntax; replace it with a space"),
        ("a:\u{200b}\n  b: 2\n", 1, "an invisible character (U+200B) is not YAML syntax; remove it"),
        ("a\u{ff1a} 1\nb: 2\n", 1, "a full-width colon (U+FF1A) is not YAML syntax; replace it with `:`"),
        ("- a\n\u{2013} b\n- c\n", 2, "a typographic dash (U+2013) is not YAML syntax; replace it with `-`"),
        // The character is not the cause.
        ("a: x\u{a0}y\nb: @c\n", 2, "a string that starts with `@` needs quotes"),
    ] {
        assert_eq!(parse(input), Err(ParseError { line, message: message.into() }), "from {input:?}");
    }
}

#[test]
fn a_mistake_in_the_first_key_is_reported_in_its_own_line() {
    for (input, line, message) in [
        ("a:1\nb: 2\n", 1, "the space after the colon is missing"),
        ("a:\n  b:1\n\n  c:2\n  d: 3\n", 2, "the space after the colon is missing"),
        ("a:\n- b:1\n  c: 2\n", 2, "the space after the colon is missing"),
        ("a: 1\nb:2\nc: 3\n", 2, "the space after the colon is missing"),
        ("a\nb: 2\n", 1, "the colon after this key is missing"),
        ("a: 1\n  b: 2\n", 2, "a key is not allowed here; check the indentation or quote the string"),
        (
            "a: one\n  two\n  three: 4\n",
            3,
            "a key is not allowed here; check the indentation or quote the string",
        ),
    ] {
        assert_eq!(parse(input), Err(ParseError { line, message: message.into() }), "from {input:?}");
    }
}

#[test]
fn a_list_keeps_its_setter_when_it_is_emptied_or_filled() {
    let (empty, block) = ("a: [] # kpt-set: ${a}\nb: x\n", "a: # kpt-set: ${a}\n- x\nb: x\n");
    check(&[
        (empty, empty),
        ("a: # kpt-set: ${a}\n  []\nb: x\n", empty),
        ("a: # kpt-set: ${a}\n  [] # note\nb: x\n", "a: [] # kpt-set: ${a}\n# note\n\nb: x\n"),
        ("- a: [] # kpt-set: ${a}\n- b\n", "- a: [] # kpt-set: ${a}\n- b\n"),
        ("a: # kpt-set: ${a}\n  [x]\n", "a: [x] # kpt-set: ${a}\n"),
    ]);
    let change = |text: &str, edit: fn(&mut Node, &mut Node)| {
        let mut documents = parse(text).unwrap();
        let (key, list) = documents[0].root.pairs_mut().next().unwrap();
        edit(key, list);
        print(&documents)
    };
    assert_eq!(change(block, |_, list| list.content.clear()), empty);
    assert_eq!(
        change("a: # kpt-set: ${a}\n- x\n", |_, list| list.content.clear()),
        "a: [] # kpt-set: ${a}\n"
    );
    let fill =
        |_: &mut Node, list: &mut Node| (list.style, list.content) = (Style::Plain, vec![Node::string("x")]);
    assert_eq!(change(empty, fill), block);
    let copy_and_fill = |key: &mut Node, list: &mut Node| {
        key.line_comment = list.line_comment.clone();
        (list.style, list.content) = (Style::Plain, vec![Node::string("x")]);
    };
    assert_eq!(change(empty, copy_and_fill), block);
}

#[test]
fn content_that_kpt_would_drop_is_an_error() {
    for input in ["a: 1\n...\nb: 2\n", "{}\na: 1\n", "{{ .Values.name }}\na: 1\n"] {
        let error = parse(input).unwrap_err();
        assert_eq!(error.message, "the document above ends before this; start a new one with `---`");
    }
}

#[test]
fn collections_may_be_nested_250_levels_deep() {
    let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    let documents = parse(&nested(250)).unwrap();
    assert_eq!(print(&documents), nested(250) + "\n");
    assert_eq!(documents.clone(), documents);
    assert!(print_json(&documents[0].root).is_ok());
    assert!(
        parse(&nested(251)).unwrap_err().message.starts_with("lists and mappings are nested more than 250")
    );
    assert!(
        parse(&"- ".repeat(100_000))
            .unwrap_err()
            .message
            .starts_with("lists and mappings are nested more than 250")
    );
}

#[test]
fn nested_aliases_are_limited_in_json() {
    let mut text = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
    for level in 1..30 {
        let previous = vec![format!("*a{}", level - 1); 10].join(", ");
        text.push_str(
            &["a", &level.to_string(), ": &a", &level.to_string(), " [", &previous, "]\n"].concat(),
        );
    }
    let documents = parse(&text).unwrap();
    assert_eq!(print(&documents), text);
    assert_eq!(
        print_json(&documents[0].root).unwrap_err().to_string(),
        "the value is too large after resolving its aliases"
    );
}

#[test]
fn recursive_aliases_are_an_error_in_json() {
    let documents = parse("a: &a [*a]\n").unwrap();
    assert_eq!(
        print_json(&documents[0].root).unwrap_err().to_string(),
        "the value is too large after resolving its aliases"
    );
}

#[test]
fn json_has_sorted_keys_and_resolved_aliases() {
    let documents = parse("b: &b {x: 0x10, y: [~, 1.50, yes]}\na:\n  <<: *b\n  x: <\n  z: {}\n").unwrap();
    let json = r#"{
  "a": {
    "x": "\u003c",
    "y": [
      null,
      1.5,
      "yes"
    ],
    "z": {}
  },
  "b": {
    "x": 16,
    "y": [
      null,
      1.5,
      "yes"
    ]
  }
}
"#;
    assert_eq!(print_json(&documents[0].root).unwrap(), json);
}

#[test]
fn new_strings_get_quotes_if_they_would_have_another_type() {
    let mut root = Node::mapping();
    for (key, value) in
        [("a", "x"), ("b", "true"), ("c", "5"), ("d", ""), ("e", "x: y"), ("f", "x\ny"), ("g", "~")]
    {
        root.set(key, Node::string(value));
    }
    root.set(
        "h",
        Node::sequence(vec![Node::integer(5), Node::boolean(true), Node::null(), Node::plain("1.5")]),
    );
    let mut document = Document::from(root);
    let start = "a: x\nb: \"true\"\nc: \"5\"\nd: \"\"\ne: 'x: y'\nf: |-\n  x\n  y\ng: \"~\"\nh:\n";
    assert_eq!(print([&document]), format!("{start}- 5\n- true\n- null\n- 1.5\n"));
    document.sequence_indent = SequenceIndent::Wide;
    assert_eq!(print([&document]), format!("{start}  - 5\n  - true\n  - null\n  - 1.5\n"));
}

#[test]
fn fields_are_read_set_and_removed_by_name() {
    let mut root = parse("a: 1 # one\nb: {c: x}\nb: 2\n").unwrap().remove(0).root;
    assert_eq!(root.at(&["b", "c"]).and_then(Node::as_str), Some("x"));
    assert_eq!(root.get("a").and_then(Node::as_str), None);
    assert_eq!(root.get("a").and_then(Node::text), Some("1"));
    root.set("a", Node::string("new"));
    root.mapping_at("d").set("e", Node::null());
    assert_eq!(root.remove("b").map(|node| node.content.len()), Some(2));
    assert_eq!(print([&Document::from(root)]), "a: new\nb: 2\nd:\n  e: null\n");
}
