//! A watch that never ends, and that says when its objects are current.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use kube::Api;
use kube::runtime::watcher::{self, Event};
use solar_core::naming::object::ObjectName;
use solar_explain::Gap;

use crate::Raw;
use crate::source::{PAGE, gap};

/// The shortest and the longest wait before a watch starts again.
const FIRST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(8);

/// How many refusals in a row an API server may give while it starts. They take about a minute.
const WHILE_STARTING: u8 = 10;

/// An event of a watch.
#[derive(Debug)]
pub enum Update {
    /// A list begins. The objects that it does not show are gone.
    Listing,
    /// The list has ended, so the objects are current.
    Listed,
    /// An object, or `None` if it is deleted.
    Object(ObjectName, Option<Box<Raw>>),
    /// The objects are not current until the end of the next list.
    Failed {
        /// The cause.
        gap: Gap,
        /// Whether the login, a right or the CRD is missing. An API server that is starting may say that wrongly.
        is_refused: bool,
    },
}

/// Watches the objects that match the field selector `fields`. Lists again after each failure, because only the end of a list
/// shows that the objects are current.
pub(crate) fn updates(api: Api<Raw>, fields: Option<String>) -> BoxStream<'static, Update> {
    let config = watcher::Config { field_selector: fields, ..watcher::Config::default().page_size(PAGE) };
    let start = move || watcher::watcher(api.clone(), config.clone()).boxed();
    let next = stream::unfold((Some(start()), FIRST_RETRY, start), |(events, mut retry, start)| async move {
        if events.is_none() {
            tokio::time::sleep(retry).await;
            retry = LONGEST_RETRY.min(retry * 2);
        }
        let mut events = events.unwrap_or_else(&start);
        // A long list must not delay the readers.
        tokio::task::coop::consume_budget().await;
        let update = Update::of(events.next().await?);
        let retry = if matches!(update, Update::Listed) { FIRST_RETRY } else { retry };
        let events = (!matches!(update, Update::Failed { .. })).then_some(events);
        Some((update, (events, retry, start)))
    });
    next.boxed()
}

/// Watches objects for a command that a refusal would end. The first refusals after a list or an outage count as an outage,
/// because a starting API server refuses requests until it has read its roles.
pub fn patient_updates(api: Api<Raw>, fields: Option<String>) -> BoxStream<'static, Update> {
    let mut excused = 0;
    let patient = updates(api, fields).map(move |update| match update {
        Update::Failed { is_refused: true, .. } if excused > 0 => {
            excused -= 1;
            Update::Failed {
                gap: Gap::Unreachable("it refuses the request, and may be starting".to_owned()),
                is_refused: false,
            }
        }
        Update::Listed | Update::Failed { is_refused: false, .. } => {
            excused = WHILE_STARTING;
            update
        }
        update => update,
    });
    patient.boxed()
}

impl Update {
    fn of(event: watcher::Result<Event<Raw>>) -> Self {
        use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
        match event {
            Ok(Event::Init) => Self::Listing,
            Ok(Event::InitApply(it) | Event::Apply(it)) => Self::Object(it.name(), Some(Box::new(it))),
            Ok(Event::Delete(it)) => Self::Object(it.name(), None),
            Ok(Event::InitDone) => Self::Listed,
            // The watcher lists again by itself.
            Err(WatchError(status)) if status.code == 410 => Self::Listing,
            Err(InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error)) => Self::Failed {
                is_refused: matches!(&error, kube::Error::Api(it) if [401, 403, 404].contains(&it.code)),
                gap: gap(error),
            },
            Err(error) => Self::Failed { gap: Gap::Unreachable(error.to_string()), is_refused: false },
        }
    }
}
