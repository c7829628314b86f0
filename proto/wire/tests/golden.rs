//! The golden bytes of all messages.

use seam_golden::{Golden, sample};
use seam_wire::frame::{Frame, Message};
use seam_wire::*;

/// Adds all messages of a family, and one whole frame.
fn family<M: Message>(golden: Golden, name: &str) -> Golden {
    let frame = Frame::new(sample::<M>())
        .range(RangeId(1))
        .segment(SegmentId(2))
        .epoch(Epoch(3))
        .trace(sample::<TraceContext>())
        .payload("payload".into());
    let bytes = frame.encode().expect("the frame is small").to_bytes();
    golden
        .bytes(&format!("{name} frame"), &bytes)
        .message::<M>(name)
}

#[test]
fn golden_frames() {
    let mut golden = Golden::new("frames");
    golden = family::<msg::ToRouter>(golden, "ToRouter");
    golden = family::<msg::FromRouter>(golden, "FromRouter");
    golden = family::<msg::ToSegd>(golden, "ToSegd");
    golden = family::<msg::FromSegd>(golden, "FromSegd");
    golden = family::<msg::Peer>(golden, "Peer");
    golden = family::<fetch::Fetch>(golden, "Fetch");
    golden = family::<fetch::Fetched>(golden, "Fetched");
    golden = family::<backup::BackupMessage>(golden, "BackupMessage");
    golden = family::<identity::Hello>(golden, "Hello");
    golden = family::<routers::RouterHeartbeat>(golden, "RouterHeartbeat");
    golden.check();
}

#[test]
fn golden_messages_between_metad_and_the_services() {
    Golden::new("metadata")
        .message::<report::Report>("Report")
        .message::<meta::MetaUpdate>("MetaUpdate")
        .message::<copies::Inventory>("Inventory")
        .message::<seam_wire::space::SpaceReport>("SpaceReport")
        .message::<copies::CopyOrder>("CopyOrder")
        .message::<identity::Admission>("Admission")
        .message::<identity::HistoryPoint>("HistoryPoint")
        .bytes("backup", &backup::encode(7, b"state"))
        .check();
}

#[test]
fn golden_admin_messages() {
    Golden::new("admin")
        .stored::<admin::AdminRequest>("AdminRequest")
        .stored::<admin::TopicInfo>("TopicInfo")
        .stored::<admin::NodeInfo>("NodeInfo")
        .stored::<admin::TracedRoll>("TracedRoll")
        .stored::<admin::AcceptedLoss>("AcceptedLoss")
        .stored::<admin::NodeOrphans>("NodeOrphans")
        .stored::<admin::TopicSummary>("TopicSummary")
        .stored::<admin::RecentSegments>("RecentSegments")
        .stored::<health::ClusterHealth>("ClusterHealth")
        .stored::<health::NodeCheck>("NodeCheck")
        .stored::<loss::SealedLoss>("SealedLoss")
        .stored::<members::MemberInfo>("MemberInfo")
        .stored::<routers::RouterView>("RouterView")
        .stored::<policy::AccessInfo>("AccessInfo")
        .stored::<policy::PolicyChanged>("PolicyChanged")
        .check();
}
