//! The settings in a Target's `spec.connect`. They win over those of its cluster, and flags win over both.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::ValueEnum as _;
use serde_json::{Map, Value, json};
use solar_api::ConnectSettings;
use solar_init::Image;

use super::ConnectClusterArgs;
use super::settings::{HIDDEN, Setting, Settings, as_taint};
use crate::cli::clusters::agent::{access, options};
use crate::cli::clusters::bootstrap;

impl Setting {
    /// Returns its field in `spec.connect`.
    fn field(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::ServerCa => "serverCA",
            Self::Proxy => "proxy",
            Self::Duration => "duration",
            Self::Permanent => "permanent",
            Self::Interval => "interval",
            Self::ServiceAccount => "serviceAccount",
            Self::AgentImage => "agentImage",
            Self::ReadOnly => "readOnly",
            Self::AgentToleration => "agentTolerations",
            Self::AgentNodeSelector => "agentNodeSelector",
            Self::AgentMayRead => "agentMayRead",
        }
    }

    pub(super) fn is_in(self, stated: &ConnectSettings) -> bool {
        !json!(stated)[self.field()].is_null()
    }

    /// Returns whether its flag is on the command line.
    pub(super) fn is_given(self, args: &ConnectClusterArgs) -> bool {
        let (access, agent) = (&args.access, &args.agent_options);
        match self {
            Self::Server => access.endpoint.server.is_some(),
            Self::ServerCa => access.endpoint.server_ca.is_some(),
            Self::Proxy => access.proxy.is_some(),
            Self::Duration => access.duration.is_some(),
            Self::Permanent => access.permanent,
            Self::Interval => args.interval.is_some(),
            Self::ServiceAccount => args.service_account.is_some(),
            Self::AgentImage => args.agent_image.is_some(),
            Self::ReadOnly => args.read_only,
            Self::AgentToleration => !agent.tolerations.is_empty(),
            Self::AgentNodeSelector => !agent.node_selector.is_empty(),
            Self::AgentMayRead => !agent.may_read.is_empty(),
        }
    }
}

fn fields(stated: &ConnectSettings) -> Map<String, Value> {
    json!(stated).as_object().cloned().unwrap_or_default()
}

fn of_fields(fields: impl IntoIterator<Item = (String, Value)>) -> ConnectSettings {
    serde_json::from_value(fields.into_iter().collect()).unwrap_or_default()
}

/// Returns the `stated` settings that the command line does not replace. `--agent-may-read` only adds.
pub(super) fn remaining(stated: &ConnectSettings, args: &ConnectClusterArgs) -> ConnectSettings {
    let moves = args.access.endpoint.moves(stated)
        || stated.server.is_some() && args.reset.contains(&Setting::Server);
    let is_replaced = |setting: &Setting| {
        args.reset.contains(setting)
            || setting.is_given(args) && *setting != Setting::AgentMayRead
            || *setting == Setting::ServerCa && moves
            || *setting == Setting::Permanent && args.access.duration.is_some()
    };
    let mut all = fields(stated);
    for setting in Setting::value_variants().iter().filter(|it| is_replaced(it)) {
        all.remove(setting.field());
    }
    of_fields(all)
}

/// Returns the settings for a file that has `in_file`. They only change by the command line, because git may be ahead of the Target.
pub(super) fn for_file(
    in_file: &ConnectSettings,
    recorded: &ConnectSettings,
    args: &ConnectClusterArgs,
) -> ConnectSettings {
    let mut kept = remaining(in_file, args);
    kept.agent_may_read = kept.agent_may_read.filter(|_| !Setting::AgentMayRead.is_given(args));
    kept.flux_namespace = kept.flux_namespace.filter(|_| args.flux_namespace.is_none());
    of_fields(fields(recorded).into_iter().chain(fields(&kept)))
}

/// Parses the value of `setting` as its flag does, because any commit can write it.
fn parse<T>(setting: Setting, text: &str, parser: fn(&str) -> Result<T, String>) -> Result<T, String> {
    parser(text).map_err(|why| format!("spec.connect.{} of the Target: {why}", setting.field()))
}

impl Settings {
    /// Takes the `stated` settings.
    pub(super) fn take_stated(&mut self, stated: &ConnectSettings) -> Result<(), String> {
        use Setting as S;
        self.address = access::as_stated(self.address.clone(), stated)?;
        if let Some(proxy) = stated.proxy.as_ref().filter(|it| **it != self.shown(S::Proxy)) {
            if proxy.contains(HIDDEN) {
                return Err("the Target's proxy needs a login that the cluster lacks: pass it with --proxy"
                    .to_owned());
            }
            self.address.proxy_url = Some(parse(S::Proxy, proxy, access::proxy)?);
        }
        if let Some(text) = &stated.duration {
            self.duration = parse(S::Duration, text, solar_terminal::duration)?;
        }
        if let Some(text) = &stated.interval {
            self.interval = parse(S::Interval, text, bootstrap::interval)?;
        }
        if let Some(text) = &stated.service_account {
            self.service_account = Some(parse(S::ServiceAccount, text, bootstrap::account_name)?);
        }
        if let Some(all) = stated.agent_tolerations.as_ref().filter(|it| **it != self.taints()) {
            let all = all.iter().map(|it| parse(S::AgentToleration, it, options::toleration));
            self.agent.tolerations = all.collect::<Result<_, _>>()?;
        }
        if let Some(all) = &stated.agent_may_read {
            let all = all.iter().map(|it| parse(S::AgentMayRead, it, options::resource));
            self.agent.may_read = all.collect::<Result<_, _>>()?;
        }
        if let Some(labels) = &stated.agent_node_selector {
            self.agent.node_selector = labels.clone().into_iter().collect();
        }
        self.image = stated.agent_image.clone().or(self.image.take());
        self.permanent = stated.permanent.unwrap_or(self.permanent);
        self.read_only = stated.read_only.unwrap_or(self.read_only);
        Ok(())
    }

    fn taints(&self) -> Vec<String> {
        self.agent.tolerations.iter().map(as_taint).collect()
    }

    /// Returns those of these settings that the Target has `stated`, that are flags, or that differ from the `defaults`.
    pub(super) fn recorded(
        &self,
        stated: &ConnectSettings,
        args: &ConnectClusterArgs,
        defaults: &Self,
    ) -> ConnectSettings {
        use Setting as S;
        let ca = self.address.certificate_authority_data.as_ref().and_then(|it| STANDARD.decode(it).ok());
        let list =
            |setting| self.value(setting).iter().flat_map(|it| it.split(',')).map(str::to_owned).collect();
        let mut all = fields(&ConnectSettings {
            server: self.address.server.as_deref().map(solar_process::without_credentials),
            server_ca: ca.and_then(|it| String::from_utf8(it).ok()),
            proxy: self.value(S::Proxy).map(|_| self.shown(S::Proxy)),
            duration: self.value(S::Duration),
            permanent: Some(self.permanent),
            flux_namespace: None,
            interval: Some(self.interval.clone()),
            service_account: self.service_account.clone(),
            agent_image: self.image.clone(),
            read_only: Some(self.read_only),
            agent_tolerations: Some(self.taints()),
            agent_node_selector: Some(self.agent.node_selector.iter().cloned().collect()),
            agent_may_read: Some(list(S::AgentMayRead)),
        });
        let repository =
            |of: &Self| of.image.clone().map(|it| Image::parse(&it).map_or(it, |image| image.repository));
        for &setting in Setting::value_variants().iter().filter(|it| !it.is_in(stated) && !it.is_given(args))
        {
            let is_own = match setting {
                // An earlier version of the controller's image is no choice, and a rebuilt cluster should not get it.
                S::AgentImage => repository(self) != repository(defaults),
                _ => self.differs(defaults, setting),
            };
            if !is_own {
                all.remove(setting.field());
            }
        }
        of_fields(all)
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::tests::{args, expiring};
    use super::super::settings::{Installed, Login, sentences};
    use super::*;

    fn stated(value: Value) -> ConnectSettings {
        serde_json::from_value(value).unwrap()
    }

    /// Returns what `connect` says, and what it records.
    fn connect(installed: &Installed, on_target: Value, flags: &str) -> Result<(String, Value), String> {
        let own = serde_json::from_value(json!({ "server": "https://inner.example" })).unwrap();
        let (defaults, args) = (Settings::defaults(own, Some("agent:2".to_owned())), args(flags));
        let (present, stated) = (Settings::of(installed, &defaults), remaining(&stated(on_target), &args));
        let wanted = present.with(&stated, &args, &defaults, Login::Plausible)?;
        let said = sentences(installed, &stated, [&defaults, &present, &wanted]).join(" ");
        Ok((said, json!(wanted.recorded(&stated, &args, &defaults))))
    }

    #[test]
    fn a_target_takes_over_the_settings_of_its_cluster_and_gives_them_to_a_rebuilt_one() {
        let all = json!({
            "server": "https://outer.example", "proxy": "http://(hidden)@proxy.example/", "duration": "2h", "interval": "10s",
            "serviceAccount": "installer", "readOnly": true, "agentTolerations": ["edge"], "agentNodeSelector": { "pool": "a" },
            "agentMayRead": ["services"],
        });
        assert_eq!(connect(&expiring(), json!({}), "").unwrap().1, all);
        let (said, recorded) = connect(&expiring(), all.clone(), "").unwrap();
        assert!(!said.contains("changes") && recorded == all, "{said}: {recorded}");
        let empty = Installed::default();
        assert_eq!(connect(&empty, json!({}), "").unwrap(), (String::new(), json!({})));
        assert!(connect(&empty, all.clone(), "").unwrap_err().contains("pass it with --proxy"));
        let (said, recorded) =
            connect(&empty, all.clone(), "--proxy=http://me:secret@proxy.example").unwrap();
        assert!(
            said.starts_with("The cluster gets --server https://outer.example, --duration 2h,"),
            "{said}"
        );
        assert!(said.contains("--read-only on") && recorded == all, "{said}: {recorded}");
    }

    #[test]
    fn the_target_wins_over_its_cluster_and_a_flag_over_the_target() {
        for (field, value, flags, part, expected) in [
            (
                "server",
                json!("https://a"),
                "",
                "from https://outer.example to https://a, as the Target says.",
                json!("https://a"),
            ),
            (
                "server",
                json!("https://a"),
                "--server=https://b",
                "from https://outer.example to https://b.",
                json!("https://b"),
            ),
            ("server", json!("https://a"), "--reset=server", "to https://inner.example.", json!(null)),
            ("server", json!(null), "--server=https://inner.example", "", json!("https://inner.example")),
            ("readOnly", json!(false), "", "--read-only changes from on to off, as", json!(false)),
            ("permanent", json!(true), "--duration=2h", "", json!(null)),
            ("agentImage", json!(null), "--agent-image=agent:1", "", json!("agent:1")),
            (
                "agentMayRead",
                json!(["a.b"]),
                "--agent-may-read=c.d",
                "services to a.b,c.d",
                json!(["a.b", "c.d"]),
            ),
            ("agentTolerations", json!([]), "", "from edge to none", json!([])),
        ] {
            let (said, recorded) = connect(&expiring(), json!({ field: value }), flags).unwrap();
            assert!(
                said.contains(part) && recorded[field] == expected,
                "{field} {flags}: {said}: {recorded}"
            );
        }
        for (field, value) in [
            ("agentMayRead", json!(["secrets"])),
            ("server", json!("hub:6443")),
            ("serverCA", json!("a")),
            ("interval", json!("1m\nkind: a")),
            ("proxy", json!("ftp://a")),
        ] {
            let why = connect(&expiring(), json!({ field: value }), "").unwrap_err();
            assert!(why.starts_with(&format!("spec.connect.{field} of the Target")), "{why}");
        }
    }

    #[test]
    fn a_file_keeps_what_git_is_ahead_with() {
        let in_file = stated(json!({ "server": "https://next", "interval": "5s", "readOnly": true }));
        let recorded = stated(json!({ "server": "https://a", "interval": "9s", "permanent": true }));
        assert_eq!(
            json!(for_file(&in_file, &recorded, &args("--interval=9s --reset=read-only"))),
            json!({ "server": "https://next", "interval": "9s", "permanent": true })
        );
    }
}
