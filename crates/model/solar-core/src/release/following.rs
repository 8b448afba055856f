//! The condition `Following`: whether a Release still gets the highest version in its range.

use solar_api::conditions::following::{
    HIGHEST_MATCH, LOOKUP_FAILING, TAG_MOVED, TYPE, VERSION_GONE, VERSION_SKIPPED, VERSION_UNUSABLE,
};

use super::lookup::Lookup;
use super::shorthand::Chart;
use super::{CachedRelease, versions};
use crate::component_version::CachedComponentVersion;
use crate::discovery::version;
use crate::naming::object::ObjectName;
use crate::reporting::condition::Wanted;
use crate::rollout::{self, blame};
use crate::store::cache::Cache;

/// What the condition depends on.
struct Facts<'a> {
    release: &'a ObjectName,
    chosen: &'a str,
    is_gone: bool,
    /// The chosen version, the highest or the stable one, with the digest to which its tag has moved.
    moved: Option<(&'a str, String)>,
    /// The highest version that is listed and usable, and whether it is withdrawn.
    highest: Option<(&'a str, bool)>,
    lookup: Lookup,
    /// Whether the Release has `spec.rollout`, which `rollout resume` needs.
    has_stages: bool,
}

/// Returns the condition for a Release with the version `chosen`, or `None` while the lookup is pending. With the
/// reason `TagMoved`, it also returns the version whose tag has moved.
pub(super) fn condition(
    cache: &Cache,
    release: &CachedRelease,
    chart: &Chart,
    chosen: &CachedComponentVersion,
) -> Option<(Wanted, Option<String>)> {
    let is_withdrawn = |version| blame::is_withdrawn(release.withdrawn_versions(), &chosen.chart, version);
    let (known, highest) = (versions::known(cache, chart), versions::listed(cache, chart).first().copied());
    // Until the rollout is complete, new Targets get the stable version.
    let stable = release
        .rollout_state()
        .and_then(|it| rollout::find(cache, &rollout::name(&release.meta.name, &it.stable)));
    let stable = stable.and_then(|it| it.chosen.as_deref());
    let moved = [&*chosen.tag]
        .into_iter()
        .chain(highest)
        .chain(stable)
        .find_map(|it| Some((it, known.get(it)?.moved_to()?)));
    let moved_version = moved.as_ref().map(|(version, _)| (*version).to_owned());
    let wanted = decide(&Facts {
        release: &release.meta.name,
        moved,
        chosen: &chosen.tag,
        is_gone: versions::is_gone(cache, chart, &chosen.tag),
        highest: highest.map(|it| (it, is_withdrawn(it))),
        lookup: Lookup::of(cache, chart),
        has_stages: release.rollout.as_ref().is_some_and(|it| !it.lacks_stages()),
    })?;
    let moved_version = if wanted.reason == TAG_MOVED { moved_version } else { None };
    Some((wanted, moved_version))
}

fn decide(facts: &Facts<'_>) -> Option<Wanted> {
    let chosen = facts.chosen;
    let (reason, message) = match (&facts.lookup, why_skipped(facts)) {
        (Lookup::Pending, _) => return None,
        (Lookup::Failed(cause), _) => (
            LOOKUP_FAILING,
            format!("The last lookup has failed, so the Release stays on version {chosen}: {cause}"),
        ),
        (Lookup::Unusable { version: other, cause }, _)
            if version(other).is_none_or(|it| Some(it) >= version(chosen)) =>
        {
            (VERSION_UNUSABLE, format!("Version {other} cannot be used: {cause}"))
        }
        (lookup, skipped) if facts.is_gone || matches!(lookup, Lookup::NoMatch { .. }) => {
            let gone = format!("The repository no longer lists version {chosen}");
            let risk = "may fail to pull it: push it again, or exclude it from spec.chart.version";
            let message = match skipped {
                Some(why) => format!("{gone}. Clusters keep it, but {risk}. {why}"),
                None => format!("{gone}. Clusters keep it until a higher one appears, but {risk}"),
            };
            (VERSION_GONE, message)
        }
        _ if let Some((moved, digest)) = &facts.moved => (
            TAG_MOVED,
            format!(
                "The repository has other content for version {moved} now. The Release keeps the earlier content, which \
                 clusters may fail to pull. To roll out the new content, run `solar-controller accept-content {} {moved} \
                 --digest {digest}`",
                facts.release
            ),
        ),
        (_, Some(why)) => (VERSION_SKIPPED, why),
        (_, None) => {
            return Some(Wanted::yes(TYPE, HIGHEST_MATCH, format!("Version {chosen} is the highest match")));
        }
    };
    Some(Wanted::no(TYPE, reason, message))
}

/// Returns why the Release does not take the highest version, if that is higher than the chosen one.
fn why_skipped(facts: &Facts<'_>) -> Option<String> {
    let (highest, is_withdrawn) = facts.highest.filter(|(it, _)| version(it) > version(facts.chosen))?;
    let resume = |joined_by| {
        if facts.has_stages { format!(", {joined_by} run `rollout resume`") } else { String::new() }
    };
    Some(if is_withdrawn {
        format!(
            "Version {highest} is withdrawn: to try it again, name it in spec.chart.version{}",
            resume("and")
        )
    } else {
        format!(
            "Version {highest} would be rolled out with settings that were undone: change the Release{}",
            resume("or")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(release: &ObjectName) -> Facts<'_> {
        let highest = Some(("1.1.0", false));
        Facts {
            release,
            chosen: "1.1.0",
            is_gone: false,
            moved: None,
            highest,
            lookup: Lookup::Done,
            has_stages: true,
        }
    }

    #[test]
    fn a_moved_tag_is_named_with_its_command_unless_it_is_gone() {
        let release = ObjectName::new("fleet", "web");
        for (moved, is_gone, highest, expected) in [
            ("1.1.0", false, ("1.1.0", false), TAG_MOVED),
            ("1.2.0", false, ("1.2.0", true), TAG_MOVED),
            ("1.1.0", true, ("1.0.0", false), VERSION_GONE),
        ] {
            let command = format!("accept-content fleet/web {moved} --digest sha256:a`");
            let moved = Some((moved, "sha256:a".to_owned()));
            let found = decide(&Facts { moved, is_gone, highest: Some(highest), ..plain(&release) }).unwrap();
            assert_eq!((found.reason, found.message.contains(&command)), (expected, expected == TAG_MOVED));
        }
    }

    #[test]
    fn a_release_that_has_stopped_following_says_why() {
        let unusable = |version: &str| Lookup::Unusable { version: version.into(), cause: "no chart".into() };
        for (lookup, is_gone, highest, expected) in [
            (Lookup::Pending, false, ("1.1.0", false), None),
            (Lookup::Done, false, ("1.1.0", false), Some((HIGHEST_MATCH, "1.1.0"))),
            (Lookup::Failed("503".into()), true, ("1.1.0", false), Some((LOOKUP_FAILING, "503"))),
            (Lookup::Done, true, ("1.0.0", false), Some((VERSION_GONE, "1.1.0"))),
            (Lookup::NoMatch { other_tags: None }, false, ("1.1.0", false), Some((VERSION_GONE, "1.1.0"))),
            (
                unusable("1.2.0"),
                false,
                ("1.1.0", false),
                Some((VERSION_UNUSABLE, "1.2.0 cannot be used: no chart")),
            ),
            (unusable("1.0.0"), false, ("1.1.0", false), Some((HIGHEST_MATCH, "1.1.0"))),
            (Lookup::Done, false, ("1.2.0", true), Some((VERSION_SKIPPED, "1.2.0 is withdrawn"))),
            (Lookup::Done, false, ("1.2.0", false), Some((VERSION_SKIPPED, "settings that were undone"))),
        ] {
            let found = decide(&Facts {
                is_gone,
                highest: Some(highest),
                lookup,
                ..plain(&ObjectName::new("fleet", "web"))
            });
            assert_eq!(found.as_ref().map(|it| it.reason), expected.map(|(reason, _)| reason), "{found:?}");
            assert!(found.iter().zip(expected).all(|(it, (_, part))| it.message.contains(part)), "{found:?}");
        }
    }

    #[test]
    fn a_deleted_version_does_not_hide_why_a_higher_one_is_skipped() {
        let release = ObjectName::new("fleet", "web");
        for (highest, skipped) in [
            (None, None),
            (Some(("1.0.0", false)), None),
            (Some(("1.2.0", true)), Some("Version 1.2.0 is withdrawn")),
            (
                Some(("1.2.0", false)),
                Some("Version 1.2.0 would be rolled out with settings that were undone"),
            ),
        ] {
            let Wanted { reason, message, .. } =
                decide(&Facts { is_gone: true, highest, ..plain(&release) }).unwrap();
            assert_eq!(reason, VERSION_GONE);
            assert_eq!(message.contains("until a higher one appears"), skipped.is_none(), "{message}");
            assert!(message.contains(skipped.unwrap_or("no longer lists version 1.1.0")), "{message}");
        }
    }

    #[test]
    fn only_a_release_with_stages_is_told_to_resume() {
        for (is_withdrawn, has_stages) in [(true, true), (true, false), (false, true), (false, false)] {
            let highest = Some(("1.2.0", is_withdrawn));
            let release = ObjectName::new("fleet", "web");
            let facts = Facts { highest, has_stages, ..plain(&release) };
            let message = decide(&facts).unwrap().message;
            assert_eq!(message.contains("`rollout resume`"), has_stages, "{message}");
        }
    }
}
