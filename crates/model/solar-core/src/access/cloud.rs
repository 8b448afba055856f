//! The clouds whose registries hand out tokens that expire within hours.

use oci_names::Credentials;

/// The user that goes with a token of Azure's registries.
pub const AZURE_USER: &str = "00000000-0000-0000-0000-000000000000";

/// A cloud with a registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cloud {
    /// Amazon ECR.
    Amazon,
    /// Google Artifact Registry.
    Google,
    /// Azure Container Registry.
    Azure,
}

impl Cloud {
    /// Returns the cloud that runs the registry at `host`.
    pub fn of_host(host: &str) -> Option<Self> {
        match host.trim_end_matches(".cn").split('.').collect::<Vec<_>>()[..] {
            [_, "dkr", "ecr" | "ecr-fips", _, "amazonaws", "com"] => Some(Self::Amazon),
            [_, "pkg", "dev"] | [.., "gcr", "io"] => Some(Self::Google),
            [_, "azurecr", ..] => Some(Self::Azure),
            _ => None,
        }
    }

    /// Returns the cloud whose tools give their tokens this `user`.
    pub fn of_user(user: &str) -> Option<Self> {
        match user {
            "AWS" => Some(Self::Amazon),
            "oauth2accesstoken" | "_dcgcloud_token" => Some(Self::Google),
            AZURE_USER => Some(Self::Azure),
            _ => None,
        }
    }

    /// Returns the cloud that has issued `login`, if that expires. `az acr login` saves an identity token.
    pub fn of_login(login: &Credentials) -> Option<Self> {
        match login {
            Credentials::Anonymous => None,
            Credentials::Basic { username, .. } => Self::of_user(username),
            Credentials::IdentityToken { .. } => Some(Self::Azure),
        }
    }

    /// Returns its name in `targetProvider`.
    pub fn provider(self) -> &'static str {
        match self {
            Self::Amazon => "aws",
            Self::Google => "gcp",
            Self::Azure => "azure",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cloud_is_known_by_its_host_or_by_the_user_of_its_tokens() {
        for (host, user, expected) in [
            ("123456789012.dkr.ecr.eu-west-1.amazonaws.com", "AWS", Some("aws")),
            ("123456789012.dkr.ecr.cn-north-1.amazonaws.com.cn", "AWS", Some("aws")),
            ("europe-docker.pkg.dev", "oauth2accesstoken", Some("gcp")),
            ("eu.gcr.io", "_dcgcloud_token", Some("gcp")),
            ("example.azurecr.io", "00000000-0000-0000-0000-000000000000", Some("azure")),
            ("public.ecr.aws", "aws", None),
            ("ghcr.io", "_json_key", None),
        ] {
            let login = Credentials::Basic { username: user.into(), password: "p".into() };
            let found = [Cloud::of_host(host), Cloud::of_login(&login)].map(|it| it.map(Cloud::provider));
            assert_eq!(found, [expected; 2], "{host}");
        }
    }
}
