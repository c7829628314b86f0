//! The golden bytes of all messages. Release 0.2 wrote `frames.hex` and `metadata.hex`, and no test
//! records them again.
#![allow(clippy::unwrap_used)]

use seamlog_golden::{Golden, frozen, sample, samples};
use seamlog_wire::frame::{Frame, Message};
use seamlog_wire::message::{Body, Form};
use seamlog_wire::meta::{MetaItem, MetaUpdate};
use seamlog_wire::*;
use serde::Serialize;
use serde::de::DeserializeOwned;

trait Sampled: Serialize + DeserializeOwned + PartialEq {}
impl<T: Serialize + DeserializeOwned + PartialEq> Sampled for T {}

/// Checks the bytes of release 0.2, and collects the named form of the same types.
struct Messages {
    unchecked: Vec<(String, Vec<u8>)>,
    named: Golden,
}

impl Messages {
    fn take(&mut self, label: &str) -> Vec<u8> {
        let at = self.unchecked.iter().position(|it| it.0 == label);
        self.unchecked.remove(at.expect(label)).1
    }

    /// Records what each entry decodes to, so two fields of a layout cannot trade places unnoticed.
    fn decoded<T: Sampled>(mut self, name: &'static str, decode: fn(&[u8]) -> T) -> Self {
        self.named = self.named.stored::<T>(name);
        let is_ours = |it: &mut (String, Vec<u8>)| it.0.split(' ').next() == Some(name);
        let samples = samples::<T>();
        for (label, bytes) in self.unchecked.extract_if(.., is_ours) {
            let label = format!("of 0.2{}", &label[name.len()..]);
            let value = decode(&bytes);
            if !samples.contains(&value) {
                self.named = self.named.stored_value(name, &label, &value);
            }
        }
        self
    }

    fn body<T: Body + Sampled>(self, name: &'static str) -> Self {
        self.decoded(name, round_trip::<T>)
    }

    fn family<M: Message + Sampled>(mut self, name: &'static str) -> Self {
        let bytes = self.take(&format!("{name} frame"));
        let read = Frame::<M>::from_bytes(bytes.clone().into()).unwrap();
        let frame = Frame::new(read.msg)
            .range(RangeId(1))
            .segment(SegmentId(2))
            .epoch(Epoch(3))
            .trace(sample::<TraceContext>())
            .payload("payload".into());
        assert_eq!(frame.encode().unwrap().to_bytes(), bytes, "{name}");
        self.body::<M>(name)
    }
}

/// Decodes bytes of release 0.2. The value must give them again after it has passed the named form.
fn round_trip<T: Body>(bytes: &[u8]) -> T {
    let value = T::decode(&T::decode(bytes).unwrap().encode(Form::Named)).unwrap();
    assert_eq!(value.encode(Form::Positional), bytes);
    value
}

#[test]
fn golden_messages() {
    let ping = Frame::new(msg::ToSegd::Ping).form(Form::Named);
    let mut all = Messages {
        unchecked: ["frames", "metadata"]
            .into_iter()
            .flat_map(frozen)
            .collect(),
        named: Golden::new("named").bytes("frame", &ping.encode().unwrap().head),
    };
    assert_eq!(all.take("backup"), backup::encode(7, b"state"));
    let mut segment = sample::<MetaUpdate>();
    segment.items = vec![MetaItem::Segment(sample())];
    all.named = all.named.bytes("watch", &segment.encode());
    let all = all
        .family::<msg::ToRouter>("ToRouter")
        .family::<msg::FromRouter>("FromRouter")
        .family::<msg::ToSegd>("ToSegd")
        .family::<msg::FromSegd>("FromSegd")
        .family::<msg::Peer>("Peer")
        .family::<fetch::Fetch>("Fetch")
        .family::<fetch::Fetched>("Fetched")
        .family::<backup::BackupMessage>("BackupMessage")
        .family::<identity::Hello>("Hello")
        .family::<routers::RouterHeartbeat>("RouterHeartbeat")
        .body::<report::Report>("Report")
        .body::<copies::Inventory>("Inventory")
        .body::<space::SpaceReport>("SpaceReport")
        .body::<identity::Admission>("Admission")
        .body::<identity::HistoryPoint>("HistoryPoint")
        .decoded("MetaUpdate", |bytes| MetaUpdate::decode(bytes).unwrap())
        .decoded("CopyOrder", |order| {
            let list_of_one = [&[order[0], 1], &order[1..]].concat();
            round_trip::<Vec<copies::CopyOrder>>(&list_of_one).remove(0)
        });
    assert_eq!(all.unchecked, []);
    all.named.check();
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
        .stored::<routers::CheckedIn>("CheckedIn")
        .stored::<policy::AccessInfo>("AccessInfo")
        .stored::<policy::PolicyChanged>("PolicyChanged")
        .check();
}
