//! `convert`: writes the Releases for what Flux and Argo CD run. The decisions are in `solar-convert`.

use std::collections::BTreeMap;
use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgGroup, Args};
use serde_json::Value;
use solar_build::{Access, PlainHttp, parallel};
use solar_cluster::throttling::LONGEST_WAIT;
use solar_cluster::{Connection, explain};
use solar_convert::{
    Changes, Cluster, Disk, File, KINDS, Options, Repository, Tools, Write, is_own, normalize, slug,
};
use solar_fleet::Problem;
use solar_plan::Rendering;
use solar_process::git::Git;
use solar_registries::Threads;
use solar_terminal::{duration, say, warning};

use super::build;
use crate::cli::args::connection::{ConnectArgs, namespace_name};
use crate::cli::args::registries::RegistryArgs;

/// Time limit of a request.
const TIMEOUT: Duration = Duration::from_mins(1).saturating_add(LONGEST_WAIT);

/// The flags of `convert`.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("clusters").args(["contexts", "files"]).required(true).multiple(true)))]
pub struct ConvertArgs {
    /// Read the cluster of this context; can be repeated
    #[arg(long = "context", value_name = "NAME")]
    pub contexts: Vec<String>,
    /// Read the saved output of `kubectl get -o yaml`; can be repeated. By default the file is named after its context
    #[arg(short, long = "filename", value_name = "[CONTEXT=]FILE")]
    pub files: Vec<String>,
    /// Kubeconfig with the contexts. By default the files in $KUBECONFIG, else ~/.kube/config
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// The folder in which a source is checked out; can be repeated
    #[arg(long = "repository", value_parser = pair, value_name = "URL[#REVISION]=FOLDER")]
    pub repositories: Vec<(String, String)>,
    /// Write the files to this folder
    #[arg(short, long, value_name = "DIR")]
    pub output: PathBuf,
    /// Namespace of the Targets and the Releases
    #[arg(short, long, default_value = "fleet", value_parser = namespace_name, value_name = "NAME")]
    pub namespace: String,
    /// The Target of a context or of a destination of Argo CD, if it has another name; can be repeated
    #[arg(long = "target", value_parser = target, value_name = "CLUSTER=TARGET")]
    pub targets: Vec<(String, String)>,
    /// Give each Release that runs on this Target a first stage with it. Without any stages, each cluster gets its own Releases
    #[arg(long, value_name = "TARGET")]
    pub canary: Option<String>,
    /// The oci://HOST/PATH for the printed `apply`. That host has a Registry already, so it gets none
    #[arg(long, value_name = "PREFIX")]
    pub push: Option<String>,
    /// Convert this application although it would be set aside; can be repeated
    #[arg(long = "accept", value_name = "NAME")]
    pub accepted: Vec<String>,
    /// Confirm that no other cluster reads the same files in git. Steps that remove applications from a parent need this
    #[arg(long)]
    pub all_clusters: bool,
    /// The version of Kubernetes to render for, such as 1.33.2; a recent one by default
    #[arg(long, value_name = "VERSION")]
    pub kube_version: Option<String>,
    /// How long one call of Helm, kustomize or git may take
    #[arg(long, default_value = "2m", value_parser = duration, value_name = "DURATION")]
    pub timeout: Duration,
    /// Use HTTP without TLS for all registries, and not only where a source says so
    #[arg(long)]
    pub plain_http: bool,
    /// How to reach registries.
    #[command(flatten)]
    pub registries: RegistryArgs,
}

fn pair(text: &str) -> Result<(String, String), String> {
    let parts = text.rsplit_once('=').filter(|(left, right)| !left.is_empty() && !right.is_empty());
    parts
        .map(|(left, right)| (left.to_owned(), right.to_owned()))
        .ok_or_else(|| "it needs a `=` between two parts".to_owned())
}

fn target(text: &str) -> Result<(String, String), String> {
    let (cluster, name) = pair(text)?;
    let is_label = name.split('.').all(|it| slug(it, 63) == it) && name.len() <= 63;
    if is_label {
        Ok((cluster, name))
    } else {
        Err("the name of the Target must also be the value of a label".to_owned())
    }
}

/// Reads all clusters, writes the files, and prints the report. After an error in the input, nothing is written.
pub fn run(args: &ConvertArgs) -> Result<(), String> {
    let directory =
        std::env::current_dir().map_err(|error| format!("cannot find the working directory: {error}"))?;
    let mut repositories = Vec::new();
    for (address, folder) in &args.repositories {
        let path = normalize(&directory.join(folder));
        if !path.is_dir() {
            return Err(format!("--repository names {folder}, which is no folder"));
        }
        repositories.push(Repository { address: address.clone(), folder: path });
    }
    let options = Options {
        output: normalize(&directory.join(&args.output)),
        directory,
        namespace: args.namespace.clone(),
        repositories,
        targets: args.targets.iter().cloned().collect(),
        canary: args.canary.clone(),
        push: args.push.clone(),
        accepted: args.accepted.iter().cloned().collect(),
        all_clusters: args.all_clusters,
    };
    let mut clusters = read(args)?;
    for cluster in &mut clusters {
        cluster.kubeconfig.clone_from(&args.kubeconfig);
    }
    let conversion = solar_convert::convert(&clusters, &options, &Local, Some(&tools(args)))?;
    let (old, releases) =
        (left_over(&args.output, &args.output, &conversion.files), args.output.join("releases"));
    let applied: Vec<_> =
        old.iter().filter(|it| it.parent() == Some(&*releases)).map(|it| it.display().to_string()).collect();
    if !applied.is_empty() {
        return Err(format!(
            "the steps would also apply {} from an earlier run, so nothing is written: delete what has not moved in, or choose another --output",
            applied.join(", ")
        ));
    }
    write(&args.output, &conversion.files)?;
    say(conversion.report.trim_end());
    for file in old {
        warning(&format!(
            "{} is from an earlier run, and the steps do not cover it: delete it unless it has moved in",
            file.display()
        ));
    }
    Ok(())
}

fn tools(args: &ConvertArgs) -> Tools<'_> {
    let plain_http = if args.plain_http { PlainHttp::Everywhere } else { PlainHttp::Nowhere };
    Tools {
        rendering: Rendering {
            sample: None,
            kube_version: args.kube_version.as_deref(),
            api_versions: &[],
            plain_http: args.plain_http,
            timeout: args.timeout,
            open_registries: Box::new(|| args.registries.open(Threads::One)),
        },
        access: Access { plain_http, ..build::access(&args.registries, None) },
    }
}

fn read(args: &ConvertArgs) -> Result<Vec<Cluster>, String> {
    let mut clusters = BTreeMap::new();
    for context in &args.contexts {
        let connect = ConnectArgs { kubeconfig: args.kubeconfig.clone(), context: Some(context.clone()) };
        let found = connect.open().and_then(|it| it.runtime.block_on(list(&it, context)));
        clusters.insert(context.clone(), found.map_err(|why| format!("context {context}: {why}"))?);
    }
    for saved in parallel::map(&args.files, |it| read_file(it)) {
        let (context, file, part) = saved?;
        let cluster = clusters.entry(context).or_insert_with_key(|it| Cluster::new(it));
        cluster.append(part).map_err(|why| format!("{file}: {why}"))?;
    }
    Ok(clusters.into_values().collect())
}

/// Returns the context, the file and the objects for an `argument` of `--filename`.
fn read_file(argument: &str) -> Result<(String, String, Cluster), String> {
    let stem = || Path::new(argument).file_stem().and_then(|it| it.to_str()).unwrap_or_default();
    let named = argument.split_once('=').filter(|_| !Path::new(argument).is_file());
    let (context, file) = named.unwrap_or_else(|| (stem(), argument));
    if context.is_empty() || context == "-" {
        return Err(format!("{file}: name its context, as in -f prod={file}"));
    }
    let mut cluster = Cluster::new(context);
    solar_input::text(Path::new(file))
        .and_then(|it| cluster.add_file(&it))
        .map_err(|why| format!("{file}: {why}"))?;
    Ok((context.to_owned(), file.to_owned(), cluster))
}

/// Reads each kind in the first version that serves it. Only discovery can show that a kind is not installed.
async fn list(connection: &Connection, context: &str) -> Result<Cluster, String> {
    let mut cluster = Cluster::new(context);
    let groups = get(connection, "/apis", "the API groups").await?;
    let groups = groups["groups"].as_array().ok_or("it is no API server of Kubernetes")?;
    for (group, kind, resource) in KINDS {
        let what = format!("{resource}.{group}");
        let versions =
            groups.iter().filter(|it| it["name"] == group).filter_map(|it| it["versions"].as_array());
        for version in versions.flatten().filter_map(|it| it["groupVersion"].as_str()) {
            let served = get(connection, &format!("/apis/{version}"), &what).await?;
            if !served["resources"].as_array().is_some_and(|all| all.iter().any(|it| it["name"] == resource))
            {
                continue;
            }
            let mut token = String::new();
            loop {
                let path = format!("/apis/{version}/{resource}?limit=200&continue={token}");
                let mut page = get(connection, &path, &what).await?;
                for mut object in page["items"].as_array_mut().map(std::mem::take).unwrap_or_default() {
                    (object["apiVersion"], object["kind"]) = (version.into(), kind.into());
                    cluster.add(object)?;
                }
                let next = page["metadata"]["continue"].as_str().unwrap_or_default();
                token = form_urlencoded::byte_serialize(next.as_bytes()).collect();
                if token.is_empty() {
                    break;
                }
            }
            break;
        }
    }
    Ok(cluster)
}

async fn get(connection: &Connection, path: &str, what: &str) -> Result<Value, String> {
    let request = http::Request::get(path).body(Vec::new()).map_err(|error| error.to_string())?;
    let response = tokio::time::timeout(TIMEOUT, connection.client.request::<Value>(request)).await;
    let response = response.map_or(Err(Problem::TimedOut(TIMEOUT)), |it| it.map_err(Problem::from));
    response.map_err(|problem| explain(what, &connection.url, &problem))
}

/// Writes all `files`, or none if one would replace the user's text.
fn write(output: &Path, files: &[File]) -> Result<(), String> {
    let mut needed = Vec::new();
    for file in files {
        let path = output.join(&file.path);
        if let Some(link) = path.ancestors().take(file.path.components().count()).find(|it| it.is_symlink()) {
            return Err(format!("{} is a link, so nothing is written: remove it", link.display()));
        }
        let existing = match fs::read(&path) {
            Ok(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(format!("cannot read {}: {error}", path.display())),
        };
        match file.write(existing.as_deref()) {
            Write::Needed => needed.push((path, &file.content)),
            Write::Needless => {}
            Write::Refused => {
                return Err(format!(
                    "{} was edited, or is not from `convert`, so nothing is written: move it away, or choose another --output",
                    path.display()
                ));
            }
        }
    }
    for (path, content) in needed {
        let folder = path.parent().unwrap_or(output);
        // A file that is cut off would pass for an edited one.
        let written = fs::create_dir_all(folder).and_then(|()| {
            let mode = std::os::unix::fs::PermissionsExt::from_mode(0o666);
            let mut file = tempfile::Builder::new().permissions(mode).tempfile_in(folder)?;
            file.write_all(content.as_bytes())?;
            file.persist(&path).map(drop).map_err(|error| error.error)
        });
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}

/// Returns the files below `folder` that an earlier run has written, and that are not among `files`.
fn left_over(output: &Path, folder: &Path, files: &[File]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for (name, is_folder) in Local.list(folder).unwrap_or_default() {
        let path = folder.join(&name);
        if is_folder && (folder != output || ["releases", ".set-aside"].contains(&&*name)) {
            found.extend(left_over(output, &path, files));
        } else if !files.iter().any(|it| output.join(&it.path) == path)
            && Local.text(&path).is_some_and(|it| is_own(&it))
        {
            found.push(path);
        }
    }
    found
}

/// Returns the result of a call of git, unless it fails.
fn block_on<T, E>(call: impl Future<Output = Result<T, E>>) -> Option<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?.block_on(call).ok()
}

/// The file system and git of this machine.
struct Local;

impl Disk for Local {
    fn list(&self, folder: &Path) -> Option<Vec<(String, bool)>> {
        let entry = |it: fs::DirEntry| {
            (it.file_name().to_string_lossy().into_owned(), it.file_type().is_ok_and(|it| it.is_dir()))
        };
        let mut entries: Vec<_> = fs::read_dir(folder).ok()?.flatten().map(entry).collect();
        entries.sort();
        Some(entries)
    }

    fn text(&self, file: &Path) -> Option<String> {
        file.is_file().then(|| solar_input::text(file).ok()).flatten()
    }

    fn commit(&self, folder: &Path) -> Option<String> {
        block_on(Git::at(folder).head())?
    }

    fn changes(&self, folder: &Path, commit: &str) -> Option<Changes> {
        let git = Git::at(folder);
        let commit = block_on(git.resolve(commit))??;
        let list = |arguments: &[&str]| -> Option<Vec<_>> {
            let names = block_on(git.run(arguments))?;
            Some(
                String::from_utf8_lossy(&names)
                    .split_terminator('\0')
                    .map(|name| folder.join(name))
                    .collect(),
            )
        };
        let diff = |filter| {
            list(&["diff", "--name-only", "--no-renames", "--relative", "-z", filter, &commit, "--"])
        };
        let new =
            [diff("--diff-filter=A")?, list(&["ls-files", "--others", "--exclude-standard", "-z"])?].concat();
        Some(Changes { edited: diff("--diff-filter=a")?, new })
    }

    fn has_edits_since_version(&self, folder: &Path) -> bool {
        let git = Git::at(folder);
        let last = |path| block_on(git.ask(&["log", "-1", "--format=%H", "--", path])).flatten();
        last(".") != last("Chart.yaml")
    }
}
