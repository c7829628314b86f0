//! Warns before the routers run out of memory for committed transactions and forget some early. A
//! stopped job, such as Flink's, may need to repeat its last commit when it resumes.

use super::Finding;
use seamlog::unstable::RouterLoad;
use seamlog_wire::finding::FindingCode::ManyTransactionalIds;

const WARNING_PERCENT: u8 = 90;

pub fn finding(routers: &[RouterLoad]) -> Option<Finding> {
    let percent = routers.iter().map(|it| it.commit_memory_percent).max()?;
    (percent >= WARNING_PERCENT).then(|| {
        let summary = format!(
            "the finished transactional ids of the last seven days take {percent}% of their room, \
             and at 100% a stopped job of the principal with the most cannot repeat an old commit"
        );
        let remedy = "use fewer ids: in Flink, choose the naming strategy POOLING, or take \
                      checkpoints less often";
        Finding::new(ManyTransactionalIds, summary, remedy)
    })
}

#[cfg(test)]
#[test]
fn the_fullest_router_causes_the_warning_before_it_forgets() {
    let at = |commit_memory_percent| RouterLoad {
        commit_memory_percent,
        ..RouterLoad::default()
    };
    assert!(finding(&[at(0), at(89)]).is_none() && finding(&[]).is_none());
    assert!(finding(&[at(0), at(90)]).is_some_and(|it| it.summary.contains("90%")));
}
