//! What has moved or was renamed in a library crate still has its released path.
//!
//! `make semver` takes a re-export from another crate for a removal, and does not look at the internal crates.

use std::any::TypeId;

#[expect(unused_imports, reason = "`make semver` cannot check the types of krm")]
use krm::{
    Conflict, Event, Field, File, Function, FunctionConfig, FunctionError, FunctionOutput, FunctionRequest,
    FunctionResult, Invalid, Kptfile, Options, Package, PackageInfo, RenderError, Rendering, ResourceRef,
    ResultItem, Selector, Severity, Strategy, UnknownStrategy, Upgrade, Upstream, package::PathError,
};

#[test]
fn krm_still_parses_and_prints_yaml() {
    use krm::yaml::{
        Comment, Document, Kind, Node, ParseError, SequenceIndent, Style, parse, print, print_json,
    };
    let parsed: Result<Vec<Document>, ParseError> = parse("a: 'b' # c\n");
    let documents = parsed.unwrap();
    let value: &Node = documents[0].root.get("a").unwrap();
    assert_eq!(
        (value.kind, value.style, &value.line_comment),
        (Kind::Scalar, Style::SingleQuoted, &Comment::from("# c"))
    );
    assert_eq!(documents[0].sequence_indent, SequenceIndent::Compact);
    assert_eq!(print(&documents), "a: 'b' # c\n");
    let json: Result<String, Invalid> = print_json(value);
    assert_eq!(json.unwrap(), "\"b\"\n");
}

#[test]
fn the_released_names_of_types_mean_the_same_types() {
    macro_rules! same {
        ($($released:ty = $current:ty,)*) => {
            $(assert_eq!(TypeId::of::<$released>(), TypeId::of::<$current>(), stringify!($released));)*
        };
    }
    same! {
        object_actors::Verdict = object_actors::HookAction,
        solar_report::Outcome = solar_report::ResourceReading,
        // `solar-fleet` exposes the others.
        solar_explain::Finding = solar_explain::ObjectFinding,
        solar_explain::fleet::Phase = solar_explain::phase::Phase,
        solar_core::cache::Cache = solar_core::store::cache::Cache,
        solar_core::object::ObjectName = solar_core::naming::object::ObjectName,
        solar_core::table::IndexKey = solar_core::store::table::IndexKey,
        solar_core::target::HoldReason = solar_core::delivery::hold_reason::HoldReason,
        solar_core::unreadable::Unreadable = solar_core::store::unreadable::Unreadable,
    }
}
