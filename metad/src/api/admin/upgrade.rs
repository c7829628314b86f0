//! Raises the format level when an operator finishes an upgrade (ADR 28).

use crate::api::admin::AdminService;
use crate::api::status::{marked, read_failed};
use crate::log::ask_status;
use metad_core::Command;
use seamlog_grpc::ProcessRelease;
use seamlog_transport::meta_client::RETRY_KEY;
use seamlog_wire::meta::NodeState;
use seamlog_wire::policy::Mode;
use tonic::Status;

impl AdminService {
    /// Raises the level to the newest that any process knows, and returns it. Refuses while a
    /// member or a live node has not told its release, or a process does not know that level. Also
    /// refuses while a member names no admin, because the access mode becomes `warn` if it is
    /// `off`.
    pub async fn finish_upgrade(&self) -> Result<u32, Status> {
        let live_nodes = {
            let guard = self.lock_current().await?;
            let live = guard
                .meta()
                .nodes()
                .filter(|node| node.state != NodeState::Dead);
            Vec::from_iter(live.map(|node| node.name.clone()))
        };
        let members = self.current_members();
        let others = members.iter().filter(|member| member.name != self.name);
        let ask = |member| ask_status(&self.dialer, &self.engine.cluster, member);
        let lists = futures::future::join_all(others.map(ask)).await;
        let releases = &self.engine.releases;
        let mut processes = releases.list(&self.name);
        let lacks_admin = self.engine.access.config.admins.is_empty();
        let mut without_admin = Vec::from_iter(lacks_admin.then(|| self.name.clone()));
        for status in lists.into_iter().flatten() {
            processes.extend(status.releases);
            without_admin.extend(status.admins.is_empty().then_some(status.name));
        }

        let required = members
            .into_iter()
            .map(|member| member.name)
            .chain(live_nodes);
        let obstacles = obstacles(&processes, required).join("; ");
        if !obstacles.is_empty() {
            let why = format!("{obstacles}; then run `seam cluster finish-upgrade` again");
            // A retry may help: a missing process may just be reopening its watch.
            return Err(marked(Status::failed_precondition(why), RETRY_KEY));
        }
        if !without_admin.is_empty() {
            without_admin.sort();
            return Err(Status::failed_precondition(format!(
                "access.admins is empty on {}: list the common name of your client certificate in \
                 metad.toml, such as admins = [\"ops\"] under [access], and restart one member at \
                 a time; then run `seam cluster finish-upgrade` again",
                without_admin.join(", ")
            )));
        }
        let raised = self
            .engine
            .commit(Command::RaiseLevel(releases.newest_level()))
            .await;
        raised.map_err(|why| read_failed(&self.engine, &why))?;
        let started = self.engine.start_policy(Mode::Warn).await;
        started.map_err(|why| read_failed(&self.engine, &why))?;
        Ok(releases.own.newest_level)
    }
}

/// Says what the operator must do until the `required` names are among the `processes`, and these
/// all have the same newest level.
fn obstacles(processes: &[ProcessRelease], required: impl Iterator<Item = String>) -> Vec<String> {
    let silent = required.filter(|name| processes.iter().all(|process| process.name != *name));
    let silent = silent.map(|name| format!("{name} does not answer: start it or remove it"));
    let releases = processes
        .iter()
        .filter_map(|one| Some((&one.name, one.release.as_ref()?)));
    let newest = releases
        .clone()
        .map(|(_, release)| release)
        .max_by_key(|one| one.newest_level);
    let old = releases.filter_map(|(name, release)| {
        let newest = newest.filter(|newest| newest.newest_level > release.newest_level)?;
        Some(format!(
            "{name} runs {}: restart it with {}",
            release.version, newest.version
        ))
    });
    silent.chain(old).collect()
}
