//! The rules for names. All stores apply them, so no name can leave its bucket or prefix.

use crate::StoreError;

/// Returns whether an object can have this name. A listing skips all others as foreign.
pub(crate) fn is_name(name: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    name.split('/')
        .all(|part| !part.is_empty() && part.bytes().all(allowed))
}

/// Returns `name`, if an object can have it.
pub(crate) fn object(name: &str) -> Result<&str, StoreError> {
    if is_name(name) {
        return Ok(name);
    }
    Err(StoreError::Failed(format!(
        "{name:?} is no name in a bucket: use letters, digits and -, in parts that / separates"
    )))
}

/// Returns the name of a folder without its final `/`.
pub(crate) fn folder(name: &str) -> Result<&str, StoreError> {
    let no_folder = || StoreError::Failed(format!("{name:?} is no folder: end it with /"));
    object(name.strip_suffix('/').ok_or_else(no_folder)?)
}
