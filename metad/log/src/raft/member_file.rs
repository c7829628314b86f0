//! The file that names the owner of a data folder. A member that ran on another member's folder
//! would break that member's votes and its own.

use super::StartError;
use seam_journal::{Disk, whole};

const NAME: &str = "member";

/// Marks an unowned folder as belonging to member `id`. Fails if it belongs to another member.
pub fn claim(home: &dyn Disk, id: u64) -> Result<(), StartError> {
    match whole::read(home, NAME)? {
        Some(found) if found.trim_ascii() == id.to_string().as_bytes() => Ok(()),
        Some(found) => Err(StartError::OtherMember {
            id,
            found: String::from_utf8_lossy(&found).trim().to_owned(),
        }),
        None => Ok(whole::replace(home, NAME, &[format!("{id}\n").as_bytes()])?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seam_journal::sim::SimDisk;

    #[test]
    fn a_folder_has_one_member() {
        let home = SimDisk::new(1);
        claim(&home, 2).unwrap();
        claim(&home, 2).unwrap();
        assert!(matches!(
            claim(&home, 3),
            Err(StartError::OtherMember { id: 3, .. })
        ));
    }
}
