//! Reads the debug pages of a controller without a server.

use http::HeaderMap;
use serde_json::Value;
use solar_controller::actors::root::Running;
use solar_controller::debug::Debug;

/// Returns status and text of a page.
pub async fn get(running: &Running, path: &str) -> (u16, String) {
    let debug = Debug { running: running.clone(), metrics: None, flags: "the flags".into() };
    let page = debug.page(&path.parse().unwrap(), &HeaderMap::new()).await;
    page.map_or((404, String::new()), |page| (page.status.as_u16(), page.text))
}

pub async fn text(running: &Running, path: &str) -> String {
    let (status, text) = get(running, path).await;
    assert_eq!(status, 200, "{path}: {text}");
    text
}

pub async fn ask(running: &Running, query: &str) -> Value {
    let path = format!("/debug/actors?format=json&{query}");
    serde_json::from_str(&text(running, &path).await).unwrap()
}
