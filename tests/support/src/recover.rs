//! A person who runs `recover` against a simulation.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use oci_registry::{Credentials, Endpoint, OciError, RegistryClient};
use solar_api::ConnectSettings;
use solar_core::naming::object::ObjectName;
use solar_recover::{Options, Ports};

use crate::Simulation;

struct Person<'a> {
    sim: &'a Simulation,
    address: &'a str,
    registry: RegistryClient,
    said: RefCell<Vec<String>>,
}

impl Ports for Person<'_> {
    fn now(&self) -> Timestamp {
        self.sim.running.app.clock.wall_exact()
    }

    /// The person has no checkout.
    fn check_applied(&self, _: &BTreeSet<Arc<str>>) -> impl Future<Output = Result<(), String>> {
        std::future::ready(Ok(()))
    }

    fn check_login(&self, _: &ConnectSettings) -> Result<(), String> {
        Ok(())
    }

    /// The embedded API server has no accounts, so a login is `ADDRESS/KEY/TIME` as plain text.
    fn login(
        &self,
        _: &ObjectName,
        stated: &ConnectSettings,
        key: &str,
    ) -> impl Future<Output = Result<(String, Timestamp), String>> {
        let (address, now) = (stated.server.as_deref().unwrap_or(self.address), self.now());
        std::future::ready(Ok((format!("{address}/{key}/{now}"), now + Duration::from_hours(24))))
    }

    fn registries(&self) -> &RegistryClient {
        &self.registry
    }

    fn endpoint(&self, host: &str, _: &str, plain_http: bool) -> Result<Endpoint, String> {
        let login = Credentials::Basic { username: "solar".to_owned(), password: "solar-dev".to_owned() };
        Ok(Endpoint::anonymous(host, plain_http).with_credentials(login))
    }

    fn explain(&self, error: &OciError) -> String {
        error.to_string()
    }

    fn say(&self, line: &str) {
        self.said.borrow_mut().push(line.to_owned());
    }

    fn progress(&self, _: &'static str, done: usize, total: usize) {
        assert!(done <= total);
    }
}

/// Returns the options of the command without flags.
pub fn defaults() -> Options {
    Options { namespace: None, is_dry_run: false, timeout: Duration::from_mins(10), keep_bootstraps: None }
}

/// Runs `recover` for the management cluster at `address`, and returns whether it has succeeded, with its output.
pub async fn run(sim: &Simulation, address: &str, options: &Options) -> (bool, String) {
    let person = Person { sim, address, registry: sim.store.client("person"), said: RefCell::default() };
    let client = sim.server.client_for("person", "default");
    let summary = Box::pin(solar_recover::run(&client, &person, options, std::future::pending())).await;
    let (is_success, lines) = summary.map_or_else(|why| (false, vec![why]), |it| (it.is_success, it.lines));
    (is_success, [person.said.take(), lines].concat().join("\n"))
}
