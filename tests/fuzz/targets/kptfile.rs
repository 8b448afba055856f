//! Renders and upgrades a package with arbitrary text as its Kptfile.
#![no_main]

use krm::{Event, Kptfile, Options, Package, Strategy, render, upgrade};
use libfuzzer_sys::fuzz_target;

const DEPLOYMENT: &str = "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: web # {}\n\
                          spec:\n  template:\n    spec:\n      containers:\n        - name: web\n          image: web:1\n";

fuzz_target!(|text: &str| {
    let mut package = Package::new();
    package.insert("Kptfile", text).unwrap();
    package.insert("web.yaml", DEPLOYMENT).unwrap();
    let options = Options {
        name: "shop",
        image_prefix: krm::CATALOG,
        runner: None,
        attribution: true,
        keep_kptfiles: false,
        observer: &mut |_: Event<'_>| {},
    };
    let is_valid = Kptfile::parse(text).is_ok();
    let rendering = render(package.clone(), options);
    if is_valid && rendering.error.is_some() && !rendering.saved {
        let kptfile = rendering.package.text("Kptfile").unwrap();
        assert!(Kptfile::parse(kptfile).is_ok(), "the Kptfile with its status is invalid:\n{kptfile}");
    }
    for strategy in Strategy::ALL {
        let _ = upgrade(&package, &rendering.package, package.clone(), strategy);
    }
});
