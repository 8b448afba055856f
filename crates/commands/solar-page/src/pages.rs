//! Chooses the page for an address. Readers with the same permissions share what was rendered.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use http::{StatusCode, Uri};
use jiff::Timestamp;
use lru::LruCache;
use maud::html;
use solar_api::CheckReference;
use solar_core::naming::object::ObjectName;
use solar_core::store::table::IndexKey;
use solar_explain::{Object, Scope, Snapshot};
use solar_fleet::Source;
use tokio::time::Instant;

use super::filter::Filter;
use super::memo::Memo;
use super::parts::{self, Page};
use super::readers::Grade;
use super::revisions::Contents;
use super::{catalog, checks, fleet, release, target};

/// Without a change, a page is renewed after this many seconds, for its ages.
const RENEWAL: i64 = 5;
/// A page is shared for this long in spite of changes. Browsers ask once a second, so a change shows within two.
const SHARED_FOR: Duration = Duration::from_millis(800);
/// The most pages that are kept.
const KEPT: NonZeroUsize = NonZeroUsize::new(64).unwrap();

/// What an address leads to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Route<'a> {
    Fleet,
    Activity,
    Catalog,
    /// A page of the manual, or its contents if the name is empty.
    Manual(&'a str),
    Releases,
    Release(ObjectName),
    Action(ObjectName, &'a str),
    Target(ObjectName),
    Unknown,
}

impl<'a> Route<'a> {
    pub fn of(path: &'a str) -> Self {
        let segments: Vec<_> = path.split('/').filter(|it| !it.is_empty()).collect();
        let name = segments.get(1..3).map(|it| ObjectName::new(it[0], it[1])).filter(ObjectName::is_possible);
        match (&*segments, name) {
            ([], _) => Self::Fleet,
            (["activity"], _) => Self::Activity,
            (["docs", rest @ ..], _) => Self::Manual(rest.first().copied().unwrap_or_default()),
            (["catalog"], _) => Self::Catalog,
            (["releases"], _) => Self::Releases,
            (["releases", _, _], Some(name)) => Self::Release(name),
            (["releases", _, _, action], Some(name)) => Self::Action(name, action),
            (["targets", _, _], Some(name)) => Self::Target(name),
            _ => Self::Unknown,
        }
    }

    pub fn release(&self) -> Option<&ObjectName> {
        match self {
            Self::Release(name) | Self::Action(name, _) => Some(name),
            _ => None,
        }
    }
}

/// All that a page depends on, besides the objects and the time.
type Key = (Option<Arc<Scope>>, Grade, BTreeSet<CheckReference>, Uri);

/// A page, and which one.
#[derive(Clone)]
pub(super) struct Rendered {
    pub page: Arc<Page>,
    /// Changes with the page.
    pub tag: String,
    time: Instant,
}

/// The last pages, and what they were made of.
pub(super) struct Pages {
    kept: Mutex<LruCache<Key, Rendered>>,
    memos: Mutex<Vec<(Weak<Source>, Memo)>>,
    contents: Contents,
}

impl Pages {
    pub fn new(contents: Contents) -> Self {
        Self { kept: Mutex::new(LruCache::new(KEPT)), memos: Mutex::default(), contents }
    }

    /// Returns the page at `uri` with the objects of `source`. The reader may record the `checks`.
    pub async fn get(
        &self,
        source: &Arc<Source>,
        grade: Grade,
        checks: BTreeSet<CheckReference>,
        uri: &Uri,
        now: Timestamp,
    ) -> Rendered {
        let (key, route) =
            ((source.snapshot().scope.clone(), grade, checks, uri.clone()), Route::of(uri.path()));
        let (tag, time) = (tag(&source.snapshot(), &key, &route, now), Instant::now());
        let kept = self.kept().get(&key).cloned();
        if let Some(kept) = kept.filter(|it| it.tag == tag || it.time.elapsed() < SHARED_FOR) {
            return kept;
        }
        let page = Arc::new(self.render(source, grade, &key.2, &route, &Filter::of(uri), now).await);
        let rendered = Rendered { page, tag, time };
        self.kept().put(key, rendered.clone());
        rendered
    }

    pub fn contents(&self) -> &Contents {
        &self.contents
    }

    fn kept(&self) -> MutexGuard<'_, LruCache<Key, Rendered>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with_memo(&self, source: &Arc<Source>, render: impl FnOnce(&Snapshot, &mut Memo) -> Page) -> Page {
        let (mut memos, own) =
            (self.memos.lock().unwrap_or_else(PoisonError::into_inner), Arc::downgrade(source));
        memos.retain(|(of, _)| of.strong_count() > 0);
        let at = memos.iter().position(|(of, _)| of.ptr_eq(&own)).unwrap_or_else(|| {
            memos.push((own, Memo::default()));
            memos.len() - 1
        });
        let (snapshot, memo) = (source.snapshot(), &mut memos[at].1);
        memo.update(&snapshot);
        render(&snapshot, memo)
    }

    async fn render(
        &self,
        source: &Arc<Source>,
        grade: Grade,
        recordable: &BTreeSet<CheckReference>,
        route: &Route<'_>,
        filter: &Filter,
        now: Timestamp,
    ) -> Page {
        match route {
            Route::Fleet => self.with_memo(source, |it, memo| fleet::page(it, memo, filter, now)),
            Route::Catalog => catalog::page(&source.snapshot(), filter),
            Route::Releases => release::list(&source.snapshot(), filter, now),
            Route::Release(name) => {
                let changes =
                    self.contents.changes(source, name, filter.get("from"), filter.get("to"), grade).await;
                let checks = checks::section(source, name, recordable, now).await;
                let changes = html! { (checks) (changes) };
                self.with_memo(source, |it, memo| release::page(it, memo, name, filter, grade, &changes, now))
            }
            Route::Target(name) => {
                match source.fetch(|snapshot| snapshot.tree(&Object::new("Target", name), true)).await {
                    Ok(tree) => target::page(&source.snapshot(), name, &tree, now),
                    Err(why) => Page::missing(&format!("Target {name}"), &why),
                }
            }
            Route::Action(..) | Route::Activity | Route::Manual(_) | Route::Unknown => {
                Page::missing("There is no such page", "Choose one at the top.")
            }
        }
    }
}

fn tag(snapshot: &Snapshot, key: &Key, route: &Route<'_>, now: Timestamp) -> String {
    // The page of a Target reads from the API server, so changes of other Targets must not renew it.
    let version = if let Route::Target(name) = route { version_of(snapshot, name) } else { snapshot.changes };
    let mut hasher = DefaultHasher::new();
    (key, version, now.as_second() / RENEWAL).hash(&mut hasher);
    format!("\"{:x}\"", hasher.finish())
}

/// Returns a number that changes with a Target, its report, its bindings and their Releases.
fn version_of(snapshot: &Snapshot, target: &ObjectName) -> u64 {
    let (cache, mut hasher) = (&snapshot.cache, DefaultHasher::new());
    cache.targets.get(target).map(|it| &it.meta.resource_version).hash(&mut hasher);
    cache.reports.get(target).map(|it| &it.meta.resource_version).hash(&mut hasher);
    for binding in cache.release_bindings.by(&IndexKey::Target(target.clone())) {
        binding.meta.resource_version.hash(&mut hasher);
        cache.releases.get(&binding.release).map(|it| &it.meta.resource_version).hash(&mut hasher);
    }
    hasher.finish()
}

/// Returns the status and the HTML of the read-only page at `uri`. `url` is the address of the API server.
pub async fn document(source: &Arc<Source>, url: &str, uri: &Uri, now: Timestamp) -> (StatusCode, String) {
    let pages = Pages::new(Contents::new(source.client().clone()));
    let Rendered { page, .. } = pages.get(source, Grade::SeesNoValues, BTreeSet::new(), uri, now).await;
    (page.status, parts::frame(&page, uri, None, &source.snapshot(), url).into_string())
}
