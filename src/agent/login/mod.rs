//! Keeps the agent logged in: it reports a public key, and takes a new login that a bootstrap chart brings for that key.
//!
//! Nothing here depends on the present login, so it also works while the management cluster is gone.

mod offer;
pub(super) mod stored;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use kube::Client;
use kube::runtime::watcher;
use net_settings::pem;
use serde_json::{Value, json};
use solar_api::ReportedChart;
use solar_cluster::login::PrivateKey;
use solar_report::BOOTSTRAP;
use tokio::sync::{Notify, watch};

use self::offer::{Candidate, Offer, Verdict};
use self::stored::{Identity, Key, Stored};
use super::follow::{Listing, Source, follow};
use super::schedule::Retries;
use super::token::{self, account_uid_in};
use super::{Agent, Connect, ProblemLog, Program, channel, flux};
use crate::adapters::kubernetes::Cluster;

/// How often the agent looks at its Secret. It may not watch it.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const KEEP_KEY: &str = "keep a key for new logins";

/// What the report says about logins.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Reported {
    pub key: Option<String>,
    /// Why the login in the chart is ignored.
    pub ignored: Option<String>,
}

/// The agent's login to the management cluster.
pub(crate) struct Credentials {
    file: PathBuf,
    /// The Secret as it was last read.
    stored: watch::Sender<Option<Stored>>,
    /// The uid of the account that the reported key belongs to.
    key_account: watch::Sender<Option<String>>,
    /// Asks for a look at the Secret.
    is_outdated: Notify,
}

impl Credentials {
    /// Returns the login in the kubeconfig `file`.
    pub fn new(file: PathBuf) -> Arc<Self> {
        let (stored, key_account) = Default::default();
        Arc::new(Self { file, stored, key_account, is_outdated: Notify::new() })
    }

    /// Returns the function that connects to the management cluster.
    pub fn connect(self: &Arc<Self>) -> Connect {
        let this = self.clone();
        Arc::new(move || {
            let this = this.clone();
            async move { this.client().await }.boxed()
        })
    }

    fn read_file(&self) -> String {
        std::fs::read(&self.file).map(|bytes| pem::text(&bytes)).unwrap_or_default()
    }

    fn instead_of(&self, file: &str) -> Option<String> {
        self.stored.borrow().as_ref()?.instead_of(file).map(str::to_owned)
    }

    /// Returns the kubeconfig that counts.
    fn kubeconfig(&self) -> String {
        let file = self.read_file();
        self.instead_of(&file).unwrap_or(file)
    }

    async fn client(&self) -> Result<Client, String> {
        let file = self.read_file();
        let replacement = self.instead_of(&file);
        let account = account_uid_in(replacement.as_deref().unwrap_or(&file));
        // A revoked key must not be reported under the next account.
        if account.zip(self.key_account.borrow().clone()).is_some_and(|(used, of_key)| used != of_key) {
            self.is_outdated.notify_one();
            return Err("the kubeconfig has a new account".to_owned());
        }
        let cluster = match replacement {
            Some(kubeconfig) => Cluster::of_text(&kubeconfig, "the agent's Secret"),
            None => Cluster::find(Some(&self.file), None).await,
        };
        cluster.and_then(Cluster::client).map_err(|error| error.to_string())
    }
}

/// Runs `agent` forever, and starts it anew for each new login: a connection that works would stay with the former cluster.
pub(crate) async fn run(agent: &Agent, credentials: &Credentials, program: &Program) {
    let (offers, session) = (channel::<Offer>(), watch::Sender::new(None));
    let watch_offers = async {
        let _ = credentials.key_account.subscribe().wait_for(Option::is_some).await;
        let source = Source {
            connect: &agent.cluster,
            namespace: Some(&agent.flux_namespace),
            resource: flux::oci_repositories(),
            config: watcher::Config::default().fields(&format!("metadata.name={BOOTSTRAP}")),
        };
        follow(source, &offers, agent.rng("offers")).await;
    };
    let work = async {
        let mut sessions = session.subscribe();
        let _ = sessions.wait_for(Option::is_some).await;
        loop {
            tokio::select! {
                biased;
                _ = sessions.changed() => {}
                () = Box::pin(agent.run_in(program)) => {}
                () = Box::pin(token::keep_valid(agent, || credentials.kubeconfig())) => {}
            }
        }
    };
    let keeper = Keeper { agent, credentials, program, session: &session };
    tokio::join!(Box::pin(keeper.run(offers.subscribe())), Box::pin(watch_offers), work);
}

/// Keeps the key, and takes logins.
struct Keeper<'a> {
    agent: &'a Agent,
    credentials: &'a Credentials,
    program: &'a Program,
    /// Changes with each new login, but not with a renewed token.
    session: &'a watch::Sender<Option<Value>>,
}

impl Keeper<'_> {
    async fn run(&self, mut offers: watch::Receiver<Listing<Offer>>) {
        let (mut retries, mut log) = (Retries::new(self.agent.rng("logins")), ProblemLog::default());
        let mut offer = None;
        loop {
            // The last known offer stays while the watch fails.
            if let Listing::Current(found) = &*offers.borrow_and_update() {
                offer = found.get(BOOTSTRAP).and_then(|it| it.0.clone());
            }
            let file = self.credentials.read_file();
            let mut has_failed = !log.note(KEEP_KEY, self.refresh(&file).await);
            let own = self.publish(&file);
            if !has_failed {
                let verdict = offer.as_deref().zip(own).map(|(sealed, (stored, key))| {
                    let Identity { last_login, taken_at, .. } = stored.identity;
                    let last_login =
                        last_login.map(|it| [it, taken_at.unwrap_or_else(|| self.agent.clock.wall())]);
                    (offer::judge(sealed, &key, &self.agent.target, last_login), stored)
                });
                let ignored = match verdict {
                    None | Some((Verdict::Old, _)) => None,
                    Some((Verdict::Unusable(why), _)) => Some(why.to_owned()),
                    Some((Verdict::Try(candidate), stored)) => {
                        let failure = self.take(&candidate, &stored, &file).await.err();
                        has_failed = failure.is_some();
                        self.publish(&file);
                        failure
                    }
                };
                self.report_ignored(ignored);
            }
            let pause = if has_failed {
                retries.next_delay()
            } else {
                retries.reset();
                CHECK_INTERVAL
            };
            tokio::select! {
                biased;
                _ = offers.changed() => {}
                () = self.credentials.is_outdated.notified() => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Reads the Secret, and creates a key if the account has none.
    async fn refresh(&self, file: &str) -> Result<(), String> {
        let stored = Stored::read(self.agent).await?;
        self.credentials.stored.send_replace(stored.clone());
        if let Some(stored) = stored
            && let Key::Missing(account) = stored.key(file)
        {
            let identity = Identity {
                private_key: PrivateKey::generate().expose(),
                accounts: vec![account],
                last_login: None,
                ..stored.identity.clone()
            };
            self.credentials.stored.send_replace(Some(stored.with_identity(self.agent, &identity).await?));
            tracing::info!("created a key for new logins");
        }
        Ok(())
    }

    /// Tells the rest of the agent its key and its login. Returns the Secret and the key, if there is one.
    fn publish(&self, file: &str) -> Option<(Stored, PrivateKey)> {
        let stored = self.credentials.stored.borrow().clone();
        let kubeconfig = stored.as_ref().and_then(|it| it.instead_of(file)).unwrap_or(file);
        let (account, last_login) =
            (account_uid_in(kubeconfig), stored.as_ref().and_then(|it| it.identity.last_login));
        let session = Some(json!([token::address_in(kubeconfig), account, last_login]));
        let own = stored.and_then(|stored| match stored.key(file) {
            Key::Own(key) => Some((stored, key)),
            Key::Missing(_) | Key::Unrelated => None,
        });
        let key = own.as_ref().map(|(_, key)| key.public());
        self.credentials.key_account.send_replace(account.filter(|_| key.is_some()));
        self.program.login.send_if_modified(|it| replace(&mut it.key, key));
        self.session.send_if_modified(|it| replace(it, session));
        own
    }

    /// Stores `candidate` if it works. After each write, the key belongs to the stored kubeconfig, so the agent may stop anywhere.
    async fn take(&self, candidate: &Candidate, stored: &Stored, file: &str) -> Result<(), String> {
        let Self { agent, credentials, .. } = self;
        let kubeconfig = candidate.prove(&agent.target, &stored.kubeconfig).await?;
        let account = candidate.token.account_uid.clone();
        let mut identity = Identity {
            accounts: account_uid_in(&stored.kubeconfig).into_iter().chain([account.clone()]).collect(),
            replaced_file: Some(stored::checksum(file)),
            ..stored.identity.clone()
        };
        let stored =
            stored.with_identity(agent, &identity).await?.with_kubeconfig(agent, &kubeconfig).await?;
        (identity.accounts, identity.last_login) = (vec![account], Some(candidate.token.validity.issued));
        identity.taken_at = Some(agent.clock.wall());
        credentials.stored.send_replace(Some(stored.with_identity(agent, &identity).await?));
        tracing::info!("took the login in the bootstrap chart");
        Ok(())
    }

    fn report_ignored(&self, mut why: Option<String>) {
        if let Some(why) = &mut why {
            why.truncate(why.floor_char_boundary(ReportedChart::MAX_MESSAGE));
        }
        if self.program.login.send_if_modified(|it| replace(&mut it.ignored, why.clone()))
            && let Some(problem) = why
        {
            tracing::warn!(problem, "ignoring the login in the bootstrap chart; the present login stays");
        }
    }
}

/// Sets `place` to `value`, and returns whether that has changed it.
fn replace<T: PartialEq>(place: &mut T, value: T) -> bool {
    std::mem::replace(place, value) != *place
}
