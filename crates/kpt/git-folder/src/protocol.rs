//! The commands of git's wire protocol, in versions 2 and 0.

use std::collections::BTreeSet;

use gix_hash::ObjectId;

use crate::blocking;
use crate::error::{Error, ErrorKind, malformed};
use crate::http::Endpoint;
use crate::packets::{DELIMITER, FLUSH, Reply, line};

/// The capabilities that affect requests.
const KNOWN: [&str; 9] = [
    "multi_ack_detailed",
    "multi_ack",
    "shallow",
    "filter",
    "side-band-64k",
    "side-band",
    "ofs-delta",
    "no-progress",
    "object-format=sha256",
];

/// An object to fetch, with the objects that it refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Want {
    /// A commit or an annotated tag, without history.
    Commit(ObjectId),
    /// A tree above the folder.
    Parent(ObjectId),
    /// The tree of the folder. No filter applies to it.
    Folder(ObjectId),
}

/// A repository whose capabilities are known.
pub(crate) struct Remote<'a> {
    endpoint: Endpoint<'a>,
    is_v2: bool,
    capabilities: BTreeSet<&'static str>,
    /// The refs that version 0 sends with its capabilities.
    refs: Option<Reply>,
}

impl<'a> Remote<'a> {
    pub(crate) async fn connect(mut endpoint: Endpoint<'a>) -> Result<Self, Error> {
        let reply = endpoint.advertisement().await?;
        let (is_v2, capabilities, refs) = blocking::run(move |cancellation| {
            let (mut is_v2, mut capabilities) = (false, BTreeSet::new());
            reply.lines(cancellation, |text| {
                is_v2 |= text == "version 2";
                let words = match text.split_once('\0') {
                    Some((_, words)) => words,
                    None if is_v2 => text.strip_prefix("fetch=").unwrap_or(text),
                    None => return,
                };
                capabilities
                    .extend(words.split(' ').filter_map(|word| KNOWN.into_iter().find(|it| *it == word)));
            })?;
            Ok((is_v2, capabilities, (!is_v2).then_some(reply)))
        })
        .await?;
        if capabilities.contains("object-format=sha256") {
            return Err(ErrorKind::Invalid.because(format!(
                "Git repository `{}` uses SHA-256 object IDs, which are not supported. Use a SHA-1 repository.",
                endpoint.name()
            )));
        }
        Ok(Self { endpoint, is_v2, capabilities, refs })
    }

    /// Returns the URL of the repository for a message.
    pub(crate) fn name(&self) -> String {
        self.endpoint.name()
    }

    /// Returns whether the server offers filters. Version 0 does not count: it rarely serves single trees.
    pub(crate) fn has_filters(&self) -> bool {
        self.is_v2 && self.capabilities.contains("filter")
    }

    /// Returns the object of the first of `candidates` that exists. Call it only once.
    pub(crate) async fn resolve(&mut self, candidates: Vec<String>) -> Result<Option<ObjectId>, Error> {
        let refs = if let Some(refs) = self.refs.take() {
            refs
        } else {
            let prefixes = candidates.iter().map(|name| format!("ref-prefix {name}"));
            self.endpoint.upload_pack(&command("ls-refs", prefixes), true).await?
        };
        blocking::run(move |cancellation| {
            let mut found = vec![None; candidates.len()];
            refs.lines(cancellation, |text| {
                let mut words = text.split([' ', '\0']);
                if let (Some(id), Some(name)) = (words.next(), words.next())
                    && let Some(rank) = candidates.iter().position(|it| it == name)
                {
                    found[rank] = Some(ObjectId::from_hex(id.as_bytes()).ok());
                }
            })?;
            let first = found.into_iter().flatten().next();
            first.map(|id| id.ok_or_else(|| malformed("an invalid object ID"))).transpose()
        })
        .await
    }

    /// Requests a pack.
    pub(crate) async fn fetch(&mut self, want: Want, filter: Option<&str>) -> Result<Reply, Error> {
        let (Want::Commit(id) | Want::Parent(id) | Want::Folder(id)) = want;
        let is_shallow = matches!(want, Want::Commit(_)) && self.capabilities.contains("shallow");
        let deepen = is_shallow.then_some("deepen 1");
        let body = if self.is_v2 {
            let mut arguments = vec![format!("want {id}"), "ofs-delta".into(), "no-progress".into()];
            arguments.extend(deepen.map(String::from));
            arguments.extend(filter.filter(|_| want != Want::Folder(id)).map(|it| format!("filter {it}")));
            arguments.push("done".into());
            command("fetch", arguments)
        } else {
            let is_offered = |name: &&str| self.capabilities.contains(*name);
            let band = ["side-band-64k", "side-band"].into_iter().find(is_offered).ok_or_else(|| {
                ErrorKind::Invalid.because("The git server lacks the capability `side-band`. Upgrade it.")
            })?;
            let others = ["shallow", "ofs-delta", "no-progress"].into_iter().filter(is_offered);
            // Nothing is negotiated, but Azure DevOps refuses a client without either.
            let acknowledgments = ["multi_ack_detailed", "multi_ack"].into_iter().find(is_offered);
            let selected: Vec<_> = acknowledgments.into_iter().chain([band]).chain(others).collect();
            let want = line(&format!("want {id} {}", selected.join(" ")));
            [want, deepen.map(line).unwrap_or_default(), FLUSH.into(), line("done")].concat()
        };
        self.endpoint.upload_pack(&body, self.is_v2).await
    }
}

/// Encodes a command of version 2.
fn command(name: &str, arguments: impl IntoIterator<Item = String>) -> String {
    let arguments: String = arguments.into_iter().map(|it| line(&it)).collect();
    format!("{}{DELIMITER}{arguments}{FLUSH}", line(&format!("command={name}")))
}
