//! Brings the segd nodes and metad's members to the numbers from 1 up to a count.
//!
//! [`Target::plan`] checks both tiers before [`Plan::run`] changes either. Neither starts a process
//! or waits for a new one, because the caller may start those only afterwards.

use crate::error::{OpsError, Result};
use crate::{Progress, drain, removal};
use seamlog::ErrorCode;
use seamlog::unstable::{MemberInfo, NodeInfo, NodeStatus, Operator, TopicInfo};
use seamlog_wire::members::{MAX_MEMBERS, MemberAddr};

/// The largest count of nodes. Each absent number costs one request.
const MAX_NODES: u32 = 10_000;

/// The wanted size. `None` leaves a tier as it is.
#[derive(Clone, Debug, Default)]
pub struct Target {
    pub segd: Option<u32>,
    /// Has no effect if the log is in etcd, where each running metad is a member.
    pub metad: Option<u32>,
    /// The `host:port` of new members, with `{}` for the number. `None` follows the address of a
    /// member that has its own name in it.
    pub metad_address: Option<String>,
}

/// The changes that lead to a [`Target`].
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// A sentence for each tier that loses its redundancy.
    pub warnings: Vec<String>,
    /// The ids of the wanted nodes that are leaving, removed or new.
    admit_nodes: Vec<u32>,
    remove_nodes: Vec<NodeInfo>,
    add_members: Vec<MemberAddr>,
    /// Those that do not work come first, so that each step keeps a majority.
    remove_members: Vec<MemberInfo>,
}

impl Target {
    /// Reads the cluster, and changes nothing. Fails if a topic would have fewer working nodes than
    /// replicas, if metad would have no working majority, or if a count or an address is invalid.
    pub async fn plan(&self, admin: &Operator) -> Result<Plan> {
        let mut plan = Plan::default();
        if let Some(count) = self.segd {
            let nodes = admin.list_nodes().await?;
            let topics = admin.list_topics().await?;
            plan.fit_nodes(count, nodes, &topics)?;
        }
        if let Some(count) = self.metad {
            let members = admin.list_members().await?;
            plan.fit_members(count, &members, self.metad_address.as_deref())?;
        }
        Ok(plan)
    }
}

impl Plan {
    /// Returns the names of the nodes and members that go.
    pub fn removed(&self) -> Vec<String> {
        let nodes = self.remove_nodes.iter().map(|node| &node.name);
        let members = self.remove_members.iter().map(|member| &member.name);
        nodes.chain(members).cloned().collect()
    }

    /// Returns the names of the nodes and members that may join, or stay after all.
    pub fn admitted(&self) -> Vec<String> {
        let nodes = self.admit_nodes.iter().map(|id| format!("segd-{id}"));
        let members = self.add_members.iter().map(|member| member.name.clone());
        nodes.chain(members).collect()
    }

    /// Makes the changes, and waits as [`removal::wait`] does. After a failure, a new plan for the
    /// same target continues the work, and one for the former size takes it back.
    pub async fn run(&self, admin: &Operator, progress: &Progress) -> Result<()> {
        for id in &self.admit_nodes {
            match admin.drain_node(*id, false).await {
                // metad does not know the node, so nothing keeps it out.
                Err(error) if error.code() == Some(ErrorCode::InvalidArgument) => {}
                admitted => admitted?,
            }
        }
        let ids = Vec::from_iter(self.remove_nodes.iter().map(|node| node.id));
        removal::order(admin, &ids).await?;
        removal::wait(admin, &ids, progress).await?;
        for member in &self.remove_members {
            progress.show(&format!("removing {}", member.name));
            admin.remove_member(&member.name).await?;
        }
        for member in &self.add_members {
            progress.show(&format!("adding {}", member.name));
            admin.add_member(&member.name, &member.addr).await?;
        }
        progress.clear();
        Ok(())
    }

    fn fit_nodes(&mut self, count: u32, nodes: Vec<NodeInfo>, topics: &[TopicInfo]) -> Result<()> {
        if !(1..=MAX_NODES).contains(&count) {
            return refuse(format!("ask for 1 to {MAX_NODES} segd nodes"));
        }
        let (staying, going): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|it| it.id <= count);
        if !going.is_empty() {
            drain::ensure_enough_nodes(topics, count as usize)?;
            let works = |node: &&NodeInfo| node.state != NodeStatus::Dead && !node.disk_failed;
            let working = staying.iter().filter(works).count();
            if working == 0 || drain::ensure_enough_nodes(topics, working).is_err() {
                return refuse(format!(
                    "only {working} of the nodes up to segd-{count} work, which is too few for \
                     all copies: start the others first"
                ));
            }
        }
        if !going.is_empty() && count < 3 {
            let text = "too few nodes stay for a topic with the default of three copies; keep 3";
            self.warnings.push(text.to_owned());
        }
        let is_in = |id: u32| staying.iter().any(|node| node.id == id && !node.leaving);
        self.admit_nodes = (1..=count).filter(|id| !is_in(*id)).collect();
        self.remove_nodes = going;
        Ok(())
    }

    fn fit_members(
        &mut self,
        count: u32,
        members: &[MemberInfo],
        pattern: Option<&str>,
    ) -> Result<()> {
        if !(1..=MAX_MEMBERS).contains(&(count as usize)) {
            return refuse(format!("ask for 1 to {MAX_MEMBERS} members of metad"));
        }
        // A log in etcd has no list of members.
        if members.is_empty() {
            return Ok(());
        }
        let mut staying = Vec::new();
        let mut healthy = 0;
        for member in members {
            let name = &member.name;
            match name.strip_prefix("metad-").map(str::parse::<u32>) {
                Some(Ok(number)) if number > count => self.remove_members.push(member.clone()),
                Some(Ok(number)) => {
                    staying.push(number);
                    healthy += usize::from(member.state.is_healthy());
                }
                _ => return refuse(format!("{name} has no number: use `seam metad` instead")),
            }
        }
        if !self.remove_members.is_empty() && healthy * 2 <= staying.len() {
            return refuse(format!(
                "only {healthy} of the members up to metad-{count} work, which is no majority: \
                 start the others first"
            ));
        }
        if !self.remove_members.is_empty() && count < 3 {
            let text = "with fewer than three members, metad stops when one fails; keep 3 or 5";
            self.warnings.push(text.to_owned());
        }
        self.remove_members.sort_by_key(|it| it.state.is_healthy());
        for number in (1..=count).filter(|number| !staying.contains(number)) {
            self.add_members.push(new_member(number, members, pattern)?);
        }
        Ok(())
    }
}

/// Chooses the address of a new member, as [`Target::metad_address`] describes.
fn new_member(number: u32, members: &[MemberInfo], pattern: Option<&str>) -> Result<MemberAddr> {
    let name = format!("metad-{number}");
    let addr = match pattern {
        Some(pattern) => pattern
            .split_once("{}")
            .map(|(before, after)| format!("{before}{number}{after}")),
        None => members.iter().find_map(|known| {
            let (before, after) = known.addr.split_once(known.name.as_str())?;
            Some(format!("{before}{name}{after}"))
        }),
    };
    let addr = addr.unwrap_or_default();
    let new = MemberAddr { name, addr };
    if !new.is_valid() || members.iter().any(|known| known.addr == new.addr) {
        return refuse(format!(
            "metad-{number} needs an address of its own: give --metad-address, such as \
             'host{{}}:7100', or run `seam metad add metad-{number} HOST:PORT`"
        ));
    }
    Ok(new)
}

fn refuse<T>(why: String) -> Result<T> {
    Err(OpsError::CannotScale(why))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog::unstable::MemberState;

    /// Plans for nodes from 1 on, and three replicas. `+` works, `-` is dead and `<` is leaving.
    fn nodes(states: &str, count: u32) -> Result<Plan> {
        let nodes = states.chars().zip(1..).map(|(state, id)| NodeInfo {
            id,
            name: format!("segd-{id}"),
            leaving: state == '<',
            state: if state == '-' {
                NodeStatus::Dead
            } else {
                NodeStatus::Live
            },
            ..NodeInfo::default()
        });
        let mut plan = Plan::default();
        let mut topic = TopicInfo::default();
        topic.config.replicas = 3;
        plan.fit_nodes(count, nodes.collect(), &[topic])?;
        Ok(plan)
    }

    fn members(states: &str, count: u32, pattern: Option<&str>) -> Result<Plan> {
        let members = states.chars().zip(1..).map(|(state, number)| MemberInfo {
            name: format!("metad-{number}"),
            addr: format!("metad-{number}.log.svc:7100"),
            state: if state == '-' {
                MemberState::Silent
            } else {
                MemberState::Follower
            },
        });
        let mut plan = Plan::default();
        plan.fit_members(count, &Vec::from_iter(members), pattern)?;
        Ok(plan)
    }

    #[test]
    fn the_highest_nodes_go_only_if_the_others_can_hold_all_copies() {
        assert_eq!(
            nodes("+++<-", 3).expect("safe").removed(),
            ["segd-4", "segd-5"]
        );
        assert_eq!(
            nodes("+-+<", 5).expect("safe").admitted(),
            ["segd-4", "segd-5"]
        );
        for (states, count) in [("+++++", 2), ("+-+++", 3), ("", 0)] {
            assert!(nodes(states, count).is_err(), "{states} to {count}");
        }
    }

    #[test]
    fn members_go_only_if_a_majority_stays_and_silent_ones_go_first() {
        assert_eq!(
            members("++-", 1, None).expect("safe").removed(),
            ["metad-3", "metad-2"]
        );
        assert!(members("+--++", 3, None).is_err());
        for unchanged in ["++-", ""] {
            let plan = members(unchanged, 3, None).expect("safe");
            assert!(plan.removed().is_empty() && plan.admitted().is_empty());
        }
    }

    #[test]
    fn only_a_loss_of_redundancy_gets_a_warning() {
        for (states, count, warnings) in [("+++", 1, 1), ("+++", 2, 1), ("++++", 3, 0), ("+", 1, 0)]
        {
            let plan = members(states, count, None).expect("safe");
            assert_eq!(plan.warnings.len(), warnings, "{states} to {count}");
        }
    }

    #[test]
    fn a_new_member_gets_an_address_like_the_others_or_from_the_pattern() {
        for (pattern, addr) in [(None, "metad-2.log.svc:7100"), (Some("m{}:1"), "m2:1")] {
            let plan = members("+", 3, pattern).expect("valid");
            assert_eq!(plan.add_members[0].addr, addr);
        }
        for bad in ["m:1", "m{}"] {
            assert!(members("+", 3, Some(bad)).is_err(), "{bad}");
        }
    }
}
