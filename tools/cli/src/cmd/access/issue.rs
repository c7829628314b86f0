//! `seam access issue`: gives an application its credentials, its ACLs and its clients' settings.

use super::{acl, change, user};
use crate::global::Global;
use crate::output::{Out, spaced, warn};
use crate::session;
use anyhow::{Context, Result, ensure};
use clap::Args;
use seam_hosts::application::Application;
use seamlog::unstable::policy::{
    AccessInfo, Acl, Operation, PolicyChange, ResourceType, draw_password, new_user,
};
use seamlog::unstable::{Operator, RouterView};
use seamlog_wire::access::Principal;
use serde_json::json;
use std::collections::BTreeSet;
use std::path::{PathBuf, absolute};

#[derive(Debug, Args)]
#[command(after_help = "\
A certificate needs the CA's key, so use admin.toml in the cluster's folder, or a local cluster.

Examples:
  seam access issue shop --produce orders
  seam access issue billing --consume orders --group billing
  seam access issue reports --password --consume 'sales-*'    for Kafka clients
  seam access issue shop                                      renew the certificate")]
pub struct Issue {
    /// The application's name, such as billing.
    name: String,
    /// Allow it to write this topic, or a prefix such as 'team-*'. Repeat the flag for several.
    #[arg(long, value_name = "TOPIC")]
    produce: Vec<String>,
    /// Allow it to read this topic or prefix.
    #[arg(long, value_name = "TOPIC")]
    consume: Vec<String>,
    /// Allow it to join this consumer group or prefix.
    #[arg(long)]
    group: Vec<String>,
    /// Allow it to write transactions under this transactional id or prefix.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// Create a user in place of a certificate. The folder then has files only for Kafka clients.
    #[arg(long)]
    password: bool,
    /// The folder to write [default: the name].
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl Issue {
    /// Checks everything first, then changes the cluster, and writes the files last.
    pub async fn run(
        self,
        global: &Global,
        admin: &Operator,
        info: &AccessInfo,
        out: &mut Out,
    ) -> Result<()> {
        let name = &self.name;
        let config = session::settings(global)?;
        let dir = absolute(self.out.clone().unwrap_or_else(|| name.into()))?;
        let remedy = "this command needs the CA's folder; set --config or SEAM_TLS_CA_FILE";
        let ca = absolute(&config.tls.files().context(remedy)?.ca)?;
        let routers = admin.list_routers().await?;
        let brokers = Vec::from_iter(routers.iter().map(RouterView::kafka_addr));
        let application = Application {
            name,
            dir: &dir,
            ca: &ca,
            brokers: &brokers,
        };
        let mut changes = Vec::new();
        let (principal, credentials) = if self.password {
            user::ensure_new(&admin.list_users().await?, name)?;
            let password = draw_password();
            changes.push(PolicyChange::SetUser(Box::new(new_user(name, &password))));
            (Principal::user(name), application.with_password(&password)?)
        } else {
            ensure!(
                !info.admins.contains(name),
                "{name} is an admin; give the application another name"
            );
            ensure!(
                !config.routers.is_empty(),
                "your settings name no router; add one"
            );
            (
                Principal::client(name),
                application.with_certificate(&config.routers)?,
            )
        };
        let principal = &*principal.user;
        let acls = self.acls(principal)?;
        changes.extend(acls.iter().cloned().map(PolicyChange::AddAcl));
        self.warn_of_missing_topics(admin).await?;

        credentials.create_folders()?;
        if !changes.is_empty() {
            change(admin, changes).await?;
        }
        let files = credentials.write();
        let files = files.context("the cluster has the change, but the folder is incomplete")?;

        let mut text = acl::lines(&acls);
        let shown = dir.display();
        text += &format!("{shown} has the files of {principal}: {}", spaced(&files));
        if let Some(copy) = credentials.kept_copy() {
            text += &format!("\nKeep {} to revoke the certificate.", copy.display());
        }
        if !brokers.is_empty() {
            text += match (config.dev.is_some(), self.password) {
                (true, _) => {
                    "\nIf you have not yet, let Kafka clients log in: \
                     seam dev set router.kafka.auth=sasl"
                }
                (false, true) => "\nKafka clients log in at routers whose kafka.auth is sasl.",
                (false, false) => "\nKafka clients log in unless the routers' kafka.auth is none.",
            };
        }
        let value = json!({
            "principal": principal,
            "dir": shown.to_string(),
            "files": files,
            "acls": acls,
            "rules": acls,
        });
        out.json_or_line(&value, text)
    }

    /// Warns of names that may be misspelled. It refuses none: an admin may create the topic later.
    async fn warn_of_missing_topics(&self, admin: &Operator) -> Result<()> {
        let topics = admin.list_topics().await?;
        for name in BTreeSet::from_iter(self.produce.iter().chain(&self.consume)) {
            if !name.ends_with('*') && !topics.iter().any(|topic| topic.name == *name) {
                warn(&[format!(
                    "there is no topic {name} yet; see `seam topic list`"
                )]);
            }
        }
        Ok(())
    }

    fn acls(&self, principal: &str) -> Result<Vec<Acl>> {
        let mut acls = Vec::new();
        for (operation, kind, names) in [
            (Operation::Write, ResourceType::Topic, &self.produce),
            (Operation::Read, ResourceType::Topic, &self.consume),
            (Operation::Read, ResourceType::Group, &self.group),
            (
                Operation::Write,
                ResourceType::TransactionalId,
                &self.transactional_id,
            ),
        ] {
            acls.extend(acl::allowing(principal, operation, kind, names)?);
        }
        Ok(acls)
    }
}
