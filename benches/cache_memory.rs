//! Memory of the cache for a fleet of ready Targets that share three releases. The controller itself has
//! created the objects; they are parsed from JSON and cached as a watch does. Counts requested bytes, before
//! the allocator rounds them up. Prints figures and asserts nothing.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_precision_loss,
    clippy::print_stdout,
    reason = "a measurement on the machine's clock"
)]

mod scene;

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kube::core::DynamicObject;
use kube_embedded::Server;
use solar_api as api;
use solar_controller::actors::root;
use solar_controller::adapters::kubernetes::{Namespaced, SharedCache, kind_name};
use solar_controller::runtime::threads;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::render_binding::CachedRenderBinding;
use solar_core::render_task::CachedRenderTask;
use solar_core::store::triggers::Triggers;
use solar_core::targets::CachedTarget;

fn main() {
    let number = std::env::args().nth(1).and_then(|targets| targets.parse().ok());
    let targets: usize = number.unwrap_or(1_000);
    let server = ready(targets);
    if std::env::args().nth(2).as_deref() == Some("show") {
        for kind in ["Target", "ReleaseBinding", "RenderTask", "RenderArtifact", "RenderBinding"] {
            server.objects(kind).take(5).for_each(|object| println!("{object:#}"));
        }
    }
    println!("Cached objects of {targets} ready Targets with three shared releases");
    println!(
        "{:<16}{:>8}{:>10}{:>18}{:>18}{:>12}",
        "kind", "objects", "struct B", "B kept each", "allocations each", "us each"
    );
    let cache = SharedCache::default();
    let mut all = Sum::default();
    // The order matters: the first kind that uses a shared name pays for it.
    cache_all::<api::Target, CachedTarget>(&server, &cache, &mut all);
    cache_all::<api::ReleaseBinding, CachedReleaseBinding>(&server, &cache, &mut all);
    cache_all::<api::RenderTask, CachedRenderTask>(&server, &cache, &mut all);
    cache_all::<api::RenderArtifact, CachedRenderArtifact>(&server, &cache, &mut all);
    cache_all::<api::RenderBinding, CachedRenderBinding>(&server, &cache, &mut all);
    let tables = allocation_counter::measure(|| drop(cache));
    let each = |number: i64, of: usize| number as f64 / of as f64;
    println!(
        "{:.0} B per object, {:.0} B and {:.1} allocations per Target; of these in tables and indexes {:.0} B per Target",
        each(all.bytes, all.objects.len()),
        each(all.bytes, targets),
        each(all.allocations, targets),
        each(-tables.bytes_current, targets),
    );
}

/// The cost of the cached objects of all kinds.
#[derive(Default)]
struct Sum {
    objects: Vec<Arc<dyn Any>>,
    bytes: i64,
    allocations: i64,
}

/// Adds all objects of a kind to `cache`, as after a list, and once more, as after a change.
fn cache_all<K, R>(server: &Server, cache: &SharedCache, all: &mut Sum)
where
    K: Namespaced,
    R: Triggers + for<'a> From<&'a K>,
{
    let texts: Vec<String> = server.objects(kind_name::<K>()).map(|object| object.to_string()).collect();
    let each = |number: f64| number / texts.len() as f64;
    let began = Instant::now();
    let first = allocation_counter::measure(|| texts.iter().for_each(|text| apply::<K, R>(cache, text)));
    let took = began.elapsed();
    let again = allocation_counter::measure(|| texts.iter().for_each(|text| apply::<K, R>(cache, text)));
    let bytes = first.bytes_current + again.bytes_current;
    let allocations = first.count_current + again.count_current;
    println!(
        "{:<16}{:>8}{:>10}{:>18.0}{:>18.1}{:>12.1}",
        kind_name::<K>(),
        texts.len(),
        size_of::<R>(),
        each(bytes as f64),
        each(allocations as f64),
        each(took.as_secs_f64() * 1e6),
    );
    all.objects.extend(R::table(&cache.read()).iter().map(|object| object.clone() as Arc<dyn Any>));
    all.bytes += bytes;
    all.allocations += allocations;
}

fn apply<K, R>(cache: &SharedCache, text: &str)
where
    K: Namespaced,
    R: Triggers + for<'a> From<&'a K>,
{
    let object: DynamicObject = serde_json::from_str(text).expect("the API server writes objects");
    let object: K = object.try_parse().expect("the object is of its kind");
    cache.apply(R::from(&object), false);
}

/// An API server on which the controller has made `targets` Targets ready.
fn ready(targets: usize) -> Server {
    threads::run(0, |arbiters| async move {
        let server = scene::server(targets);
        let running = root::start(scene::options(), scene::ports(&server), arbiters, "bench");
        for number in 0..targets {
            while !scene::is_known_as_ready(&running.app.cache.read(), number) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        running.shut_down().await;
        server
    })
    .expect("the runtime starts")
}
