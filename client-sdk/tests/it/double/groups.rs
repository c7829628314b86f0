//! The router double's answers about groups. It describes and resets them, and evicts nobody.

use super::{GroupLogs, RangeLog};
use seamlog_group::admin::{GroupAction, GroupAnswer, GroupRequest};
use seamlog_group::entry::GroupEntry;
use seamlog_group::state::Group;
use seamlog_group::view::GroupView;
use seamlog_wire::ProducerId;
use seamlog_wire::batch::{BatchBuilder, Compression};

pub fn answer(logs: &GroupLogs, request: &[u8]) -> GroupAnswer {
    let request = GroupRequest::decode(request).unwrap();
    let log = logs.log(&request.log.topic).unwrap();
    let mut group = Group::default();
    for value in log.values() {
        let entry = GroupEntry::decode(&value).ok();
        group.apply(group.next(), value.len(), entry.as_ref());
    }
    match request.action {
        GroupAction::Describe => GroupAnswer::Described(GroupView::of(&group, &|_| true)),
        GroupAction::Reset { reset, silence } => {
            let busy = GroupAnswer::unless_idle(&group, Some(&reset.topic.topic), silence);
            busy.filter(|_| !reset.force).unwrap_or_else(|| {
                append(&log, &reset.entries(&group, 0).unwrap());
                GroupAnswer::Reset
            })
        }
        GroupAction::Delete { .. } | GroupAction::Member(_) => {
            panic!("only a real router deletes a group")
        }
    }
}

fn append(log: &RangeLog, entries: &[GroupEntry]) {
    let stamp = (ProducerId(log.batch_count() as u64), 0, 0);
    let mut batch = BatchBuilder::new(Compression::None, Some(stamp));
    for entry in entries {
        batch
            .push(0, None, Some(entry.encode().as_slice()), &[])
            .unwrap();
    }
    log.append(&batch.build().unwrap()).unwrap();
}
