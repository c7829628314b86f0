//! Tests of a cluster's topology and files. No process is started.

use crate::files::{read, read_toml, write_toml};
use crate::process::program_dir_of;
use crate::{ClusterOptions, Lab, LabRole, Process, ScaleTarget, Topology, relay::RelayConfig};
use anyhow::Result;
use clap::{Args, FromArgMatches};
use std::{collections::BTreeSet, fs, os::unix::fs::PermissionsExt, path::Path};
use toml::Table;

/// Plans a cluster from flags of `seam dev up`.
fn plan(flags: &str) -> Result<Topology> {
    let command = ClusterOptions::augment_args(clap::Command::new("up").no_binary_name(true));
    let matches = command.try_get_matches_from(flags.split_whitespace())?;
    Topology::plan(
        &Lab::at("unused".as_ref())?,
        &ClusterOptions::from_arg_matches(&matches)?,
    )
}

/// Plans a cluster and writes all its files to a temporary directory.
fn written(flags: &str) -> Result<(tempfile::TempDir, Lab, Topology)> {
    let dir = tempfile::tempdir()?;
    let lab = Lab::at(&dir.path().join("cluster"))?;
    let topology = plan(flags)?;
    lab.create_dirs()?;
    write_toml(&lab.topology_file(), &topology)?;
    assert_eq!(lab.topology()?, topology);
    lab.write_service_files(&topology)?;
    lab.write_client_file()?;
    Ok((dir, lab, topology))
}

fn names(processes: Vec<Process>) -> String {
    Vec::from_iter(processes.into_iter().map(|process| process.name)).join(" ")
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T>, message: &str) {
    let error = format!("{:#}", result.expect_err(message));
    assert!(error.contains(message), "{error}");
}

#[test]
fn a_name_a_role_or_all_select_processes() -> Result<()> {
    let (_dir, lab, _) = written("")?;
    let all =
        "metad-1 metad-2 metad-3 segd-1 segd-2 segd-3 segd-4 segd-5 router-1 router-2 router-3";
    assert_eq!(names(lab.processes()?), format!("relay {all}"));
    assert_eq!(names(lab.select("all")?), all);
    assert_eq!(names(lab.select("metad")?), "metad-1 metad-2 metad-3");
    assert_eq!(names(lab.select("segd-3")?), "segd-3");
    assert_eq!(names(lab.select("relay")?), "relay");
    assert_fails(lab.select("segd-9"), all);
    Ok(())
}

#[test]
fn new_nodes_get_the_lowest_free_ids_alternating_zones_and_unused_ports() -> Result<()> {
    let (_dir, lab, mut topology) = written("--any-kafka-port")?;
    topology.services.retain(|node| node.name() != "segd-2");
    topology.grow(&lab, LabRole::Segd, 6)?;
    let nodes = || topology.of(LabRole::Segd);
    assert!(nodes().map(|node| node.id).eq([1, 3, 4, 5, 2, 6]));
    let racks = [1, 3, 1, 2, 2, 3].map(|rack| Some(format!("rack-{rack}")));
    assert!(nodes().map(|node| node.zone.clone()).eq(racks));
    let distinct = BTreeSet::from_iter(topology.addresses());
    assert_eq!(distinct.len(), 3 * 3 + 6 * 2 + 3 * 3);
    Ok(())
}

#[test]
fn a_breakable_cluster_has_disks_and_addresses_of_its_own_and_no_relay() -> Result<()> {
    let (_dir, lab, mut topology) = written("--netns --disks --metad 1 --segd 2 --router 1")?;
    let services = "metad-1 segd-1 segd-2 router-1";
    let all = format!("disk-metad-1 disk-segd-1 disk-segd-2 {services}");
    assert_eq!(names(lab.processes()?), all);
    assert_eq!(names(lab.select("all")?), services);
    assert_eq!(names(lab.select("segd")?), "segd-1 segd-2");
    topology.grow(&lab, LabRole::Segd, 3)?;
    let mut hosts = BTreeSet::new();
    for service in topology.services {
        let name = service.name();
        assert!(hosts.insert(service.listen.ip()), "{name} shares its host");
        assert!(service.netns.is_some_and(|netns| netns.ends_with(&name)));
    }
    Ok(())
}

#[test]
fn invalid_counts_are_refused_with_a_remedy() -> Result<()> {
    assert_fails(plan("--metad 2"), "--metad must be odd");
    assert_fails(plan("--segd 0"), "--segd must be 1 to 64");
    assert_fails(plan("--router 65"), "--router must be 1 to 64");
    let target = str::parse::<ScaleTarget>;
    assert_eq!(target("segd=7")?, ScaleTarget::Segd(7));
    assert_eq!(target("router=3")?, ScaleTarget::Router(3));
    assert_eq!(target("metad=5")?, ScaleTarget::Metad(5));
    assert_fails(target("relay=2"), "scale metad, segd or router");
    assert_fails(target("segd=0"), "1 to 64");
    assert_fails(target("segd"), "ROLE=COUNT");
    Ok(())
}

#[test]
fn everybody_dials_metad_through_the_relay() -> Result<()> {
    let (_dir, lab, topology) = written("")?;
    let relay: RelayConfig = read_toml(&lab.config_file("relay"))?;
    for (index, member) in topology.of(LabRole::Metad).enumerate() {
        let link = &relay.links[index];
        assert!(link.target == member.listen && Some(link.listen) == member.relay);
        let files = topology
            .services
            .iter()
            .map(|service| lab.config_file(&service.name()));
        for path in files.chain([lab.client_file()]) {
            let file: Table = read_toml(&path)?;
            let members = file.get("members").unwrap_or_else(|| &file["metad"]);
            let addr = link.listen;
            assert_eq!(members[index]["addr"], addr.to_string().into(), "{path:?}");
        }
    }
    Ok(())
}

#[test]
fn the_files_hold_what_the_services_ask_for() -> Result<()> {
    let (_dir, lab, _) = written("")?;
    let segd: Table = read_toml(&lab.config_file("segd-2"))?;
    assert_eq!(segd["id"], 2.into());
    assert_eq!(segd["name"], "segd-2".into());
    assert_eq!(segd["zone"], "rack-2".into());
    assert_eq!(segd["quic"]["max_mtu"], 6500.into());
    for (name, keys) in [
        ("segd-2", "id zone data_dir metad quic"),
        ("metad-1", "id data_dir members access"),
        ("router-1", "zone metad quic kafka"),
    ] {
        let file: Table = read_toml(&lab.config_file(name))?;
        let keys = format!("name listen metrics_listen tls {keys}");
        let found: BTreeSet<_> = file.keys().map(String::as_str).collect();
        assert_eq!(found, keys.split(' ').collect());
        for key in ["ca", "cert", "key"] {
            assert!(Path::new(file["tls"][key].as_str().expect("a path")).is_file());
        }
    }
    let client = seamlog::ClientConfig::load(lab.client_file())?;
    assert_eq!(client, lab.client_config()?);
    seamlog_transport::TlsMaterial::load(client.tls.files().expect("it names files"))?;
    assert_eq!(client.routers.len(), 3);
    let rtt_file = client.dev.and_then(|dev| dev.metad_rtt_file);
    assert_eq!(rtt_file, Some(lab.rtt_file()));
    Ok(())
}

#[test]
fn overrides_reach_their_role_and_keep_the_other_keys() -> Result<()> {
    let flags = "--disks --set segd.limits.sync_age_ms=7 --set segd.limits.sync_age_ms=2s \
                 --set metad.limits.keep_log_bytes=1KiB";
    let (_dir, lab, _) = written(flags)?;
    let file = |name| read_toml::<Table>(&lab.config_file(name));
    let limits = &file("segd-2")?["limits"];
    assert_eq!(limits["sync_age_ms"], 2000.into());
    assert!(limits.get("journal_file_bytes").is_some());
    assert_eq!(file("metad-1")?["limits"]["keep_log_bytes"], 1024.into());
    assert!(!file("router-1")?.contains_key("limits"));
    assert_fails(plan("--set limits.x=1"), "not a role");
    assert_fails(plan("--set segd.x"), "ROLE.KEY=VALUE");
    assert_fails(written("--set segd.name.x=1"), "not a table");
    Ok(())
}

#[test]
fn of_two_clusters_that_start_at_once_the_second_leaves_kafkas_usual_port() -> Result<()> {
    let ((_one, first, _), (_two, second, planned)) = (written("")?, written("")?);
    assert_eq!(planned.kafka_addrs()[0].port(), 9092);
    let claim = first.claim_usual_kafka_addr()?;
    // If another process has the port, the first cluster leaves it.
    let mover = if claim.is_some() { second } else { first };
    assert!(mover.claim_usual_kafka_addr()?.is_none());
    let moved = mover.topology()?.kafka_addrs()[0];
    assert_ne!(moved.port(), 9092);
    let file: Table = read_toml(&mover.config_file("router-1"))?;
    assert_eq!(file["kafka"]["listen"], moved.to_string().into());
    Ok(())
}

#[test]
fn only_the_named_disk_is_lost() -> Result<()> {
    let (_dir, lab, _) = written("")?;
    let files = ["segd-1", "segd-2"].map(|name| lab.data_dir(name).join("file"));
    files.iter().try_for_each(|file| fs::write(file, "data"))?;
    assert_fails(lab.lose_disk("segd"), "one at a time");
    assert_fails(lab.lose_disk("router-1"), "only metad and segd");
    lab.lose_disk("segd-2")?;
    assert_eq!(files.map(|file| file.exists()), [true, false]);
    Ok(())
}

#[test]
fn keys_are_private_and_outlive_a_rewrite() -> Result<()> {
    let (_dir, lab, topology) = written("")?;
    assert_eq!(fs::metadata(lab.root())?.permissions().mode() & 0o077, 0);
    let key = lab.pki_dir().join("segd-1.key");
    let before = read(&key)?;
    lab.write_service_files(&topology)?;
    assert_eq!(read(&key)?, before);
    Ok(())
}

#[test]
fn the_lock_excludes_a_second_command_until_it_is_dropped() -> Result<()> {
    let (_dir, lab, _) = written("")?;
    let lock = lab.lock()?;
    assert_fails(lab.lock(), "another `seam dev` command");
    drop(lock);
    lab.lock().map(drop)
}

#[test]
fn wiping_leaves_other_files_alone() -> Result<()> {
    let (_dir, lab, _) = written("")?;
    let notes = lab.root().join("notes.txt");
    fs::write(&notes, "mine")?;
    lab.wipe()?;
    assert!(notes.is_file() && !lab.topology_file().exists());
    fs::remove_file(&notes)?;
    lab.remove_files()?;
    assert!(!lab.root().exists());
    Ok(())
}

#[test]
fn a_bucket_reaches_all_nodes_and_only_the_clusters_own_is_deleted() -> Result<()> {
    let (dir, lab, mut topology) = written("--set metad.repair.spare_ms=9s")?;
    let outside = dir.path().join("cluster/../outside");
    for place in [outside.to_str(), None] {
        topology.bucket = None;
        topology.bucket = Some(lab.bucket_url(&topology, place)?);
        assert_eq!(lab.bucket_url(&topology, None).ok(), topology.bucket);
        write_toml(&lab.topology_file(), &topology)?;
        lab.write_service_files(&topology)?;
        let node: Table = read_toml(&lab.config_file("segd-5"))?;
        assert_eq!(node["bucket"]["url"].as_str(), topology.bucket.as_deref());
        lab.remove_own_bucket()?;
        assert!(outside.is_dir() && !lab.own_bucket_dir().exists());
    }
    let member: Table = read_toml(&lab.config_file("metad-1"))?;
    assert_eq!(member["bucket"]["backup_ms"].as_integer(), Some(1_000));
    assert_eq!(member["repair"]["spare_ms"].as_integer(), Some(9_000));
    Ok(())
}

/// Regression: with Cargo 1.100, no test of a real cluster found the programs.
#[test]
fn the_programs_are_found_in_both_layouts_of_cargo() {
    for (executable, dir) in [
        ("/t/debug/seam", "/t/debug"),
        ("/t/debug/build/tests/45/out/cluster-45", "/t/debug"),
        ("/opt/a/b/c/out/seam", "/opt/a/b/c/out"),
    ] {
        assert_eq!(program_dir_of(executable.as_ref()), Path::new(dir));
    }
}

#[test]
fn a_restore_refuses_a_cluster_with_data() -> Result<()> {
    let (_dir, lab, _) = written("")?;
    lab.ensure_no_data()?;
    fs::write(lab.data_dir("segd-4").join("journal"), "")?;
    let restored = lab.restore(&Default::default(), &crate::Progress::silent());
    assert_fails(restored, "segd-4 has data");
    Ok(())
}
