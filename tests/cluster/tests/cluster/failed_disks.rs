//! A disk fails, and works again. The tests mount such disks or use a loop device, so they need
//! root.

use crate::rig::{Cluster, array, until};
use rustix::fs::{MemfdFlags, SealFlags};
use seam_lab::DiskFault;
use seamlog::unstable::TopicConfig;
use seamlog_journal::{Disk, RealDisk};
use std::io::IoSlice;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::Command;

const RESTARTS: &str = "so this node restarts";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_returns_by_itself_and_later_each_time() {
    let cluster = Cluster::up("--disks --metad 1 --segd 3 --router 1");
    let topic = cluster.create("t", TopicConfig::default()).await;
    let mut written = "first\n".to_owned();
    cluster.feed("produce t", &written);
    let node = crate::rig::primary(&topic.head().await);
    let log = || cluster.seam(&format!("dev logs {node} -n 100000"));
    let processes = cluster.footprint.processes();
    let mut write = || {
        let line = format!("{}\n", written.len());
        cluster.feed("produce t", &line);
        written += &line;
    };
    let has_failed = || {
        array(&cluster.json("nodes"))
            .iter()
            .any(|it| it["disk_failed"] == true)
    };

    for (round, backoff) in ["backoff=10s", "backoff=20s"].into_iter().enumerate() {
        write();
        let broken = cluster.lab.break_disk(&node, DiskFault::Fail);
        broken.expect("a disk");
        until("the failure", || {
            write();
            has_failed()
        });
        until("a failed probe", || {
            log().matches("the disk still fails").count() > round
        });
        assert!(log().contains(backoff), "{}", log());
        assert_eq!(log().matches(RESTARTS).count(), round);

        cluster.lab.heal().expect("disks");
        until("the restart", || log().matches(RESTARTS).count() > round);
        until("health", || {
            !has_failed() && cluster.json("status")["healthy"] == true
        });
        let restarts = cluster.metric(&node, "disk_restarts", "");
        assert_eq!(restarts, round as f64 + 1.0);
        topic.roll().await;
    }
    assert_eq!(cluster.footprint.processes(), processes);
    assert_eq!(cluster.seam("consume t --from earliest"), written);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_returns_by_itself_and_later_each_time() {
    let cluster = Cluster::up("--disks --metad 3 --segd 3 --router 1");
    let log = || cluster.seam("dev logs metad-2 -n 100000");
    let processes = cluster.footprint.processes();
    let broken = cluster.lab.break_disk("metad-2", DiskFault::Fail);
    broken.expect("a disk");
    // The request makes each member write. Its outcome is unknown if metad-2 leads.
    cluster.run("topic create t", "");
    until("the failure", || log().contains("backoff=10s"));
    until("a failed start", || log().contains("backoff=20s"));
    assert_eq!(cluster.json("status")["healthy"], false);

    cluster.lab.heal().expect("disks");
    until("health", || cluster.json("status")["healthy"] == true);
    assert_eq!(log().matches("starts again after a wait").count(), 2);
    assert_eq!(cluster.footprint.processes(), processes);
}

#[test]
fn no_reader_sees_the_bytes_of_a_failed_sync() {
    let flags = MemfdFlags::ALLOW_SEALING | MemfdFlags::CLOEXEC;
    let medium = rustix::fs::memfd_create("medium", flags).expect("memory");
    rustix::fs::ftruncate(&medium, 1 << 20).expect("memory");
    let losetup = |args: &[&str]| {
        let output = Command::new("losetup")
            .args(args)
            .output()
            .expect("losetup");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let path = format!("/proc/{}/fd/{}", std::process::id(), medium.as_raw_fd());
    let device = losetup(&["--find", "--show", &path]);
    let devices = RealDisk::open_existing(Path::new("/dev")).expect("a folder");
    let file = devices.open(device.trim().trim_start_matches("/dev/"));
    // Linux now removes the device when its last user closes it.
    losetup(&["--detach", device.trim()]);
    let file = file.expect("the device");

    // The seal fails each write of the device, but none into its page cache.
    rustix::fs::fcntl_add_seals(&medium, SealFlags::WRITE).expect("sealed");
    let written = file.write_all_at(&mut [IoSlice::new(&[7; 4096])], 0);
    written.expect("cached");
    assert!(file.sync_data().is_err());
    let mut read = [1; 4096];
    file.read_exact_at(&mut read, 0).expect("read");
    assert!(read == [0; 4096]);
}
