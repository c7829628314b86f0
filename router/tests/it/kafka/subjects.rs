//! Tests certificates that are named by their whole subject.

use super::login::sees_topic;
use super::produce::{only, request};
use crate::world::World;
use kafka_protocol::messages::{InitProducerIdRequest, MetadataRequest};
use rcgen::{CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair};
use router::KafkaAuth;
use seamlog_transport::{TlsMaterial, TlsPaths};
use seamlog_wire::ProducerId;
use seamlog_wire::batch::{BatchBuilder, Compression};
use seamlog_wire::meta::MetaItem;
use seamlog_wire::policy::{CertificateNames, Mode, PolicyChange};

/// A router that also trusts a company's CA.
struct Company {
    world: World,
    ca: CertifiedIssuer<'static, KeyPair>,
    dir: tempfile::TempDir,
}

impl Company {
    async fn start(acls: &[&str]) -> Company {
        let dir = tempfile::tempdir().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let file = dir.path().join("company.crt");
        std::fs::write(&file, ca.pem()).unwrap();
        let world = World::start_with(|it| {
            it.kafka.as_mut().unwrap().auth = Some(KafkaAuth::Mtls);
            it.tls.client_ca = Some(file);
        });
        let world = world.await;
        let acls = acls
            .iter()
            .map(|it| PolicyChange::AddAcl(it.parse().unwrap()));
        for change in acls.chain([PolicyChange::SetMode(Mode::Enforce)]) {
            world.publish(MetaItem::Policy(change)).await;
        }
        Company { world, ca, dir }
    }

    fn issue(&self, unit: &str, common_name: Option<&str>) -> TlsMaterial {
        let mut params = CertificateParams::default();
        let subject = &mut params.distinguished_name;
        *subject = DistinguishedName::new();
        subject.push(DnType::OrganizationalUnitName, unit);
        common_name
            .into_iter()
            .for_each(|it| subject.push(DnType::CommonName, it));
        let pair = KeyPair::generate().unwrap();
        let [cert, key] = ["crt", "key"].map(|it| self.dir.path().join(it));
        std::fs::write(&cert, params.signed_by(&pair, &self.ca).unwrap().pem()).unwrap();
        std::fs::write(&key, pair.serialize_pem()).unwrap();
        TlsMaterial::load_foreign(&TlsPaths::new(self.world.ca.ca_cert(), cert, key)).unwrap()
    }

    async fn name_by_subject(&self) {
        let change = PolicyChange::SetCertificateNames(CertificateNames::Subject);
        self.world.publish(MetaItem::Policy(change)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subjects_tell_namesakes_apart_and_admit_a_certificate_without_a_common_name() {
    let denial = "deny User:CN=reports,OU=guests all topic:t";
    let company = Company::start(&["allow User:* all topic:t", denial]).await;
    let world = &company.world;
    let [guest, staff] = ["guests", "staff"].map(|it| company.issue(it, Some("reports")));
    let nameless = company.issue("robots", None);
    world.kafka_tls(&nameless).await.expect_closed().await;
    let mut open = world.kafka_tls(&guest).await;
    let all = MetadataRequest::default().with_topics(None);
    assert_eq!(open.call(12, &all).await.topics.len(), 1);

    company.name_by_subject().await;
    open.expect_closed().await;
    for (holder, sees) in [(&guest, false), (&staff, true), (&nameless, true)] {
        assert_eq!(sees_topic(world.kafka_tls(holder).await).await, sees);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_keeps_its_id_across_the_switch_and_a_namesake_cannot_borrow_a_new_one() {
    let company = Company::start(&["allow User:* all topic:t"]).await;
    let world = &company.world;
    let [guest, staff] = ["guests", "staff"].map(|it| company.issue(it, Some("reports")));
    let draw = async || {
        let init = InitProducerIdRequest::default().with_transactional_id(None);
        world
            .kafka_tls(&staff)
            .await
            .call(4, &init)
            .await
            .producer_id
            .0 as u64
    };
    let writes = async |holder, id| {
        let mut builder = BatchBuilder::new(Compression::None, Some((ProducerId(id), 0, 0)));
        builder.push(1, None, Some(b"value"), &[]).unwrap();
        let produce = request(-1, builder.build().unwrap());
        only(world.kafka_tls(holder).await.call(9, &produce).await).error_code == 0
    };
    let old = draw().await;
    company.name_by_subject().await;
    let new = draw().await;
    assert!(writes(&staff, old).await && writes(&staff, new).await);
    assert!(!writes(&guest, new).await);
}
