//! Reads the memory limit that a container or a systemd unit has put on this process.

use crate::memory_limit::MIN_MEMORY_BYTES;
use std::fs;
use std::path::Path;

/// Returns `wanted_bytes`, or 80 % of the cgroup's limit if that is less, but at least the lowest
/// valid setting. `root` is the root of the file system.
pub(crate) fn fit_memory(wanted_bytes: usize, root: &Path) -> usize {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(|line| limit_bytes(line, root));
    let shares = limits.map(|bytes| bytes / 5 * 4);
    shares.fold(wanted_bytes, usize::min).max(MIN_MEMORY_BYTES)
}

/// Returns the lowest limit of the group in this line of `/proc/self/cgroup`, and of its parents.
/// A container may see its own group at the top of the mount, and no folder at the line's path.
fn limit_bytes(line: &str, root: &Path) -> Option<usize> {
    let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
    let (mount, file) = match controllers {
        "" => ("sys/fs/cgroup", "memory.max"),
        "memory" => ("sys/fs/cgroup/memory", "memory.limit_in_bytes"),
        _ => return None,
    };
    let limits = Path::new(group).ancestors().filter_map(|group| {
        let text = fs::read_to_string(root.join(mount).join(group).join(file)).ok()?;
        text.trim().parse::<usize>().ok()
    });
    limits.min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WANTED: usize = 2 << 30;

    fn fitted(groups: &str, limits: &[(&str, &str)]) -> usize {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        };
        write("proc/self/cgroup", groups);
        for (file, limit) in limits {
            write(&format!("sys/fs/cgroup/{file}"), limit);
        }
        fit_memory(WANTED, root.path())
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_parents_counts() {
        let limits = [
            ("a/b/c/memory.max", "max"),
            ("a/b/memory.max", "900000000"),
            ("a/memory.max", "500000000"),
        ];
        assert_eq!(fitted("0::/a/b/c", &limits), 400_000_000);
        assert_eq!(fitted("0::/other", &limits), WANTED);
        assert_eq!(fitted("0::/", &[("memory.max", "4096")]), MIN_MEMORY_BYTES);
    }

    #[test]
    fn a_container_under_version_1_finds_its_limit_at_the_top() {
        let (groups, file) = (
            "5:cpu:/\n4:memory:/pods/a\n0::/",
            "memory/memory.limit_in_bytes",
        );
        assert_eq!(fitted(groups, &[(file, "500000000")]), 400_000_000);
        assert_eq!(fitted(groups, &[(file, "9223372036854771712")]), WANTED);
    }
}
