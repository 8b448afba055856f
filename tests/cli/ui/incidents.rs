//! The page tells the truth while changes wait, fail and are undone.

use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;

use crate::cli::browser::Browser;
use crate::cli::scene::{Scene, live, namespace, release, target};

const WEB: &str = "/releases/shop/web";
const CANARY: &str = "canary";
const LONG: &str = "store-in-the-north-of-the-old-town-near-the-station-12";

/// The namespace `shop` in a browser. Its three Targets run `web`, which has stages, and `db`.
struct Shop {
    scene: Scene,
    browser: Browser,
}

/// Returns the stage `canary`, and the stage `rest` with these fields.
fn stages(mut rest: Value) -> Value {
    rest["name"] = "rest".into();
    json!([{ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } } }, rest])
}

impl Shop {
    fn start() -> Option<Self> {
        let mut shop = Self { browser: Browser::start()?, scene: Scene::start(&[])? };
        let rollout = json!({ "stages": stages(json!({ "approval": "Manual" })) });
        let objects = vec![
            target("shop", CANARY, json!({ "env": "live", "ring": "canary" })),
            target("shop", LONG, json!({ "env": "live" })),
            release("shop", "db", json!({ "targetSelector": live() })),
            release("shop", "web", json!({ "targetSelector": live(), "rollout": rollout })),
        ];
        shop.scene.apply(&[namespace("shop"), objects].concat());
        shop.until_current();
        Some(shop)
    }

    fn kubectl(&self, line: &str) -> String {
        self.scene.succeeds("kubectl", &format!("-n shop {line}"))
    }

    fn edit(&self, object: &str, spec: Value) {
        self.kubectl(&format!("patch {object} --type merge -p '{}'", json!({ "spec": spec })));
    }

    /// Changes how the cluster of the canary behaves, and how often it has to report.
    fn simulate(&self, mode: &str, interval: Option<&str>) {
        self.edit(&format!("target {CANARY}"), json!({ "reportInterval": interval }));
        self.kubectl(&format!("label target {CANARY} --overwrite {SIMULATE_LABEL}={mode}"));
    }

    fn open(&mut self, path: &str, texts: &[&str]) {
        self.browser.open(&format!("http://{}{path}", self.scene.page_address()));
        self.browser.shows(texts);
    }

    fn until_current(&mut self) {
        self.open("/?namespace=shop&group=release", &["shop/db 3 3 current", "shop/web 3 3 current"]);
        self.kubectl("wait release/web --for=condition=RolledOut --timeout=2m");
    }

    /// Returns the text of all elements that match `selector`.
    fn text(&mut self, selector: &str) -> String {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        self.browser.get(&format!("{all}.map(it => it.innerText).join(' ')")).as_str().unwrap().to_owned()
    }

    /// Presses the button for `verb` on the page of `web`, and confirms it.
    fn press(&mut self, verb: &str) {
        self.open(WEB, &[]);
        for selector in [&*format!(".names a.button[href*='/{verb}?']"), "form[method=post] button"] {
            assert_eq!(self.browser.follow(selector), 200, "{verb}: {}", self.text("main"));
        }
    }
}

#[test]
fn a_browser_shows_what_is_true_through_approvals_undos_and_failures() {
    let Some(mut shop) = Shop::start() else { return };
    each_release_has_its_own_counts_and_findings(&mut shop);
    a_silent_canary_keeps_the_withdrawn_revision(&mut shop);
    a_pause_outlasts_an_undo(&mut shop);
    the_activity_of_a_namespace_has_no_approval_after_the_undo(&mut shop);
    a_withdrawn_revision_has_a_timeline_and_no_undo(&mut shop);
    a_check_passes_in_the_second_attempt(&mut shop);
    failures_and_whole_names_fit_on_each_screen(&mut shop);
    assert_eq!(shop.browser.complaints, [""; 0]);
}

fn each_release_has_its_own_counts_and_findings(shop: &mut Shop) {
    shop.edit("release web", json!({ "values": { "replicas": 2 } }));
    shop.open("/?release=shop/web", &["2 of 3 matching Targets are behind", "rollout approve shop/web"]);
    shop.open("/?namespace=shop&group=release", &["shop/db 3 3 current", "shop/web 3 1 current 2 behind"]);
    shop.open("/?namespace=shop&release=shop/db", &["3 of 3 matching Targets are current"]);
    assert_eq!(shop.text(".columns section"), "");
    shop.press("approve");
    shop.until_current();
}

fn a_silent_canary_keeps_the_withdrawn_revision(shop: &mut Shop) {
    shop.edit("release web", json!({ "values": { "simulatedCrash": "out of luck" } }));
    shop.open("/targets/shop/canary", &["out of luck"]);
    let withdrawn = shop.kubectl("get release web -o jsonpath={.status.rollout.revision}");
    shop.simulate("silent", Some("1s"));
    shop.press("pause");
    shop.press("undo");
    shop.browser.shows(&["is the stable one", "2 current"]);
    let tasks = || shop.kubectl("get rendertasks --field-selector spec.ownerName=canary -o yaml");
    crate::cli::scene::until("the tasks of the withdrawn revision are gone", tasks, |it| {
        !it.contains(&withdrawn)
    });
    shop.open(WEB, &["is the stable one"]);

    let canary = "#targets + .table tr:has(a[href$='/canary'])";
    let [given, runs] = ["Given", "Runs"].map(|it| shop.text(&format!("{canary} [data-label={it}]")));
    assert!(given.contains("Stable") && runs.contains(&withdrawn), "{withdrawn}: {given}, {runs}");
    assert_eq!(shop.text(&format!("{canary} .ready, .timeline .ready, header.ready")), "");
    assert!(!shop.text("main").contains("Complete"));
    shop.browser.screenshot("undone");
}

fn a_pause_outlasts_an_undo(shop: &mut Shop) {
    shop.open(WEB, &["Paused The next change waits"]);
    shop.open("/releases?name=shop/web", &["Paused"]);
    shop.open("/", &["1 paused Release"]);
    shop.press("resume");
    shop.simulate("running", None);
    shop.until_current();
}

fn the_activity_of_a_namespace_has_no_approval_after_the_undo(shop: &mut Shop) {
    // This page does not update itself.
    let read = || shop.scene.page("/activity");
    crate::cli::scene::until("the last event is stored", read, |it| it.contains("RolloutResumed"));
    shop.open("/activity", &["fleet/"]);
    shop.browser.get("document.querySelector('input').value = 'shop'");
    shop.browser.follow("form button");
    let text = shop.text("main");
    assert!(!text.contains("not understood") && !text.contains("fleet/"), "{text}");
    // The controller may see the pause and the undo at once, so their order is open.
    let (later, _) = text.split_once("StageApproved").unwrap();
    assert!(
        ["RolloutResumed", "RolloutUndone", "RolloutPaused"].iter().all(|it| later.contains(it)),
        "{text}"
    );
}

fn a_withdrawn_revision_has_a_timeline_and_no_undo(shop: &mut Shop) {
    let rollout = json!({ "stages": stages(json!({ "checks": ["smoke"] })), "undoAfter": "1s" });
    shop.edit("release web", json!({ "values": { "replicas": 3 }, "rollout": rollout }));
    shop.press("fail");
    shop.browser.shows(&["Withdrawn made", "canary Taken back started", "rest Not started"]);
    assert_eq!(shop.text(".panel a.button"), "Resume");
}

fn a_check_passes_in_the_second_attempt(shop: &mut Shop) {
    shop.press("resume");
    shop.press("pass");
    shop.browser.shows(&["in an earlier attempt"]);
    shop.until_current();
}

fn failures_and_whole_names_fit_on_each_screen(shop: &mut Shop) {
    shop.edit("release db", json!({ "values": { "simulatedFailure": "out of memory" } }));
    shop.open("/releases?name=shop", &["3 failed"]);
    let hidden = "[...document.querySelectorAll('main :is(td, th, a, .state, .bar)')]
        .filter(it => it.getBoundingClientRect().right > innerWidth || it.matches('a') && it.scrollWidth > it.clientWidth)
        .map(it => it.outerHTML)";
    for width in [1_360, 390] {
        shop.browser.resize(width, 800);
        for path in [
            "/releases?name=shop",
            "/?namespace=shop&group=release",
            WEB,
            "/targets/shop/edge",
            "/activity",
            "/catalog",
        ] {
            shop.open(path, &[]);
            assert_eq!(shop.browser.get(hidden), json!([]), "{path} at {width}");
            let html = shop.browser.get("document.body.innerHTML").to_string();
            assert!(
                !["Profile", "ReleaseBinding", "RenderTask"].iter().any(|it| html.contains(it)),
                "{html}"
            );
        }
    }
    shop.open("/releases?name=shop", &["3 failed"]);
    let red = shop.browser.get("document.querySelector('.bar .failed').getBoundingClientRect().width");
    assert!(red.as_f64() > Some(300.0), "{red}");
}
