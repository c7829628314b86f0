//! How a client logs in at the routers: the table `[login]`, and its constructors in code.

use super::secret::{SecretSource, TokenError};
use futures::FutureExt;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A password or a token, with which a client logs in at the routers in place of a certificate.
///
/// The client gets a new token by itself before the last one expires. Clones share their token.
/// `Debug` shows no secret, and serializing fails unless all secrets are in files.
///
/// ```
/// # seamlog::example::run(async |client, _| {
/// # let ca = client.config().tls.files().unwrap().ca.clone();
/// use seamlog::{ClientConfig, Login, TlsPaths};
/// let issuer = "https://id.example.com/realms/shop";
/// let config = ClientConfig::builder(TlsPaths::ca_only(ca))
///     .router("seam.example.com:7000")
///     .login(Login::client_credentials(issuer, "billing", "secret"))
///     .build();
/// assert!(!format!("{config:?}").contains("\"secret\""));
/// # Ok(()) });
/// ```
#[derive(Clone, Deserialize)]
#[serde(from = "LoginSettings")]
pub struct Login {
    settings: Box<LoginSettings>,
    pub(crate) source: Arc<SecretSource>,
}

/// Logs in at the routers, in place of a certificate. Name one of: a user with its password, a
/// token, or a client of an identity provider. Relative paths start at this file's directory.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub(crate) struct LoginSettings {
    /// The name from `seam user create`.
    pub user: Option<String>,
    /// The user's password.
    pub password: Option<String>,
    /// A file with that password. The client reads it for each login.
    pub password_file: Option<PathBuf>,
    /// An access token. The client loses its connections when it expires.
    pub token: Option<String>,
    /// A file with an access token that another program keeps fresh, as Kubernetes does. The client
    /// reads it for each login and renewal.
    pub token_file: Option<PathBuf>,
    /// The identity provider from which the client gets its tokens, by client credentials.
    pub issuer: Option<String>,
    /// The client's id at that provider.
    pub client_id: Option<String>,
    /// Its secret there.
    pub client_secret: Option<String>,
    /// A file with that secret.
    pub client_secret_file: Option<PathBuf>,
    /// The scopes to ask for, with spaces between them.
    pub scope: Option<String>,
    /// The PEM file with the CAs of the provider's https. If unset, the system's CAs count.
    pub ca_file: Option<PathBuf>,
}

impl Login {
    /// Logs in as the user `name`. The routers' `logins` must have `"password"`.
    pub fn password(name: impl Into<String>, password: impl Into<String>) -> Login {
        Login::from(LoginSettings {
            user: Some(name.into()),
            password: Some(password.into()),
            ..LoginSettings::default()
        })
    }

    /// Shows the access token in this file, which another program keeps fresh. This and the next
    /// two need `"token"` in the routers' `logins`.
    pub fn token_file(path: impl Into<PathBuf>) -> Login {
        Login::from(LoginSettings {
            token_file: Some(path.into()),
            ..LoginSettings::default()
        })
    }

    /// Gets tokens from the identity provider `issuer`, as its client `id` (RFC 6749, 4.4). It
    /// trusts the system's CAs for that. The table `[login]` can also name a scope and other CAs.
    pub fn client_credentials(
        issuer: impl Into<String>,
        id: impl Into<String>,
        secret: impl Into<String>,
    ) -> Login {
        Login::from(LoginSettings {
            issuer: Some(issuer.into()),
            client_id: Some(id.into()),
            client_secret: Some(secret.into()),
            ..LoginSettings::default()
        })
    }

    /// Calls `fetch` for each new connection, and after half of a token's remaining life. It should
    /// cache its token. The client repeats it after an error, whose text must hold no secret.
    pub fn token_from<F>(fetch: impl Fn() -> F + Send + Sync + 'static) -> Login
    where
        F: Future<Output = Result<String, TokenError>> + Send + 'static,
    {
        Login {
            settings: Box::default(),
            source: Arc::new(SecretSource::Callback(Box::new(move || fetch().boxed()))),
        }
    }

    pub(crate) fn user(&self) -> Option<&str> {
        self.settings.user.as_deref()
    }

    /// Returns the same login, with `base` before each relative path.
    pub(super) fn anchored(&self, base: &Path) -> Login {
        let mut settings = self.settings.clone();
        let files = [
            &mut settings.password_file,
            &mut settings.token_file,
            &mut settings.client_secret_file,
            &mut settings.ca_file,
        ];
        for file in files.into_iter().flatten() {
            *file = base.join(&*file);
        }
        Login::from(*settings)
    }
}

#[doc(hidden)]
impl From<LoginSettings> for Login {
    fn from(settings: LoginSettings) -> Login {
        let source = SecretSource::of(&settings).unwrap_or_else(SecretSource::Invalid);
        Login {
            settings: Box::new(settings),
            source: Arc::new(source),
        }
    }
}

impl PartialEq for Login {
    fn eq(&self, other: &Login) -> bool {
        let is_in_settings = !matches!(*self.source, SecretSource::Callback(_));
        self.settings == other.settings
            && (is_in_settings || Arc::ptr_eq(&self.source, &other.source))
    }
}

impl Eq for Login {}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").finish_non_exhaustive()
    }
}

impl Serialize for Login {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let it = &self.settings;
        let files = [&it.password_file, &it.token_file, &it.client_secret_file];
        let texts = [&it.password, &it.token, &it.client_secret];
        if files.iter().all(|it| it.is_none()) || texts.iter().any(|it| it.is_some()) {
            return Err(serde::ser::Error::custom(
                "a login's secret must be in a file",
            ));
        }
        it.serialize(to)
    }
}
