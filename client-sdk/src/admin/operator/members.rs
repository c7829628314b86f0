//! Lists, adds and removes the members of metad, and finishes upgrades.

use super::Operator;
use crate::error::Error;
use seamlog_wire::admin::request;
use seamlog_wire::members::{MemberAddr, MemberInfo};

impl Operator {
    /// Returns metad's members as its leader sees them, sorted by name. The list is empty if the
    /// log is in etcd, where members do not know of each other.
    pub async fn list_members(&self) -> Result<Vec<MemberInfo>, Error> {
        self.read("list members", request::ListMembers).await
    }

    /// Returns the cluster's time in Unix milliseconds, or `None` while fewer than three nodes have
    /// reported their clocks. Unlike [`Operator::status`], it needs no ACL.
    pub async fn cluster_time(&self) -> Result<Option<u64>, Error> {
        self.read("ask for the time", request::ClusterTime).await
    }

    /// Allows the metad with the certificate `name` to join from `addr` (`host:port`). It gets its
    /// vote once it runs and has caught up; this call does not wait for that. Fails if the log is
    /// in etcd, or if a different member has the name or the address.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// use seamlog::unstable::{MemberInfo, MemberState, Status};
    /// client.operator().add_member("metad-9", "127.0.0.1:7109").await?;
    /// let Status { leader, .. } = client.operator().status().await?;
    /// for MemberInfo { name, state, .. } in client.operator().list_members().await? {
    ///     println!("{name}: {}, healthy: {}", state.as_str(), state.is_healthy());
    ///     assert_eq!(state == MemberState::Leader, name == leader);
    /// }
    /// client.operator().remove_member("metad-9").await?;
    /// # Ok(()) });
    /// ```
    pub async fn add_member(&self, name: &str, addr: &str) -> Result<(), Error> {
        let member = MemberAddr {
            name: name.to_owned(),
            addr: addr.to_owned(),
        };
        self.change(&format!("add {name}"), request::AddMember { member })
            .await
    }

    /// Removes a member, which then idles. Succeeds if there is no such member. Fails if the log is
    /// in etcd, or if no working majority would be left.
    pub async fn remove_member(&self, name: &str) -> Result<(), Error> {
        self.change(
            &format!("remove {name}"),
            request::RemoveMember { name: name.into() },
        )
        .await
    }

    /// Raises the cluster's format level to the newest that its processes know, and returns it. A
    /// release that does not know the level cannot start afterwards. Fails while a member or a live
    /// node does not answer, or any process runs such a release.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// let level = client.operator().finish_upgrade().await?;
    /// assert_eq!(client.operator().status().await?.format_level, level);
    /// # Ok(()) });
    /// ```
    pub async fn finish_upgrade(&self) -> Result<u32, Error> {
        self.change("finish the upgrade", request::FinishUpgrade)
            .await
    }
}
