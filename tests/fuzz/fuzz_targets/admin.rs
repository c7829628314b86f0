//! Gives the decoder of admin requests arbitrary bytes, and checks what it decodes as metad does.
#![no_main]

use seamlog_wire::admin::{AdminChange, AdminRequest};
use seamlog_wire::codec;
use seamlog_wire::policy::{AccessRequest, Policy};
use seamlog_wire::topic::{NewTopic, TopicConfig, validate_name};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    match codec::load(input).or_else(|_| codec::load_compressed(input)) {
        Ok(AdminRequest::Change(AdminChange::CreateTopic {
            name,
            config,
            options,
        })) => {
            let options = options.map(|it| *it);
            let _ = (
                validate_name(&name),
                NewTopic { config, options }.validate(),
            );
        }
        Ok(AdminRequest::Change(AdminChange::AlterTopicDefaults(change))) => {
            let _ = change.validate();
        }
        Ok(AdminRequest::Change(AdminChange::AlterKafkaSettings { edits, .. })) => {
            let _ = edits.applied_to(&Default::default(), Default::default());
            let _ = edits.as_defaults();
        }
        Ok(AdminRequest::Change(AdminChange::AlterTopic { patch, .. })) => {
            let _ = patch.applied_to(&TopicConfig::default()).validate();
        }
        Ok(AdminRequest::Access(AccessRequest::Change(changes))) => {
            let mut policy = Policy::default();
            for change in &changes {
                if change.check(policy.certificate_names()).is_ok() {
                    policy.apply(change);
                }
            }
            assert_eq!(policy.acls().count(), policy.acl_count());
        }
        Ok(_) | Err(_) => {}
    }
});
