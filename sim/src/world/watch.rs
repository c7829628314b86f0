//! The metadata watch of nodes and routers. After a break it resumes by version at a random member.

use super::World;
use super::event::{Proc, What};
use super::net::{Frame, PipeId};
use seam_wire::meta::MetaUpdate;

#[derive(Debug, Default)]
pub struct Watcher {
    /// The open watch stream.
    pub pipe: Option<PipeId>,
    /// The last metadata version received, or 0 at the start.
    pub version: u64,
    /// The index of the metad member that was dialed last.
    member: u8,
}

impl Watcher {
    /// Returns `true` and advances `version` if `update` came on the current stream and is either
    /// newer or a snapshot.
    pub fn takes(&mut self, pipe: PipeId, update: &MetaUpdate) -> bool {
        let news = self.pipe == Some(pipe) && (update.version > self.version || update.reset);
        if news {
            self.version = update.version;
        }
        news
    }
}

impl World {
    fn watcher(&mut self, who: Proc) -> &mut Watcher {
        match who {
            Proc::Segd(n) => &mut self.segds[usize::from(n)].watcher,
            Proc::Router(n) => &mut self.routers[usize::from(n)].watcher,
            Proc::Metad(_) | Proc::Client(_) => unreachable!("{who:?} has no watch"),
        }
    }

    /// Opens the watch of a node or a router, unless it is open.
    pub(super) fn open_watch(&mut self, who: Proc) {
        let members = self.plan.sizes.metads;
        let turn = u8::try_from(self.dice(who).below(u64::from(members))).expect("below a u8");
        let watcher = self.watcher(who);
        if watcher.pipe.is_some() {
            return;
        }
        watcher.member = (watcher.member + 1 + turn) % members;
        let (member, after) = (watcher.member, watcher.version);
        let pipe = self.open_pipe(who, Proc::Metad(member));
        self.watcher(who).pipe = Some(pipe);
        self.send(pipe, who, Frame::Watch { after });
    }

    /// Schedules a new watch if `pipe` carried the current one.
    pub(super) fn watch_gone(&mut self, who: Proc, pipe: PipeId) {
        if self.watcher(who).pipe.take_if(|own| *own == pipe).is_some() {
            let at = self.now + self.dice(who).between(1_000, 20_000);
            self.at(at, who, What::Watch);
        }
    }
}
