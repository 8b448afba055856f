//! The flags that `run` and `dev` share, and the parsers of their values.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::PossibleValue;
use clap::{Args, ValueEnum};
use solar_core::naming::labels;
use solar_core::relations::share::Share;
use solar_terminal::duration;

use crate::actors::root::kinds::{ALL, CONTROLLERS, Controller};
use crate::actors::shared::app::Options;
use crate::cli::args::function_runner::FunctionRunnerArgs;
use crate::cli::args::values::{more_than_zero, namespace};
use crate::http::address::ListenAddress;
use crate::http::endpoints::{Port, Settings};
use crate::http::tls::CertificateFiles;
use crate::telemetry::LogFormat;

/// The controllers that produce charts: none of them works without the other two.
const CHARTS: [&str; 3] = ["Target", "RenderTask", "RenderArtifact"];

impl ValueEnum for Controller {
    fn value_variants<'a>() -> &'a [Self] {
        CONTROLLERS
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new(self.0).help(self.1))
    }
}

/// How the controller works.
#[derive(Clone, Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct ControllerArgs {
    /// Controllers to run, separated by commas; all but PackageRevision and Component by default, and all in `dev`. Use it to migrate
    /// from another controller, such as SolAr, one kind at a time
    #[arg(long, value_delimiter = ',', ignore_case = true, value_name = "KIND")]
    pub controllers: Vec<Controller>,
    /// Namespaces to watch, separated by commas; all by default. Each namespace needs one connection per kind
    #[arg(long, value_delimiter = ',', value_parser = namespace, value_name = "NAMESPACE")]
    pub watch_namespace: Vec<String>,
    /// Create ComponentVersions for the components and charts in registries; always on in `dev`. Leave it off while SolAr's
    /// own discovery runs
    #[arg(long)]
    pub discovery: bool,
    /// Keys of labels, separated by commas, that are copied from a Target, Profile or PackageRevision to the objects that
    /// are created for it. Use it if a policy of the cluster demands a label
    #[arg(long, value_delimiter = ',', value_parser = label_key, value_name = "KEY")]
    pub inherit_labels: Vec<String>,
    /// Maximum number of concurrent reconciles; 0 means no limit
    #[arg(long, default_value_t = Options::default().max_concurrent_reconciles, value_name = "NUMBER")]
    pub max_concurrent_reconciles: usize,
    /// Maximum number of charts and packages that are rendered at once; 0 means no limit
    #[arg(long, default_value_t = Options::default().max_concurrent_renders, value_name = "NUMBER")]
    pub max_concurrent_renders: usize,
    /// Memory budget for processing untrusted input: OCM descriptors, templates, archives, git packs, kpt functions and large values.
    /// A single job can use at most 9/16 of it. Set it to about half of the container's memory limit
    #[arg(long, default_value = "256Mi", value_parser = memory, value_name = "SIZE")]
    pub input_memory: usize,
    /// Time limit for rendering and pushing one chart, or for rendering one package
    #[arg(long, default_value = "5m", value_parser = more_than_zero, value_name = "DURATION")]
    pub render_timeout: Duration,
    /// Delay before a chart that found no free render slot is tried again
    #[arg(long, default_value = "2s", value_parser = more_than_zero, value_name = "DURATION")]
    pub render_requeue_delay: Duration,
    /// Require a RegistryBinding for every registry host that a Target pulls from. By default, clusters pull anonymously from a host
    /// without one
    #[arg(long)]
    pub registry_binding_strict: bool,
    /// How long a replaced chart stays in the registry, for clusters that have not fetched the new bootstrap chart yet;
    /// 1h by default, 0s in `dev`
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    pub stale_grace: Option<Duration>,
    /// Number of earlier bootstrap versions of a Target that stay in the registry with all their charts, for rollbacks; 3
    /// by default, 0 in `dev`
    #[arg(long, value_name = "NUMBER")]
    pub keep_bootstraps: Option<usize>,
    /// How long a Release must stay unbound from a Target before its workload is uninstalled. Charts also keep their pull Secret for
    /// this long after a RegistryBinding is deleted. This gives a renamed or restored binding time to return. Edits of Targets rest
    /// this long before they pass the stages; 2m by default, 0s in `dev`
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    pub removal_delay: Option<Duration>,
    /// Default for a Release's `spec.maxUninstalls`: how many Targets may uninstall its workload within an hour, such as 2 or 10%.
    /// Further uninstalls wait for `confirm-removal`; by default 0 for a Release with `spec.targetSelector`, and no limit for others
    #[arg(long, value_name = "COUNT")]
    pub max_uninstalls: Option<Share>,
    /// How long to wait for the first RenderBinding of a RenderArtifact before the artifact is deleted. The wait is 12 times as long
    /// if its status has no digest, as after a restore
    #[arg(long, default_value = "5m", value_parser = duration, value_name = "DURATION")]
    pub unbound_grace: Duration,
    /// How often to check that each pushed chart is still in the registry; 0s turns the check off
    #[arg(long, default_value = "6h", value_parser = duration, value_name = "DURATION")]
    pub artifact_check_interval: Duration,
    /// Interval at which each Registry is checked; 0s turns the checks off
    #[arg(long, default_value = "1h", value_parser = duration, value_name = "DURATION")]
    pub registry_check_interval: Duration,
    /// How often to check that each ComponentVersion's OCM descriptor is still in its registry; at most 10 checks start per second
    #[arg(long, default_value = "5m", value_parser = a_second_or_more, value_name = "DURATION")]
    pub componentversion_availability_interval: Duration,
    /// How long a ComponentVersion's OCM descriptor must be missing before its condition Available becomes False; 15m by default,
    /// 10s in `dev`
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    pub componentversion_availability_grace: Option<Duration>,
    /// How long a new process or leader waits before it deletes registry tags, because requests of the previous one may still arrive;
    /// 30s by default, 0s in `dev`
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    pub takeover_wait: Option<Duration>,
    /// Time limit for a graceful shutdown: running renders and reconciles finish, then queued Kubernetes events are
    /// written; 20s by default, 1s in `dev`
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    pub shutdown_grace: Option<Duration>,
    /// Number of threads for actors; 0 means one per core
    #[arg(long, default_value_t = 0, value_name = "NUMBER", value_parser = threads)]
    pub actor_threads: usize,
    /// PEM file with a certificate authority to trust for registries, in addition to those of the system
    #[arg(long, value_name = "FILE")]
    pub registry_ca_file: Option<PathBuf>,
    /// Git hosts that packages may be cloned from, separated by commas: HOST, HOST:PORT or *.DOMAIN. Redirects must also lead to one
    /// of them. By default, no host is allowed
    #[arg(long, value_delimiter = ',', value_name = "HOST")]
    pub git_allowed_hosts: Vec<String>,
    /// PEM file with a certificate authority to trust for git servers, in addition to those of the system
    #[arg(long, value_name = "FILE")]
    pub git_ca_file: Option<PathBuf>,
    /// Functions of packages that are not built in.
    #[command(flatten)]
    pub function_runner: FunctionRunnerArgs,
    /// Address for /healthz and /readyz: HOST:PORT, :PORT for all interfaces, or off; :8081 by default, off in `dev`
    #[arg(long, value_parser = address_or_off, value_name = "ADDRESS")]
    pub health_bind_address: Option<ListenAddress>,
    /// Address for /metrics: HOST:PORT, :PORT for all interfaces, or off; :8080 by default, a free loopback port in `dev`
    #[arg(long, value_parser = address_or_off, value_name = "ADDRESS")]
    pub metrics_bind_address: Option<ListenAddress>,
    /// Add the namespace, name and state of each Release to the metrics, for alerts that reach its team
    #[arg(long)]
    pub metrics_per_release: bool,
    /// Add the revisions that have just become stable, failed or begun to wait for an approval to the metrics, for messages in a chat
    #[arg(long)]
    pub metrics_announcements: bool,
    /// Serve /metrics over TLS, and only to clients with a token whose user has the permission to get the URL /metrics.
    /// Needs --metrics-cert-file and --metrics-key-file
    #[arg(long)]
    pub metrics_secure: bool,
    /// PEM file with the certificate for --metrics-secure. A new certificate needs no restart
    #[arg(long, value_name = "FILE")]
    pub metrics_cert_file: Option<PathBuf>,
    /// PEM file with the private key for --metrics-secure
    #[arg(long, value_name = "FILE")]
    pub metrics_key_file: Option<PathBuf>,
    /// Address for /debug, which shows what is stuck and why: HOST:PORT, or off; 127.0.0.1:8082 by default, a free port in
    /// `dev`. An address that other machines can reach needs --metrics-secure, and clients need a token
    #[arg(long, value_parser = address_or_off, value_name = "ADDRESS")]
    pub debug_bind_address: Option<ListenAddress>,
    /// Address on which --discovery receives webhooks from registries: HOST:PORT, :PORT for all interfaces, or off; :8083 by default,
    /// a free port in `dev`
    #[arg(long, value_parser = address_or_off, value_name = "ADDRESS")]
    pub webhook_bind_address: Option<ListenAddress>,
    /// Format of the log lines on standard error. The variable SOLAR_LOG sets the levels, for example
    /// solar_controller=debug
    #[arg(long, default_value = "text", value_name = "FORMAT")]
    pub log_format: LogFormat,
}

impl ControllerArgs {
    /// Fills in the defaults of `dev`. No earlier request can reach its registry, which starts with the process. No
    /// cluster fetches charts from it, so replaced charts are deleted at once. Neither Ctrl-C nor the wait for a missing
    /// descriptor should take long.
    pub fn with_dev_defaults(mut self) -> Self {
        self.takeover_wait.get_or_insert(Duration::ZERO);
        self.stale_grace.get_or_insert(Duration::ZERO);
        self.keep_bootstraps.get_or_insert(0);
        self.removal_delay.get_or_insert(Duration::ZERO);
        self.shutdown_grace.get_or_insert(Duration::from_secs(1));
        self.componentversion_availability_grace.get_or_insert(Duration::from_secs(10));
        if self.controllers.is_empty() {
            self.controllers = vec![ALL];
        }
        self.discovery = true;
        self.webhook_bind_address.get_or_insert_with(|| ListenAddress::loopback(0));
        self.health_bind_address.get_or_insert_with(ListenAddress::off);
        self.metrics_bind_address.get_or_insert_with(|| ListenAddress::loopback(0));
        self.debug_bind_address.get_or_insert_with(|| ListenAddress::loopback(0));
        self
    }

    /// Checks that the flags fit together.
    ///
    /// # Errors
    /// Names the flags that do not, and the fix.
    pub fn check(&self) -> Result<(), String> {
        let chosen = |name: &&str| self.controllers.iter().any(|it| it.0 == *name || *it == ALL);
        if CHARTS.iter().any(chosen)
            && let Some(missing) = CHARTS.into_iter().find(|name| !chosen(name))
        {
            return Err(format!(
                "--controllers: Target, RenderTask and RenderArtifact run only together, and {missing} is \
                 missing: name all three or none of them"
            ));
        }
        let files = [&self.metrics_cert_file, &self.metrics_key_file];
        if files.iter().any(|file| file.is_some() != self.metrics_secure) {
            let flags = "--metrics-secure, --metrics-cert-file and --metrics-key-file";
            return Err(format!("{flags} only work together: set all three or none"));
        }
        let mut addresses = self.addresses().to_vec();
        if self.debug_bind_address.is_none() {
            // The default address of the debug pages is not checked for conflicts. The other servers open their ports first, and
            // the debug pages give way to them.
            addresses.pop();
        }
        for (at, (second, address)) in addresses.iter().enumerate() {
            if let Some((first, _)) = addresses[..at].iter().find(|(_, other)| other.overlaps(address)) {
                return Err(format!(
                    "{first} and {second} are both {address}: give each its own port, or off"
                ));
            }
        }
        if self.is_debug_remote() && !self.metrics_secure {
            return Err(format!(
                "--debug-bind-address: other machines can reach {}, and would see names and errors without a \
                 password: give a loopback address such as 127.0.0.1:8082, and connect with `kubectl \
                 port-forward`; or set --metrics-secure",
                self.debug_address()
            ));
        }
        Ok(())
    }

    /// Returns the addresses for health, metrics, webhooks and the debug pages, with their flags.
    fn addresses(&self) -> [(&'static str, ListenAddress); 4] {
        let webhook =
            self.webhook_bind_address.clone().unwrap_or_else(|| ListenAddress::all_interfaces(8083));
        let [health, metrics] = [(&self.health_bind_address, 8081), (&self.metrics_bind_address, 8080)]
            .map(|(address, port)| address.clone().unwrap_or_else(|| ListenAddress::all_interfaces(port)));
        [
            ("--health-bind-address", health),
            ("--metrics-bind-address", metrics),
            ("--webhook-bind-address", if self.discovery { webhook } else { ListenAddress::off() }),
            ("--debug-bind-address", self.debug_address()),
        ]
    }

    /// Returns the settings of the HTTP ports. An address that the user chose has no substitute.
    pub fn endpoints(&self) -> Settings {
        let [health, metrics, webhook, debug] = self.addresses();
        let port = |(flag, address), chosen: &Option<ListenAddress>, free| Port {
            flag,
            address,
            substitute: chosen.is_none().then_some(free),
        };
        Settings {
            health: port(health, &self.health_bind_address, ListenAddress::all_interfaces(0)),
            metrics: port(metrics, &self.metrics_bind_address, ListenAddress::all_interfaces(0)),
            debug: port(debug, &self.debug_bind_address, ListenAddress::loopback(0)),
            webhook: Port { flag: webhook.0, address: webhook.1, substitute: None },
            certificate: self.metrics_certificate(),
        }
    }

    fn debug_address(&self) -> ListenAddress {
        self.debug_bind_address.clone().unwrap_or_else(|| ListenAddress::loopback(8082))
    }

    /// The files of the certificate for the metrics, if they are protected.
    fn metrics_certificate(&self) -> Option<CertificateFiles> {
        let files = (self.metrics_cert_file.clone(), self.metrics_key_file.clone());
        let (Some(certificate), Some(key)) = files else { return None };
        self.metrics_secure.then_some(CertificateFiles { certificate, key })
    }

    /// Whether other machines can reach the debug pages.
    pub fn is_debug_remote(&self) -> bool {
        !self.debug_address().is_loopback()
    }

    /// The namespaces to watch, sorted and without duplicates; `None` means all.
    pub fn namespaces(&self) -> Option<Vec<Arc<str>>> {
        let names: BTreeSet<&str> = self.watch_namespace.iter().map(String::as_str).collect();
        (!names.is_empty()).then(|| names.into_iter().map(Arc::from).collect())
    }

    /// Returns the git client, unless no host is allowed.
    ///
    /// # Errors
    /// Says why a host or the CA file cannot be used.
    pub fn git(&self) -> Result<Option<git_folder::Client>, String> {
        let hosts: Vec<_> = self.git_allowed_hosts.iter().filter(|host| !host.is_empty()).cloned().collect();
        // The API server stores no more than this.
        let limits =
            git_folder::Limits { size: 3 << 20, download: 32 << 20, ..git_folder::Limits::default() };
        let options = git_folder::Options {
            hosts: git_folder::Hosts::Only(hosts.clone()),
            allows_http: false,
            ca_file: self.git_ca_file.clone(),
            limits,
        };
        let client = (!hosts.is_empty()).then(|| git_folder::Client::new(options)).transpose();
        client.map_err(|error| format!("--git-allowed-hosts, --git-ca-file: {error}"))
    }

    /// Converts the flags to options.
    pub fn options(&self) -> Options {
        let mut options = Options {
            max_concurrent_reconciles: self.max_concurrent_reconciles,
            max_concurrent_renders: self.max_concurrent_renders,
            input_memory: self.input_memory,
            render_timeout: self.render_timeout,
            render_requeue_delay: self.render_requeue_delay,
            actor_threads: self.actor_threads,
            discovery: self.discovery,
            inherit_labels: self.inherit_labels.clone(),
            metrics_per_release: self.metrics_per_release,
            metrics_announcements: self.metrics_announcements,
            ..Options::default()
        };
        if !self.controllers.is_empty() {
            let actors = self.controllers.iter().flat_map(Controller::actors);
            options.controllers = Some(actors.collect());
        }
        options.takeover_wait = self.takeover_wait.unwrap_or(options.takeover_wait);
        options.shutdown_grace = self.shutdown_grace.unwrap_or(options.shutdown_grace);
        options.target.strict = self.registry_binding_strict;
        options.target.stale_grace = self.stale_grace.unwrap_or(options.target.stale_grace);
        options.target.keep_bootstraps = self.keep_bootstraps.unwrap_or(options.target.keep_bootstraps);
        options.target.removal_delay = self.removal_delay.unwrap_or(options.target.removal_delay);
        options.target.max_uninstalls = self.max_uninstalls;
        options.target.watched = self.namespaces();
        options.artifact.unbound_grace = self.unbound_grace;
        let unless_off = |interval: Duration| (!interval.is_zero()).then_some(interval);
        options.artifact.check_interval = unless_off(self.artifact_check_interval);
        options.registry_check_interval = unless_off(self.registry_check_interval);
        options.availability.interval = self.componentversion_availability_interval;
        options.availability.grace =
            self.componentversion_availability_grace.unwrap_or(options.availability.grace);
        options
    }
}

/// Parses the address of a server that can be turned off.
fn address_or_off(text: &str) -> Result<ListenAddress, String> {
    if ["off", "0"].contains(&text) { Ok(ListenAddress::off()) } else { text.parse() }
}

/// Parses an interval between requests.
fn a_second_or_more(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        short if short < Duration::from_secs(1) => Err("it must be a second or more, such as 5m".to_owned()),
        duration => Ok(duration),
    }
}

/// Parses the key of a label.
fn label_key(text: &str) -> Result<String, String> {
    if labels::is_key(text) {
        Ok(text.to_owned())
    } else {
        Err(format!(
            "{text:?} is not the key of a label: write it like team or example.com/team, without a value"
        ))
    }
}

/// Parses an amount of memory as Kubernetes writes it.
fn memory(text: &str) -> Result<usize, String> {
    let units = [("Mi", 1_usize << 20), ("Gi", 1 << 30), ("M", 1_000_000), ("G", 1_000_000_000)];
    let bytes = units
        .into_iter()
        .find_map(|(unit, factor)| text.strip_suffix(unit)?.parse::<usize>().ok()?.checked_mul(factor));
    bytes
        .filter(|bytes| *bytes >= 64 << 20)
        .ok_or_else(|| format!("{text:?} is not a size of at least 64Mi, such as 256Mi or 1Gi"))
}

/// A higher number is a typo: no machine has as many cores.
const MAX_THREADS: usize = 1_024;

/// Parses a number of threads.
fn threads(text: &str) -> Result<usize, String> {
    let threads = text.parse::<usize>().ok().filter(|threads| *threads <= MAX_THREADS);
    threads.ok_or_else(|| format!("{text:?} is not a number of threads from 0 to {MAX_THREADS}"))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::actors::root::kinds::all_actors;
    use crate::cli::{Cli, Command};

    /// Parses flags of `run`.
    fn flags(given: &[&str]) -> ControllerArgs {
        let cli = Cli::try_parse_from(["solar-controller", "run"].iter().chain(given)).unwrap();
        let Command::Run(run) = cli.command else { panic!("another command") };
        run.controller
    }

    /// Returns the error message for these flags.
    fn problem(given: &[&str]) -> String {
        flags(given).check().err().unwrap_or_default()
    }

    #[test]
    fn an_address_is_off_or_says_what_is_wrong_with_it() {
        assert_eq!(["off", "0"].map(address_or_off), [Ok(ListenAddress::off()), Ok(ListenAddress::off())]);
        for (text, expected) in [
            ("8081", "write it like"),
            ("localhost:http", "the port must be"),
            (":65536", "the port must be"),
            ("[::1:80", "write it like"),
        ] {
            let error = address_or_off(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn two_servers_need_two_addresses() {
        let problem = |health: &str, metrics: &str| {
            problem(&["--health-bind-address", health, "--metrics-bind-address", metrics])
        };
        for (health, metrics) in
            [(":8080", ":8080"), ("127.0.0.1:8080", "0.0.0.0:8080"), ("127.0.0.1:8080", "localhost:8080")]
        {
            let problem = problem(health, metrics);
            assert!(problem.contains("give each its own port"), "{health} {metrics}: {problem}");
        }
        for (health, metrics) in
            [("127.0.0.1:8080", "127.0.0.2:8080"), (":0", ":0"), ("off", "off"), (":8082", "off")]
        {
            assert_eq!(problem(health, metrics), "");
        }
        let chosen = flags(&["--health-bind-address=:8082", "--debug-bind-address=127.0.0.1:8082"]);
        assert!(chosen.check().unwrap_err().contains("give each its own port"));
        let taken = flags(&["--health-bind-address=:8080"]);
        let expected =
            "--health-bind-address and --metrics-bind-address are both :8080: give each its own port, or off";
        assert_eq!(taken.check(), Err(expected.to_owned()));
        assert_eq!(taken.with_dev_defaults().check(), Ok(()));
    }

    #[test]
    fn a_flag_wins_over_the_defaults_of_dev() {
        let chosen = |flags: ControllerArgs| {
            (flags.endpoints().metrics.address.to_string(), flags.options().availability.grace.as_secs())
        };
        assert_eq!(chosen(flags(&[])), (":8080".to_owned(), 900));
        assert_eq!(chosen(flags(&[]).with_dev_defaults()), ("127.0.0.1:0".to_owned(), 10));
        let given = flags(&["--metrics-bind-address=:9000", "--componentversion-availability-grace=15m"]);
        assert_eq!(chosen(given.with_dev_defaults()), (":9000".to_owned(), 900));
    }

    #[test]
    fn other_machines_reach_the_debug_pages_only_with_a_token() {
        for address in ["127.0.0.1:0", "127.1.2.3:0", "[::1]:0", "localhost:0", "off"] {
            assert_eq!(problem(&["--debug-bind-address", address]), "", "{address}");
        }
        for address in [":0", "0.0.0.0:0", "[::]:0", "10.0.0.1:0"] {
            let debug = ["--debug-bind-address", address];
            assert!(
                problem(&debug).starts_with("--debug-bind-address: other machines can reach"),
                "{address}"
            );
            let secure = ["--metrics-secure", "--metrics-cert-file=tls.pem", "--metrics-key-file=tls.pem"];
            let protected = flags(&[&debug[..], &secure].concat());
            assert!(protected.check().is_ok() && protected.is_debug_remote(), "{address}");
        }
    }

    #[test]
    fn the_controllers_that_produce_charts_run_only_together() {
        for valid in [
            &[][..],
            &["--controllers=Release,Protection"],
            &["--controllers=Target,RenderTask,RenderArtifact"],
        ] {
            assert_eq!(problem(valid), "");
        }
        let apart = problem(&["--controllers=Target,RenderArtifact"]);
        assert!(apart.contains("and RenderTask is missing"), "{apart}");
    }

    #[test]
    fn all_controllers_stand_for_all_kinds_of_actors() {
        let named: BTreeSet<_> =
            CONTROLLERS.iter().filter(|it| **it != ALL).flat_map(Controller::actors).collect();
        assert_eq!(named, all_actors());
        let flags = flags(&["--controllers=all"]);
        assert_eq!(flags.options().controllers, Some(named));
    }

    #[test]
    fn the_flags_for_protected_metrics_only_work_together() {
        let all = ["--metrics-secure", "--metrics-cert-file=tls.pem", "--metrics-key-file=tls.pem"];
        for (given, is_valid) in [
            (&[][..], true),
            (&all, true),
            (&all[..1], false),
            (&all[..2], false),
            (&all[1..], false),
            (&all[2..], false),
        ] {
            let flags = flags(given);
            assert_eq!(flags.check().is_ok(), is_valid, "{given:?}");
            assert_eq!(flags.metrics_certificate().is_some(), given.len() == 3);
        }
    }

    #[test]
    fn a_repeated_flag_overrides_the_earlier_value() {
        let flags =
            flags(&["--log-format=json", "--metrics-secure", "--log-format=text", "--metrics-secure"]);
        assert_eq!((flags.log_format, flags.metrics_secure), (LogFormat::Text, true));
    }

    #[test]
    fn inherited_labels_are_a_list_of_keys() {
        assert_eq!(flags(&["--inherit-labels=team,a.io/b"]).options().inherit_labels, ["team", "a.io/b"]);
        assert!(Cli::try_parse_from(["solar-controller", "run", "--inherit-labels=team=web"]).is_err());
    }

    #[test]
    fn namespaces_are_dns_labels() {
        for good in ["a", "fleet", "a-1", &"a".repeat(63)] {
            assert!(namespace(good).is_ok(), "{good}");
        }
        for bad in ["", "Fleet", "-a", "a-", "a.b", "a b", &"a".repeat(64)] {
            assert!(namespace(bad).is_err(), "{bad}");
        }
    }
}
