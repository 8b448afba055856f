//! The settings of a connected cluster. They are read from its objects, so they are also known if its Target has no record of them.

use std::time::Duration;

use clap::ValueEnum;
use k8s_openapi::api::core::v1::{Container, PodSpec, Toleration};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use solar_api::ConnectSettings;

use super::ConnectClusterArgs;
use crate::agent::token::{self, NAME, Token};
use crate::cli::clusters::agent::account::DEFAULT_DURATION;
use crate::cli::clusters::agent::options::AgentOptions;

/// Stands for the login in an address.
pub(super) const HIDDEN: &str = "(hidden)@";

/// A setting that a cluster keeps, named like its flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[allow(missing_docs, reason = "the flags describe them")]
pub enum Setting {
    Server,
    ServerCa,
    Proxy,
    Duration,
    Permanent,
    Interval,
    ServiceAccount,
    AgentImage,
    ReadOnly,
    AgentToleration,
    AgentNodeSelector,
    AgentMayRead,
}

impl Setting {
    fn name(self) -> String {
        self.to_possible_value().map(|it| it.get_name().to_owned()).unwrap_or_default()
    }
}

/// What the management cluster knows about the agent's present login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    /// Nothing shows that it is from another management cluster.
    Plausible,
    /// Its account does not exist here.
    Unknown,
}

/// The objects of a cluster that hold its settings.
#[derive(Default)]
pub(super) struct Installed {
    /// The OCIRepository `bootstrap`.
    pub source: Option<Value>,
    /// The HelmRelease `bootstrap`.
    pub release: Option<Value>,
    /// The Pod template of the agent.
    pub pod: Option<PodSpec>,
    /// The kubeconfig of the agent.
    pub kubeconfig: Option<String>,
    /// The resources that the agent has further roles for.
    pub may_read: Vec<(String, String)>,
}

impl Installed {
    /// Returns the agent's container.
    pub fn agent(&self) -> Option<&Container> {
        let containers = &self.pod.as_ref()?.containers;
        containers.iter().find(|it| it.name == "agent").or(containers.first())
    }

    /// Returns how the agent reaches the management cluster, if its kubeconfig can be read.
    pub fn address(&self) -> Option<kube::config::Cluster> {
        token::address_in(self.kubeconfig.as_deref()?)
    }

    /// Returns whether the object that holds `setting` exists.
    fn holds(&self, setting: Setting) -> bool {
        use Setting as S;
        match setting {
            S::Server | S::ServerCa | S::Proxy | S::Duration | S::Permanent => self.address().is_some(),
            S::Interval => self.source.is_some(),
            S::ServiceAccount => self.release.is_some(),
            S::AgentImage | S::ReadOnly | S::AgentToleration | S::AgentNodeSelector => self.pod.is_some(),
            S::AgentMayRead => self.pod.is_some() || !self.may_read.is_empty(),
        }
    }
}

/// The value of each [`Setting`]. It has no `Debug`, because the proxy may have a password.
#[derive(Clone)]
pub(super) struct Settings {
    /// How the agent reaches the management cluster.
    pub address: kube::config::Cluster,
    pub duration: Duration,
    pub permanent: bool,
    pub interval: String,
    pub service_account: Option<String>,
    /// `None` if neither the cluster nor the controller shows one.
    pub image: Option<String>,
    pub read_only: bool,
    pub agent: AgentOptions,
}

impl Settings {
    /// Returns the settings of a new cluster. `address` is from the user's kubeconfig, and `image` is the controller's.
    pub fn defaults(address: kube::config::Cluster, image: Option<String>) -> Self {
        Self {
            address,
            duration: DEFAULT_DURATION,
            permanent: false,
            interval: "1m".to_owned(),
            service_account: None,
            image,
            read_only: false,
            agent: AgentOptions::default(),
        }
    }

    /// Returns the settings in the `installed` objects, and the `defaults` for the objects that are missing.
    pub fn of(installed: &Installed, defaults: &Self) -> Self {
        let text =
            |object: &Option<Value>, pointer| Some(object.as_ref()?.pointer(pointer)?.as_str()?.to_owned());
        let (kubeconfig, agent) = (installed.kubeconfig.as_deref().unwrap_or_default(), installed.agent());
        let pod = installed.pod.clone().unwrap_or_default();
        Self {
            // The address also stays if it came from the user's kubeconfig, because the next kubeconfig may use a tunnel.
            address: installed.address().unwrap_or_else(|| defaults.address.clone()),
            duration: Token::of_kubeconfig(kubeconfig)
                .map_or(defaults.duration, |it| it.validity.lifetime().unsigned_abs()),
            permanent: token::is_permanent_in(kubeconfig),
            interval: text(&installed.source, "/spec/interval").unwrap_or_else(|| defaults.interval.clone()),
            service_account: text(&installed.release, "/spec/values/serviceAccountName"),
            image: agent.and_then(|it| it.image.clone()).or_else(|| defaults.image.clone()),
            read_only: agent.is_some_and(|it| it.args.iter().flatten().any(|flag| flag == "--read-only")),
            agent: AgentOptions {
                tolerations: pod.tolerations.unwrap_or_default(),
                node_selector: pod.node_selector.into_iter().flatten().collect(),
                may_read: installed.may_read.clone(),
            },
        }
    }

    /// Returns these settings after `--reset`, with those that the Target has `stated`, and then with the other flags.
    ///
    /// # Errors
    /// If a value cannot be used, or if the address may be that of another management cluster.
    pub fn with(
        &self,
        stated: &ConnectSettings,
        args: &ConnectClusterArgs,
        defaults: &Self,
        login: Login,
    ) -> Result<Self, String> {
        let mut kept = self.clone();
        args.reset.iter().for_each(|setting| kept.take(*setting, defaults));
        if self.has_outdated_ca(stated, args, defaults, login)? {
            kept.take(Setting::ServerCa, defaults);
            kept.address.tls_server_name.clone_from(&defaults.address.tls_server_name);
        }
        kept.take_stated(stated)?;
        let (access, given) = (&args.access, &args.agent_options);
        if !given.tolerations.is_empty() {
            kept.agent.tolerations.clone_from(&given.tolerations);
        }
        if !given.node_selector.is_empty() {
            kept.agent.node_selector.clone_from(&given.node_selector);
            kept.agent.node_selector.sort();
        }
        kept.agent.may_read.extend(given.may_read.iter().cloned());
        kept.agent.may_read.sort();
        kept.agent.may_read.dedup();
        Ok(Self {
            address: access.applied_to(kept.address)?,
            duration: access.duration.unwrap_or(kept.duration),
            permanent: access.permanent || kept.permanent && access.duration.is_none(),
            interval: args.interval.clone().unwrap_or(kept.interval),
            service_account: args.service_account.clone().or(kept.service_account),
            image: args.agent_image.clone().or(kept.image),
            read_only: args.read_only || kept.read_only,
            agent: kept.agent,
        })
    }

    /// Returns whether the CA of the user's kubeconfig replaces this one. A CA belongs to one address of one management cluster.
    fn has_outdated_ca(
        &self,
        stated: &ConnectSettings,
        args: &ConnectClusterArgs,
        defaults: &Self,
        login: Login,
    ) -> Result<bool, String> {
        let (present, own) = (&self.address, &defaults.address);
        let named =
            args.access.endpoint.server().or(stated.server.as_deref().map(|it| it.trim_end_matches('/')));
        let named = named.or(own.server.as_deref().filter(|_| args.reset.contains(&Setting::Server)));
        // With the same CA, the account was only revoked.
        let has_same_ca =
            own.certificate_authority_data.is_some() && !self.differs(defaults, Setting::ServerCa);
        let is_foreign = login == Login::Unknown && !has_same_ca;
        // The old address must not get a token of this management cluster.
        if is_foreign && named.is_none() && present.server != own.server {
            let (old, new) = (self.shown(Setting::Server), defaults.shown(Setting::Server));
            return Err(format!(
                "this management cluster does not know the agent's login, so the agent's address may belong to another one. \
                 Pass --server {old} to keep that address, or --reset server for {new}"
            ));
        }
        let has_moved = named.is_some_and(|it| Some(it) != present.server.as_deref());
        // A proxy may show a certificate of its own.
        let is_like_own = present.server == own.server && present.proxy_url.is_none();
        // A kubeconfig without verification must not turn off that of the agent.
        Ok((is_foreign || has_moved || is_like_own) && own.insecure_skip_tls_verify != Some(true))
    }

    /// Takes one setting from `other`.
    pub fn take(&mut self, setting: Setting, other: &Self) {
        let Self { address, duration, permanent, interval, service_account, image, read_only, agent } =
            other.clone();
        match setting {
            Setting::Server => {
                (self.address.server, self.address.tls_server_name) =
                    (address.server, address.tls_server_name);
            }
            Setting::ServerCa => {
                self.address.certificate_authority_data = address.certificate_authority_data;
                self.address.insecure_skip_tls_verify = address.insecure_skip_tls_verify;
            }
            Setting::Proxy => self.address.proxy_url = address.proxy_url,
            Setting::Duration => self.duration = duration,
            Setting::Permanent => self.permanent = permanent,
            Setting::Interval => self.interval = interval,
            Setting::ServiceAccount => self.service_account = service_account,
            Setting::AgentImage => self.image = image,
            Setting::ReadOnly => self.read_only = read_only,
            Setting::AgentToleration => self.agent.tolerations = agent.tolerations,
            Setting::AgentNodeSelector => self.agent.node_selector = agent.node_selector,
            Setting::AgentMayRead => self.agent.may_read = agent.may_read,
        }
    }

    /// Returns the value of `setting`, which may contain a password.
    pub fn value(&self, setting: Setting) -> Option<String> {
        let switch = |is_on| Some(if is_on { "on" } else { "off" }.to_owned());
        let list = |items: Vec<String>| Some(items.join(",")).filter(|it| !it.is_empty());
        let pairs = |pairs: &[(String, String)], separator: char| {
            list(
                pairs
                    .iter()
                    .map(|(a, b)| format!("{a}{separator}{b}").trim_end_matches('.').to_owned())
                    .collect(),
            )
        };
        match setting {
            Setting::Server => self.address.server.clone(),
            Setting::ServerCa => self.address.certificate_authority_data.as_ref().map(|data| {
                let start = Sha256::digest(data).iter().take(4).fold(0, |all, it| all << 8 | u32::from(*it));
                format!("(checksum {start:08x})")
            }),
            Setting::Proxy => self.address.proxy_url.clone(),
            Setting::Duration => Some(match self.duration.as_secs() {
                seconds if seconds % 86_400 == 0 => format!("{}d", seconds / 86_400),
                seconds if seconds % 3_600 == 0 => format!("{}h", seconds / 3_600),
                seconds => format!("{seconds}s"),
            }),
            Setting::Permanent => switch(self.permanent),
            Setting::Interval => Some(self.interval.clone()),
            Setting::ServiceAccount => self.service_account.clone(),
            Setting::AgentImage => self.image.clone(),
            Setting::ReadOnly => switch(self.read_only),
            Setting::AgentToleration => list(self.agent.tolerations.iter().map(as_taint).collect()),
            Setting::AgentNodeSelector => pairs(&self.agent.node_selector, '='),
            Setting::AgentMayRead => pairs(&self.agent.may_read, '.'),
        }
    }

    /// Returns the value of `setting` for the user.
    pub fn shown(&self, setting: Setting) -> String {
        let value = self.value(setting).unwrap_or_else(|| "none".to_owned());
        match (setting, value.rsplit_once('@')) {
            (Setting::Server | Setting::Proxy, Some((login, host))) => {
                let scheme = login.split_once("://").map(|(scheme, _)| format!("{scheme}://"));
                format!("{}{HIDDEN}{host}", scheme.unwrap_or_default())
            }
            _ => value,
        }
    }

    /// Returns whether `setting` has another value in `other`.
    pub fn differs(&self, other: &Self, setting: Setting) -> bool {
        self.value(setting) != other.value(setting)
    }
}

pub(super) fn as_taint(Toleration { key, value, effect, .. }: &Toleration) -> String {
    let part =
        |mark: &str, text: &Option<String>| text.as_ref().map(|it| format!("{mark}{it}")).unwrap_or_default();
    format!("{}{}{}", key.as_deref().unwrap_or("*"), part("=", value), part(":", effect))
}

/// Returns a sentence for each setting that changes, one for those that a new cluster gets because its Target has `stated` them, and one
/// for the unchanged settings that differ from their defaults.
pub(super) fn sentences(
    installed: &Installed,
    stated: &ConnectSettings,
    [defaults, present, wanted]: [&Settings; 3],
) -> Vec<String> {
    let (mut sentences, mut new, mut kept) = (Vec::new(), Vec::new(), Vec::new());
    for &setting in Setting::value_variants() {
        let (name, value, is_stated) = (setting.name(), wanted.shown(setting), setting.is_in(stated));
        if !installed.holds(setting) {
            new.extend(is_stated.then(|| format!("--{name} {value}")));
        } else if wanted.differs(present, setting) {
            let cause = if is_stated { ", as the Target says" } else { "" };
            sentences.push(format!("--{name} changes from {} to {value}{cause}.", present.shown(setting)));
        } else if wanted.differs(defaults, setting) {
            kept.push(format!("--{name} {value}"));
        }
    }
    if !new.is_empty() {
        sentences.push(format!("The cluster gets {}, as the Target says.", new.join(", ")));
    }
    if !kept.is_empty() {
        sentences.push(format!(
            "The cluster keeps {}. --reset returns a setting to its default.",
            kept.join(", ")
        ));
    }
    sentences
}

/// Returns the namespace of the agent that `binding` is for, and the rest of the binding's name.
fn of_agent(binding: &ClusterRoleBinding) -> Option<(&str, &str)> {
    let namespace = binding.subjects.iter().flatten().find(|it| it.name == NAME)?.namespace.as_deref()?;
    let rest = binding.metadata.name.as_deref()?.strip_prefix(&format!("{NAME}-{namespace}"))?;
    Some((namespace, rest))
}

/// Returns the namespace of Flux: that of the cluster's agent, or else the `usual` one.
///
/// Only a ClusterRoleBinding counts as evidence. A tenant could create the agent's other objects, and would get its token.
pub(super) fn flux_namespace(bindings: &[ClusterRoleBinding], usual: &str) -> Result<String, String> {
    let agents = bindings.iter().filter_map(of_agent).filter(|(_, rest)| rest.is_empty());
    match agents.map(|(namespace, _)| namespace).collect::<Vec<_>>()[..] {
        [namespace] => Ok(namespace.to_owned()),
        ref all if all.is_empty() || all.contains(&usual) => Ok(usual.to_owned()),
        ref all => Err(format!(
            "the cluster has agents in the namespaces {}: choose one with --flux-namespace",
            all.join(", ")
        )),
    }
}

/// Returns the plural and the group of each resource that `--agent-may-read` has granted to the agent in `namespace`.
pub(super) fn may_read(bindings: &[ClusterRoleBinding], namespace: &str) -> Vec<(String, String)> {
    let own = bindings.iter().filter_map(of_agent).filter(|(it, _)| *it == namespace);
    let resources = own.filter_map(|(_, rest)| rest.strip_prefix(':'));
    let parts = resources.map(|it| it.split_once('.').unwrap_or((it, "")));
    let mut found: Vec<_> = parts.map(|(plural, group)| (plural.to_owned(), group.to_owned())).collect();
    found.sort();
    found
}

#[cfg(test)]
pub(super) mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use clap::{Args as _, FromArgMatches as _};
    use serde_json::json;

    use super::*;

    fn installed(claims: &Value) -> Installed {
        let token = format!("a.{}.c", URL_SAFE_NO_PAD.encode(claims.to_string()));
        let address =
            json!({ "server": "https://outer.example", "proxy-url": "http://me:secret@proxy.example/" });
        let kubeconfig =
            json!({ "clusters": [{ "cluster": address }], "users": [{ "user": { "token": token } }] });
        let pod = json!({
            "containers": [{ "name": "agent", "image": "agent:1", "args": ["agent", "--read-only"] }],
            "tolerations": [{ "key": "edge", "operator": "Exists" }], "nodeSelector": { "pool": "a" },
        });
        Installed {
            source: Some(json!({ "spec": { "interval": "10s" } })),
            release: Some(json!({ "spec": { "values": { "serviceAccountName": "installer" } } })),
            pod: serde_json::from_value(pod).unwrap(),
            kubeconfig: Some(kubeconfig.to_string()),
            may_read: vec![("services".to_owned(), String::new())],
        }
    }

    pub fn expiring() -> Installed {
        let account = json!({ "namespace": "fleet", "serviceaccount": { "name": "a", "uid": "1" } });
        installed(&json!({ "iat": 0, "exp": 7_200, "kubernetes.io": account }))
    }

    pub fn args(flags: &str) -> ConnectClusterArgs {
        let line = ["connect", "a", "--cluster-context=a"].into_iter().chain(flags.split_whitespace());
        let matches = ConnectClusterArgs::augment_args(clap::Command::new("connect")).get_matches_from(line);
        ConnectClusterArgs::from_arg_matches(&matches).unwrap()
    }

    fn said(installed: &Installed, flags: &str) -> Vec<String> {
        let own = serde_json::from_value(json!({ "server": "https://inner.example" })).unwrap();
        let defaults = Settings::defaults(own, Some("agent:2".to_owned()));
        let present = Settings::of(installed, &defaults);
        let wanted =
            present.with(&ConnectSettings::default(), &args(flags), &defaults, Login::Plausible).unwrap();
        sentences(installed, &ConnectSettings::default(), [&defaults, &present, &wanted])
    }

    #[test]
    fn a_ca_only_stays_with_its_address_and_its_management_cluster() {
        use Login::{Plausible, Unknown};
        let at = |host: &str, ca: &str| {
            let address = json!({ "server": format!("https://{host}"), "certificate-authority-data": ca, "tls-server-name": ca });
            Settings::defaults(serde_json::from_value(address).unwrap(), None)
        };
        let mut proxied = at("own", "old");
        proxied.address.proxy_url = Some("http://proxy".to_owned());
        let mut own = at("own", "new");
        for (present, login, flags, expected) in [
            (at("own", "old"), Unknown, "", "https://own new new"),
            (at("own", "old"), Plausible, "", "https://own new new"),
            (proxied.clone(), Plausible, "", "https://own old old"),
            (proxied, Unknown, "", "https://own new new"),
            (at("outer", "old"), Plausible, "", "https://outer old old"),
            (at("outer", "old"), Plausible, "--server=https://outer", "https://outer old old"),
            (at("outer", "old"), Plausible, "--server=https://next", "https://next new new"),
            (
                at("outer", "old"),
                Unknown,
                "",
                "--server https://outer to keep that address, or --reset server",
            ),
            (at("outer", "old"), Unknown, "--server=https://outer", "https://outer new new"),
            (at("outer", "old"), Unknown, "--reset=server", "https://own new new"),
            (at("outer", "new"), Unknown, "", "https://outer new new"),
        ] {
            let found = present.with(&ConnectSettings::default(), &args(flags), &own, login).map(
                |Settings { address: it, .. }| {
                    [it.server, it.certificate_authority_data, it.tls_server_name]
                        .map(Option::unwrap)
                        .join(" ")
                },
            );
            let found = found.unwrap_or_else(|why| why);
            assert!(found.contains(expected), "{login:?} {flags}: {expected}: {found}");
        }
        own.address.insecure_skip_tls_verify = Some(true);
        let kept = at("own", "old").with(&ConnectSettings::default(), &args(""), &own, Plausible).unwrap();
        assert_eq!(kept.address.insecure_skip_tls_verify, None);
    }

    #[test]
    fn a_cluster_keeps_every_setting_that_is_not_given() {
        let expected = "The cluster keeps --server https://outer.example, --proxy http://(hidden)@proxy.example/, \
            --duration 2h, --interval 10s, --service-account installer, --agent-image agent:1, --read-only on, \
            --agent-toleration edge, --agent-node-selector pool=a, --agent-may-read services. \
            --reset returns a setting to its default.";
        assert_eq!(said(&expiring(), ""), [expected]);
        assert_eq!(said(&Installed::default(), "--interval=5s --server=https://outer.example"), [""; 0]);
    }

    #[test]
    fn a_flag_or_a_reset_changes_only_its_own_setting() {
        for (flags, expected) in [
            (
                "--server=https://new.example",
                "--server changes from https://outer.example to https://new.example.",
            ),
            ("--reset=server", "--server changes from https://outer.example to https://inner.example."),
            ("--reset=proxy", "--proxy changes from http://(hidden)@proxy.example/ to none."),
            (
                "--proxy=http://me:other@proxy.example",
                "--proxy changes from http://(hidden)@proxy.example/ to http://(hidden)@proxy.example/.",
            ),
            ("--reset=duration", "--duration changes from 2h to 365d."),
            ("--permanent", "--permanent changes from off to on."),
            ("--reset=interval", "--interval changes from 10s to 1m."),
            ("--reset=interval --interval=5s", "--interval changes from 10s to 5s."),
            ("--reset=service-account", "--service-account changes from installer to none."),
            ("--reset=agent-image", "--agent-image changes from agent:1 to agent:2."),
            ("--agent-image=a@sha256:1", "--agent-image changes from agent:1 to a@sha256:1."),
            ("--reset=read-only", "--read-only changes from on to off."),
            ("--agent-toleration=a=b:NoSchedule", "--agent-toleration changes from edge to a=b:NoSchedule."),
            ("--reset=agent-node-selector", "--agent-node-selector changes from pool=a to none."),
            ("--agent-may-read=a.example", "--agent-may-read changes from services to a.example,services."),
            (
                "--reset=agent-may-read --agent-may-read=a.example",
                "--agent-may-read changes from services to a.example.",
            ),
        ] {
            let said = said(&expiring(), flags);
            assert_eq!(said[..said.len() - 1], [expected], "{flags}");
        }
    }

    #[test]
    fn a_token_stays_permanent_until_it_gets_a_duration() {
        let permanent = installed(&json!({ "kubernetes.io/serviceaccount/secret.name": "a" }));
        assert!(said(&permanent, "")[0].contains("--permanent on"));
        for flags in ["--duration=365d", "--reset=permanent"] {
            assert_eq!(said(&permanent, flags)[0], "--permanent changes from on to off.");
        }
        assert!(!said(&installed(&json!("garbage")), "")[0].contains("--permanent"));
    }

    #[test]
    fn the_bindings_of_the_agent_show_its_namespace_and_its_further_resources() {
        let bindings = |all: &[(&str, &str)]| -> Vec<ClusterRoleBinding> {
            let binding = |(name, namespace): &(&str, &str)| {
                let subject = json!({ "kind": "ServiceAccount", "name": NAME, "namespace": namespace });
                let role = json!({ "apiGroup": "", "kind": "ClusterRole", "name": name });
                serde_json::from_value(
                    json!({ "metadata": { "name": name }, "roleRef": role, "subjects": [subject] }),
                )
            };
            all.iter().map(|it| binding(it).unwrap()).collect()
        };
        let (a, b, usual) =
            (("solar-agent-a", "a"), ("solar-agent-b", "b"), ("solar-agent-flux-system", "flux-system"));
        for (all, expected) in [
            (vec![], Some("flux-system")),
            (vec![("solar-agent-extra", "a")], Some("flux-system")),
            (vec![a, ("solar-agent-a:services", "a")], Some("a")),
            (vec![a, usual], Some("flux-system")),
            (vec![a, b], None),
        ] {
            assert_eq!(flux_namespace(&bindings(&all), "flux-system").ok().as_deref(), expected, "{all:?}");
        }
        let all =
            bindings(&[a, ("solar-agent-a:engines.shop.example", "a"), ("solar-agent-b:services", "b")]);
        assert_eq!(may_read(&all, "a"), [("engines".to_owned(), "shop.example".to_owned())]);
    }
}
