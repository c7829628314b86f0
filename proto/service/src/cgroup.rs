//! Reads the limits that a container or a systemd unit has put on this process.

use crate::memory_limit::MIN_MEMORY_BYTES;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns `wanted_bytes`, or 80 % of the cgroup's limit if that is less, but at least the lowest
/// valid setting. `root` is the root of the file system.
pub(crate) fn fit_memory(wanted_bytes: usize, root: &Path) -> usize {
    let limits = folders("memory", root).into_iter().filter_map(|folder| {
        let text = read(&folder, "memory.max").or_else(|| read(&folder, "memory.limit_in_bytes"));
        text?.trim().parse::<usize>().ok()
    });
    let shares = limits.map(|bytes| bytes / 5 * 4);
    shares.fold(wanted_bytes, usize::min).max(MIN_MEMORY_BYTES)
}

/// Returns how many cores' time the process may use now, or `None` without a limit. `root` is the
/// root of the file system.
pub fn cpu_limit(root: &Path) -> Option<f64> {
    let limits = folders("cpu", root).into_iter().filter_map(|folder| {
        let in_version_1 = || {
            let quota = read(&folder, "cpu.cfs_quota_us")?;
            Some(quota + &read(&folder, "cpu.cfs_period_us")?)
        };
        let text = read(&folder, "cpu.max").or_else(in_version_1)?;
        // The quota of a group without a limit is `max` or -1.
        let mut numbers = text.split_whitespace().map(|it| it.parse::<u64>().ok());
        Some(numbers.next()?? as f64 / numbers.next()?? as f64)
    });
    limits.reduce(f64::min)
}

/// Returns the folders of the process's group and of its parents, for version 2 and for this
/// controller of version 1. A container may see its own group at the top of the mount, and no
/// folder at the group's path.
fn folders(controller: &str, root: &Path) -> Vec<PathBuf> {
    let groups = read(root, "proc/self/cgroup");
    let mut folders = Vec::new();
    let lines = groups.iter().flat_map(|text| text.lines());
    for (controllers, group) in lines.filter_map(|it| it.split_once(':')?.1.split_once(":/")) {
        let mount = match controllers {
            "" => root.join("sys/fs/cgroup"),
            _ if controllers.split(',').any(|it| it == controller) => {
                root.join("sys/fs/cgroup").join(controller)
            }
            _ => continue,
        };
        folders.extend(Path::new(group).ancestors().map(|it| mount.join(it)));
    }
    folders
}

fn read(folder: &Path, file: &str) -> Option<String> {
    fs::read_to_string(folder.join(file)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WANTED: usize = 2 << 30;

    fn fitted(groups: &str, limits: &[(&str, &str)]) -> usize {
        fit_memory(WANTED, root_with(groups, limits).path())
    }

    fn root_with(groups: &str, limits: &[(&str, &str)]) -> tempfile::TempDir {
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
        root
    }

    #[test]
    fn both_versions_tell_the_limit_of_processor_time() {
        let limit = |groups, files: &[_]| cpu_limit(root_with(groups, files).path());
        let files = [("a/b/cpu.max", "max 100000"), ("a/cpu.max", "50000 100000")];
        assert_eq!(
            (limit("0::/a/b", &files), limit("0::/c", &files)),
            (Some(0.5), None)
        );
        for (quota, cores) in [("200000", Some(2.0)), ("-1", None)] {
            let files = [
                ("cpu/a/cpu.cfs_quota_us", quota),
                ("cpu/a/cpu.cfs_period_us", "100000"),
            ];
            assert_eq!(limit("3:cpu,cpuacct:/a", &files), cores);
        }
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
