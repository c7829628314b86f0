//! The URL of a bucket. No error repeats what was written, because that may contain credentials.

#[cfg(feature = "cloud")]
use crate::cloud::{Cloud, Location, Provider};
use crate::{ObjectStore, folder::Folder};
use std::fmt;
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

const FORMS: &str = "write file:///absolute/folder, s3://bucket[/prefix], gs://bucket[/prefix] or \
                     az://container[/prefix]";

/// Where the objects are: `file:///absolute/folder`, `s3://bucket[/prefix]`, `gs://bucket[/prefix]`
/// or `az://container[/prefix]`. It contains no credentials, so a log may show it. A folder's path
/// is taken as it is written: `%20` is not a space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketUrl(Place);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    Folder(PathBuf),
    #[cfg(feature = "cloud")]
    Cloud(Location),
}

impl BucketUrl {
    /// Returns the store. This call needs no runtime and touches neither network nor disk, so a
    /// missing bucket or bad credentials show only in the store's calls.
    ///
    /// It fails only if the system refuses the resources for a cloud store's runtime.
    pub fn open(&self) -> Result<Arc<dyn ObjectStore>, String> {
        Ok(match &self.0 {
            Place::Folder(root) => Arc::new(Folder::new(root)),
            #[cfg(feature = "cloud")]
            Place::Cloud(location) => Arc::new(Cloud::new(location.clone())?),
        })
    }
}

impl FromStr for BucketUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        // A secret key may contain `/`, so an `@` counts wherever it is, except in a folder's path.
        let has_user = rest.contains('@') && !(scheme == "file" && rest.starts_with('/'));
        if has_user || text.contains(['?', '#']) {
            return Err(
                "a bucket's URL has no user, password, query or fragment: remove them, and give \
                 segd its credentials in its environment"
                    .to_owned(),
            );
        }
        let place = match scheme {
            "file" => folder(rest)?,
            #[cfg(feature = "cloud")]
            "s3" => cloud(Provider::S3, rest)?,
            #[cfg(feature = "cloud")]
            "gs" => cloud(Provider::Google, rest)?,
            #[cfg(feature = "cloud")]
            "az" => cloud(Provider::Azure, rest)?,
            #[cfg(not(feature = "cloud"))]
            "s3" | "gs" | "az" => {
                return Err(
                    "this build (such as that of deploy/demo) has only folders: write \
                     file:///absolute/folder, or take a release or `cargo build --release`, which \
                     have S3, GCS and Azure"
                        .to_owned(),
                );
            }
            _ => return Err(format!("this is no URL of a bucket: {FORMS}")),
        };
        Ok(Self(place))
    }
}

fn folder(text: &str) -> Result<Place, String> {
    let path = Path::new(text);
    let climbs = path.components().any(|part| part == Component::ParentDir);
    if !path.is_absolute() || climbs || text.contains(char::is_control) {
        return Err(
            "a folder's URL has three slashes, and a path without `..` or control characters: \
             write file:///absolute/folder"
                .to_owned(),
        );
    }
    Ok(Place::Folder(path.components().collect()))
}

#[cfg(feature = "cloud")]
fn cloud(provider: Provider, text: &str) -> Result<Place, String> {
    let text = text.strip_suffix('/').unwrap_or(text);
    let (bucket, prefix) = text.split_once('/').unwrap_or((text, ""));
    let scheme = provider.scheme();
    if bucket.contains(':') {
        return Err(format!(
            "a bucket's URL names no server: write {scheme}://bucket[/prefix], and put the \
             server's address into {}",
            provider.endpoint_variable()
        ));
    }
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_part = |part: &str| !matches!(part, "" | "." | "..") && part.bytes().all(allowed);
    if !text.split('/').all(is_part) {
        return Err(format!(
            "write {scheme}://bucket[/prefix], with only letters, digits, `-`, `_` and `.` in the \
             bucket and in each part of the prefix"
        ));
    }
    Ok(Place::Cloud(Location {
        provider,
        bucket: bucket.to_owned(),
        prefix: String::from_iter(prefix.split_terminator('/').flat_map(|part| [part, "/"])),
    }))
}

impl fmt::Display for BucketUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Place::Folder(root) => write!(f, "file://{}", root.display()),
            #[cfg(feature = "cloud")]
            Place::Cloud(at) => {
                let url = format!("{}://{}/{}", at.provider.scheme(), at.bucket, at.prefix);
                f.write_str(url.trim_end_matches('/'))
            }
        }
    }
}

/// Runs only with `--no-default-features`.
#[cfg(not(feature = "cloud"))]
#[test]
fn a_build_without_cloud_names_the_builds_that_have_it() {
    for url in ["s3://b", "gs://b", "az://b"] {
        let error = url.parse::<BucketUrl>().unwrap_err();
        assert!(error.contains("cargo build --release"));
    }
}
