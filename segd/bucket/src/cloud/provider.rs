//! What differs between the clouds: their URLs, their environment variables, and how their clients
//! are built.

use super::client::Signing;
use super::http::Connector;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};
use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

/// The client retries only briefly: the caller retries too, and must soon learn why a call fails.
const RETRY: RetryConfig = RetryConfig {
    max_retries: 2,
    retry_timeout: Duration::from_secs(5),
    backoff: BackoffConfig {
        init_backoff: Duration::from_millis(100),
        max_backoff: Duration::from_secs(1),
        base: 3.0,
    },
};
/// The variable in which Azure's services name the source of a managed identity.
const AZURE_IDENTITY: &str = "IDENTITY_ENDPOINT";

/// Variables of the environment, by name.
pub(super) type Variables = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Provider {
    S3,
    Google,
    Azure,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub provider: Provider,
    pub bucket: String,
    /// It is empty, or ends in `/`.
    pub prefix: String,
}

impl Provider {
    pub(crate) fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Google => "gs",
            Self::Azure => "az",
        }
    }

    /// Returns how the names of its variables start.
    pub(super) fn family(self) -> &'static str {
        match self {
            Self::S3 => "AWS_",
            Self::Google => "GOOGLE_",
            Self::Azure => "AZURE_",
        }
    }

    pub(crate) fn endpoint_variable(self) -> &'static str {
        match self {
            Self::S3 => "AWS_ENDPOINT_URL",
            Self::Google => "GOOGLE_BASE_URL",
            Self::Azure => "AZURE_STORAGE_ENDPOINT",
        }
    }

    pub(super) fn credential_variables(self) -> &'static str {
        match self {
            Self::S3 => "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            Self::Google => "GOOGLE_APPLICATION_CREDENTIALS",
            Self::Azure => "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
        }
    }

    /// Reads its variables. Unlike the builders' `from_env`, it drops the newline at the end of a
    /// secret, and takes an empty variable for unset, because Compose passes those on.
    pub(super) fn variables(self) -> Variables {
        let ours = |name: &str| {
            name.starts_with(self.family()) || (self == Self::Azure && name == AZURE_IDENTITY)
        };
        std::env::vars_os()
            .filter_map(|(name, value)| {
                let name = name.to_str()?;
                let value = value.to_str()?.trim();
                (ours(name) && !value.is_empty()).then(|| (name.to_owned(), value.to_owned()))
            })
            .collect()
    }
}

impl Location {
    /// Builds a client. It reads the CA certificates and files of credentials, and sends nothing.
    pub(super) fn build(
        &self,
        variables: &Variables,
        signing: Signing,
    ) -> object_store::Result<Box<dyn ObjectStore>> {
        crate::allow_tls12();
        let unsigned = signing == Signing::Unsigned;
        Ok(match self.provider {
            Provider::S3 => Box::new(
                configure(variables, AmazonS3Builder::with_config)
                    .with_bucket_name(&self.bucket)
                    .with_http_connector(Connector)
                    .with_retry(RETRY)
                    .with_skip_signature(unsigned)
                    // Not all servers that speak S3 have the bulk call.
                    .with_disable_bulk_delete(true)
                    .build()?,
            ),
            Provider::Google => Box::new(
                configure(variables, GoogleCloudStorageBuilder::with_config)
                    .with_bucket_name(&self.bucket)
                    .with_http_connector(Connector)
                    .with_retry(RETRY)
                    .with_skip_signature(unsigned)
                    .with_disable_bulk_delete(true)
                    .build()?,
            ),
            Provider::Azure => Box::new(
                configure(variables, MicrosoftAzureBuilder::with_config)
                    .with_container_name(&self.bucket)
                    .with_http_connector(Connector)
                    .with_retry(RETRY)
                    .with_skip_signature(unsigned)
                    .build()?,
            ),
        })
    }
}

/// Returns a builder with the variables that it knows. Its keys are their names in lower case.
fn configure<B: Default, K: FromStr>(variables: &Variables, set: fn(B, K, String) -> B) -> B {
    variables
        .iter()
        .fold(B::default(), |builder, (name, value)| {
            match name.to_ascii_lowercase().parse() {
                Ok(key) => set(builder, key, value.clone()),
                Err(_) => builder,
            }
        })
}
