//! What a member keeps for access control, outside the replicated state.

use super::policy_versions::RouterVersions;
use crate::process::config::AccessConfig;
use seamlog_service::audit::Audit;
use std::sync::Arc;
use tokio::sync::{Mutex, Notify};

/// What a member needs beside the access policy (ACLs, users and quotas) in its state.
#[derive(Default)]
pub struct Access {
    pub config: AccessConfig,
    /// A new cluster without admins keeps the ACL mode `off`. Only the simulator sets this.
    pub may_stay_off: bool,
    /// Stops the member if it has to bootstrap the cluster while its settings name no admin.
    pub lacks_admin: Notify,
    pub audit: Audit,
    pub routers: RouterVersions,
    /// Locked while a list of ACLs is built.
    pub listing: Arc<Mutex<()>>,
}
