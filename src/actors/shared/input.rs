//! Runs work on foreign input within the [memory budget](crate::adapters::memory).
//!
//! Work that runs alone is noted in an annotation of its object while it runs. If the process dies, the next one finds that note.

use kube::core::PartialObjectMeta;
use serde_json::{Value, json};
use solar_core::naming::object::ObjectName;
use solar_core::time::interruption::{self, Halted};

use super::app::App;
use crate::adapters::kubernetes::{Expect, Namespaced, kind_name, persistently};
use crate::adapters::memory::{Need, Reservation};

/// A piece of work for an object.
#[derive(Clone, Copy, Debug)]
pub(in crate::actors) struct Work<'a> {
    /// The object, which gets the note.
    pub object: &'a ObjectName,
    /// The sort of the work. The sorts in a namespace take turns.
    pub sort: &'a str,
    /// What tells it apart from other work for the object.
    pub subject: &'a str,
    /// What its first attempt needs.
    pub need: Need,
}

impl Work<'_> {
    /// Runs `attempt` for an object of the kind `K`. If the attempt outgrows its reservation, it runs again with more memory,
    /// until it fits or has had the largest reservation.
    ///
    /// Until an attempt has asked for all of its memory, it must only make changes that are safe to repeat.
    pub async fn run<K: Namespaced, T, F: Future<Output = T>>(
        self,
        app: &App,
        attempt: impl Fn(Reservation) -> F,
    ) -> Result<T, Halted> {
        let (flow, mut need) = ([self.object.namespace.clone(), self.sort.into()], self.need);
        loop {
            let reservation = app.memory.reserve(&flow, need).await;
            let noted = if reservation.is_alone { self.begin::<K>(app).await? } else { None };
            let result = Box::pin(attempt(reservation.clone())).await;
            if let Some(uid) = noted {
                self.note::<K>(app, &uid, json!({ interruption::key(self.subject): null })).await;
            }
            match reservation.outgrown() {
                Some(more) => need = more,
                None => return Ok(result),
            }
        }
    }

    /// Counts the attempt in the note, and returns the object's uid. Without an answer from the API server, the work goes
    /// on without a note.
    async fn begin<K: Namespaced>(self, app: &App) -> Result<Option<String>, Halted> {
        let Ok(Some(object)) = app.api.get_persistently::<PartialObjectMeta<K>>(self.object).await else {
            return Ok(None);
        };
        let (meta, process) = (&object.metadata, &app.created.to_string());
        let (count, uptime) =
            (interruption::deaths(meta, self.subject, process), app.now().duration_since(app.began()));
        interruption::may_try(count, uptime, &format!("{} {}", kind_name::<K>(), self.object), self.subject)?;
        let uid = meta.uid.clone().unwrap_or_default();
        self.note::<K>(app, &uid, json!(interruption::noted(meta, self.subject, process))).await;
        Ok(Some(uid))
    }

    async fn note<K: Namespaced>(self, app: &App, uid: &str, annotations: Value) {
        let change = json!({ "metadata": { "annotations": annotations } });
        let expect = Expect::same(uid);
        if let Err(error) =
            persistently(|| app.api.merge::<PartialObjectMeta<K>>(self.object, expect, change.clone())).await
        {
            tracing::debug!(%error, "the note about an attempt is not written");
        }
    }
}
