//! Who reads a page, and what they may see and change. The API server decides all of it.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::UserInfo;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec, SelfSubjectRulesReview,
    SelfSubjectRulesReviewSpec, SubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use lru::LruCache;
use solar_cluster::access::{is_allowed, user_of, with_token};
use solar_core::naming::object::ObjectName;
use solar_explain::{Object, Scope};
use solar_fleet::Source;
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// How long permissions count without another review. A token is reviewed for each request.
const LIFETIME: Duration = Duration::from_secs(60);
/// The most users whose permissions are kept.
const USERS: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// The most tokens, and the most namespaces of one user, that are reviewed at once.
const AT_ONCE: usize = 8;

/// What a reader may do on one page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Grade {
    SeesNoValues,
    SeesValues,
    /// They may also patch the Release of the page.
    Acts,
}

/// The sender of one request.
pub(super) struct Reader {
    /// Their name, if they have logged in.
    pub name: Option<String>,
    /// All that they may see.
    pub source: Arc<Source>,
    /// Sends requests as them.
    pub client: Client,
    pub grade: Grade,
}

/// The permissions of one user. They are collected step by step, so a request that ends early loses nothing.
#[derive(Default)]
struct Rights {
    /// When the reviews began.
    since: Option<Instant>,
    scope: Scope,
    /// The namespaces that `scope` is complete for.
    reviewed: BTreeSet<Arc<str>>,
    may_patch: BTreeMap<ObjectName, bool>,
    /// Keeps the last view alive.
    view: Option<Arc<Source>>,
}

/// The users of a shared page. No token is kept.
pub struct Readers {
    own: Client,
    anonymous: Client,
    rights: Mutex<LruCache<String, Arc<tokio::sync::Mutex<Rights>>>>,
    token_reviews: Semaphore,
}

fn attributes(verb: &str, kind: &str, namespace: Option<&str>) -> ResourceAttributes {
    ResourceAttributes {
        verb: Some(verb.to_owned()),
        group: Some(solar_api::GROUP.to_owned()),
        resource: Some(solar_fleet::plural(kind)),
        namespace: namespace.map(str::to_owned),
        ..ResourceAttributes::default()
    }
}

fn patching(release: &ObjectName) -> ResourceAttributes {
    ResourceAttributes {
        name: Some(release.name.to_string()),
        ..attributes("patch", "Release", Some(&release.namespace))
    }
}

/// Returns whether the user of `client` may do `what`. A server without reviews, as in `dev`, allows everything.
pub(super) async fn may(client: &Client, what: ResourceAttributes) -> bool {
    let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(what), ..Default::default() };
    let review = SelfSubjectAccessReview { spec, ..Default::default() };
    let reviewed = Api::all(client.clone()).create(&PostParams::default(), &review).await;
    !reviewed.is_ok_and(|it| it.status.is_some_and(|status| !status.allowed))
}

/// Returns what the user of `client` may do with `release`.
pub(super) async fn own_grade(client: &Client, release: &ObjectName) -> Grade {
    if may(client, patching(release)).await { Grade::Acts } else { Grade::SeesValues }
}

/// Returns whether the user of `client` certainly has no permission for our kinds in `namespace`. That one request saves a
/// review for each kind.
async fn is_stranger(client: &Client, namespace: &str) -> bool {
    let spec = SelfSubjectRulesReviewSpec { namespace: Some(namespace.to_owned()) };
    let review = SelfSubjectRulesReview { spec, ..Default::default() };
    let reviewed = Api::all(client.clone()).create(&PostParams::default(), &review).await;
    reviewed.ok().and_then(|it| it.status).is_some_and(|status| {
        let mut groups = status.resource_rules.iter().flat_map(|rule| rule.api_groups.iter().flatten());
        !status.incomplete && !groups.any(|group| ["*", solar_api::GROUP].contains(&&**group))
    })
}

impl Readers {
    /// `own` may create reviews. `anonymous` has no credentials.
    pub fn new(own: Client, anonymous: Client) -> Self {
        Self {
            own,
            anonymous,
            rights: Mutex::new(LruCache::new(USERS)),
            token_reviews: Semaphore::new(AT_ONCE),
        }
    }

    /// Returns the user of `token` with their part of `all`, or `None` if the API server does not accept the token.
    pub(super) async fn identify(
        &self,
        token: &str,
        all: &Arc<Source>,
        release: Option<&ObjectName>,
        clock: fn() -> Timestamp,
    ) -> Result<Option<Reader>, kube::Error> {
        let user = {
            let _permit = self.token_reviews.acquire().await;
            user_of(&self.own, token).await?
        };
        let Some((user, client)) = user.zip(with_token(self.anonymous.clone(), token)) else {
            return Ok(None);
        };
        let rights = self.rights().get_or_insert(format!("{user:?}"), Arc::default).clone();
        let mut rights = rights.lock().await;
        if rights.since.is_none_or(|since| since.elapsed() >= LIFETIME) {
            let since = Some(Instant::now());
            let everywhere = self.listable(&user, None, &BTreeSet::new()).await?.into_iter().collect();
            let scope = Scope { everywhere, ..Scope::default() };
            *rights = Rights { since, scope, view: rights.view.take(), ..Rights::default() };
        }
        let source = if rights.scope.everywhere.len() == super::kinds().count() {
            all.clone()
        } else {
            self.review_namespaces(&user, &client, all.namespaces(), &mut rights).await?;
            all.view(rights.scope.clone(), &super::kinds().collect::<Vec<_>>(), clock())
        };
        rights.view = Some(source.clone());
        let mut grade = Grade::SeesValues;
        if let Some(release) = release.filter(|it| source.snapshot().has(&Object::new("Release", it))) {
            if !rights.may_patch.contains_key(release) {
                let may_patch = self.may(&user, patching(release)).await?;
                rights.may_patch.insert(release.clone(), may_patch);
            }
            if rights.may_patch[release] {
                grade = Grade::Acts;
            }
        }
        Ok(Some(Reader { name: user.username, source, client, grade }))
    }

    /// Frees the views of users who have left.
    pub(super) fn forget_absent(&self) {
        for (_, rights) in &*self.rights() {
            if let Ok(mut rights) = rights.try_lock()
                && rights.since.is_some_and(|since| since.elapsed() > 2 * LIFETIME)
            {
                *rights = Rights::default();
            }
        }
    }

    fn rights(&self) -> MutexGuard<'_, LruCache<String, Arc<tokio::sync::Mutex<Rights>>>> {
        self.rights.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn review_namespaces(
        &self,
        user: &UserInfo,
        client: &Client,
        mut namespaces: Vec<Arc<str>>,
        rights: &mut Rights,
    ) -> Result<(), kube::Error> {
        namespaces.retain(|it| !rights.reviewed.contains(it));
        let known = &rights.scope.everywhere.clone();
        let review = |namespace: Arc<str>| async move {
            if is_stranger(client, &namespace).await {
                return Ok((Vec::new(), namespace));
            }
            Ok::<_, kube::Error>((self.listable(user, Some(&namespace), known).await?, namespace))
        };
        let reviews: Vec<_> = namespaces.into_iter().map(review).collect();
        let mut reviews = stream::iter(reviews).buffer_unordered(AT_ONCE);
        while let Some((kinds, namespace)) = reviews.try_next().await? {
            for kind in kinds {
                rights.scope.namespaces.entry(kind).or_default().insert(namespace.clone());
            }
            rights.reviewed.insert(namespace);
        }
        Ok(())
    }

    /// Returns the kinds besides the `known` ones that `user` may list in `namespace`, or in all namespaces.
    async fn listable(
        &self,
        user: &UserInfo,
        namespace: Option<&str>,
        known: &BTreeSet<&'static str>,
    ) -> Result<Vec<&'static str>, kube::Error> {
        let kinds: Vec<_> = super::kinds().filter(|kind| !known.contains(kind)).collect();
        let reviews: Vec<_> =
            kinds.iter().map(|kind| self.may(user, attributes("list", kind, namespace))).collect();
        let answers = try_join_all(reviews).await?;
        Ok(kinds.into_iter().zip(answers).filter_map(|(kind, may)| may.then_some(kind)).collect())
    }

    async fn may(&self, user: &UserInfo, what: ResourceAttributes) -> Result<bool, kube::Error> {
        is_allowed(
            &self.own,
            user,
            SubjectAccessReviewSpec { resource_attributes: Some(what), ..Default::default() },
        )
        .await
    }
}
