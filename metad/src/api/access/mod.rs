//! Checks metad's callers: services by their role, and clients by the admins and the ACLs.
//!
//! Every refusal of a permission is `PermissionDenied`, is audited, and counts as a bad request.

mod needs;

pub use needs::{Need, needed_for};

use crate::api::status::{bad_request, not_leader};
use crate::engine::Engine;
use seamlog_service::audit::Source;
use seamlog_transport::meta_client::{client_named_in, level_named_in};
use seamlog_wire::NodeId;
use seamlog_wire::access::{Action, Principal, Resource, Role, permit};
use seamlog_wire::admin::TopicInfo;
use seamlog_wire::codec::{CLIENT_TOO_OLD, OLDEST_LEVEL};
use seamlog_wire::policy::{Mode, Operation, Policy};
use std::net::SocketAddr;
use tonic::{Request, Status};

/// Returns the sender of `call` if it may take `action` on the cluster, and names no other cluster.
pub fn authorize<T>(
    engine: &Engine,
    call: &Request<T>,
    action: Action,
) -> Result<Principal, Status> {
    crate::api::history::check_cluster(engine, call.metadata())?;
    let peer = seamlog_transport::grpc::peer(call)?;
    let source = source_of(&peer.principal, Some(peer.addr));
    check_role(engine, source, &peer.principal, action, Resource::Cluster)?;
    Ok(peer.principal.clone())
}

/// Refuses unless `principal` may take `action` on `resource`.
pub fn check(
    engine: &Engine,
    principal: &Principal,
    action: Action,
    resource: Resource<'_>,
) -> Result<(), Status> {
    let source = source_of(principal, None);
    check_role(engine, source, principal, action, resource)
}

fn source_of(principal: &Principal, addr: Option<SocketAddr>) -> Source<'_> {
    Source {
        principal: &principal.user,
        addr,
        router: None,
    }
}

fn check_role(
    engine: &Engine,
    source: Source<'_>,
    principal: &Principal,
    action: Action,
    resource: Resource<'_>,
) -> Result<(), Status> {
    permit(principal, action, resource).map_err(|denied| {
        let operation = format!("{action:?}");
        let why = denied.to_string();
        engine.access.audit.refusal(source, &operation, &why, true);
        refusal(engine, why)
    })
}

fn refusal(engine: &Engine, why: String) -> Status {
    engine.metrics.bad_requests.inc();
    Status::permission_denied(why)
}

/// The party that an admin call is for: its sender, or the client whose call a router forwards
/// (ADR 51).
#[derive(Clone)]
pub struct Caller {
    pub principal: Principal,
    /// The caller is among `access.admins`, and has dialed metad itself.
    pub is_admin: bool,
    /// The router that has forwarded the call.
    pub via: Option<Principal>,
    /// The address of the sender, which may be that router.
    pub addr: SocketAddr,
    /// The newest format level that the sender knows.
    level: u32,
}

impl Caller {
    /// Fails if `call` names another cluster, or names a client and does not come from a router.
    pub fn of<T>(engine: &Engine, call: &Request<T>) -> Result<Caller, Status> {
        crate::api::history::check_cluster(engine, call.metadata())?;
        let peer = seamlog_transport::grpc::peer(call)?;
        let sender = peer.principal.clone();
        let addr = peer.addr;
        let (principal, via) = match client_named_in(call.metadata()) {
            Ok(None) => (sender, None),
            Ok(Some(client)) => {
                check(engine, &sender, Action::Forward, Resource::Cluster)?;
                (client, Some(sender))
            }
            Err(status) => return Err(bad_request(engine, status.message())),
        };
        let principal = match principal.certificate {
            Some(_) => engine.lock().meta().policy().named(principal),
            None => principal,
        };
        Ok(Caller {
            is_admin: via.is_none() && engine.access.config.is_admin(&principal),
            principal,
            via,
            addr,
            level: level_named_in(call.metadata()),
        })
    }

    /// Refuses a sender whose release could not decode the answers to admin requests.
    pub fn check_release(&self, engine: &Engine) -> Result<(), Status> {
        if self.level < OLDEST_LEVEL {
            self.check(engine, Action::Administer, Resource::Cluster)?;
            return Err(bad_request(engine, CLIENT_TOO_OLD));
        }
        Ok(())
    }

    /// Leaves out the settings that the caller's release cannot decode.
    pub fn readable(&self, mut topic: TopicInfo) -> TopicInfo {
        topic.config = topic.config.at_level(self.level);
        topic
    }

    /// Describes the caller for the audit.
    pub fn source(&self) -> Source<'_> {
        Source {
            router: self.via.as_ref().map(|router| &*router.name),
            ..source_of(&self.principal, Some(self.addr))
        }
    }

    /// Refuses unless the caller's role may take `action` on `resource`.
    pub fn check(
        &self,
        engine: &Engine,
        action: Action,
        resource: Resource<'_>,
    ) -> Result<(), Status> {
        check_role(engine, self.source(), &self.principal, action, resource)
    }

    /// Returns whether a list may show the topic to the caller. It audits nothing.
    pub fn sees(&self, policy: &Policy, topic: &str) -> bool {
        let describe = Operation::Describe;
        let topic = Resource::Topic(topic);
        self.is_admin || policy.decide(&self.principal, describe, topic).allows()
    }

    /// Refuses unless the caller may ask for this member's status. The member uses the ACLs that
    /// it has, because it must answer without a leader too.
    pub fn check_status(&self, engine: &Engine) -> Result<(), Status> {
        self.check(engine, Action::AskStatus, Resource::Cluster)?;
        if self.is_admin || self.principal.role == Role::Metad {
            return Ok(());
        }
        self.check_acl(engine, Operation::Describe, Resource::Cluster)
    }

    /// Refuses unless the caller has what it needs. It looks up no topic, so a refusal does not
    /// reveal whether one exists. Takes the engine's lock.
    pub fn require(&self, engine: &Engine, need: &Need<'_>) -> Result<(), Status> {
        if let Need::Role(action, resource) = need {
            return self.check(engine, *action, *resource);
        }
        self.check(engine, Action::Administer, Resource::Cluster)?;
        if self.is_admin {
            return Ok(());
        }
        // Only the leader is sure to have the newest ACLs.
        if !*engine.leads.borrow() {
            return Err(not_leader(engine));
        }
        let mode = engine.lock().meta().policy().mode();
        match (need, mode) {
            (Need::Role(action, resource), _) => self.check(engine, *action, *resource),
            (Need::Acls(all), _) => all
                .iter()
                .try_for_each(|(it, on)| self.check_acl(engine, *it, *on)),
            (Need::Operate, Mode::Off) if self.via.is_none() => Ok(()),
            (Need::Operate, _) => {
                let enforced = mode == Mode::Enforce || self.via.is_some();
                self.refuse_as_no_admin(engine, "operate the cluster", enforced)
            }
            (Need::ChangePolicy, Mode::Enforce) => {
                self.check_acl(engine, Operation::Alter, Resource::Cluster)
            }
            (Need::ChangePolicy, Mode::Off | Mode::Warn) => {
                let what = "change ACLs, users or quotas before `seam access enforce`";
                self.refuse_as_no_admin(engine, what, true)
            }
            (Need::SetMode, _) => {
                self.refuse_as_no_admin(engine, "set the mode or the names of certificates", true)
            }
        }
    }

    fn check_acl(&self, engine: &Engine, it: Operation, on: Resource<'_>) -> Result<(), Status> {
        let verdict = engine
            .lock()
            .meta()
            .policy()
            .decide(&self.principal, it, on);
        let settled = engine.access.audit.settle(self.source(), verdict);
        settled.map_err(|why| refusal(engine, why.to_string()))
    }

    /// Audits that only an admin may do `what`, and fails if that is `enforced`.
    fn refuse_as_no_admin(
        &self,
        engine: &Engine,
        what: &str,
        enforced: bool,
    ) -> Result<(), Status> {
        let user = &self.principal.user;
        let why = match self.via {
            Some(_) => format!(
                "{user} may not {what} through a router; use an admin's certificate, and list \
                 metad's members under [[metad]] in the client's settings"
            ),
            None => format!(
                "{user} may not {what}; use an admin's certificate, or add this one's common name \
                 to access.admins in each member's metad.toml"
            ),
        };
        engine
            .access
            .audit
            .refusal(self.source(), what, &why, enforced);
        if enforced {
            return Err(refusal(engine, why));
        }
        Ok(())
    }
}

/// Refuses if `node` is registered under a name that `principal` does not have. An unknown node
/// passes, and the planner tells it to register. Takes the engine's lock.
pub fn check_node(engine: &Engine, principal: &Principal, node: NodeId) -> Result<(), Status> {
    let guard = engine.lock();
    let Some(known) = guard.meta().node(node) else {
        return Ok(());
    };
    let name = Resource::ProcessName(&known.name);
    check(engine, principal, Action::ActAsNode, name)
}
