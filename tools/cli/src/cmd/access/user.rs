//! `seam user`: manages the users who log in with a password. This command generates the password,
//! and only its verifiers go to the cluster.

use super::change;
use crate::consent::Consent;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Result, ensure};
use clap::Subcommand;
use seamlog::unstable::Operator;
use seamlog::unstable::policy::{PolicyChange, draw_password, new_user};
use seamlog_wire::policy::check_user_name;
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Create a user, and print its password. `seam access issue --password` also adds ACLs and
    /// writes the clients' settings.
    #[command(after_help = "Example:\n  seam user create billing")]
    Create {
        /// ACLs call this user User:NAME.
        name: String,
    },
    /// Print a new password for a user, and close its connections.
    #[command(after_help = "Example:\n  seam user reset billing")]
    Reset {
        /// The user's name.
        name: String,
    },
    /// Delete a user, and close its connections. Its ACLs stay.
    #[command(after_help = "Example:\n  seam user delete billing")]
    Delete {
        /// The user's name.
        name: String,
        #[command(flatten)]
        consent: Consent,
    },
    /// Show the users' names.
    #[command(after_help = "Example:\n  seam user list")]
    List,
}

impl UserCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let users = admin.list_users().await?;
        match self {
            UserCommand::Create { name } => {
                ensure_new(&users, &name)?;
                set_password(&admin, &name, out).await
            }
            UserCommand::Reset { name } => {
                ensure_known(&users, &name)?;
                set_password(&admin, &name, out).await
            }
            UserCommand::Delete { name, consent } => {
                ensure_known(&users, &name)?;
                consent.ask(&format!("delete the user {name}"))?;
                let done = change(&admin, vec![PolicyChange::RemoveUser(name.clone())]).await?;
                let value = json!({ "deleted": name, "lagging_routers": done.lagging_routers });
                out.json_or_line(&value, format!("deleted the user {name}; its ACLs stay"))
            }
            UserCommand::List if out.is_json() => out.json(&users),
            UserCommand::List => out.table(&["USER"], users.into_iter().map(|name| [name])),
        }
    }
}

/// Fails if `name` is invalid, or among the `users`.
pub fn ensure_new(users: &[String], name: &str) -> Result<()> {
    check_user_name(name)?;
    ensure!(
        users.iter().all(|user| user != name),
        "the user {name} exists; `seam user reset {name}` gives it a new password"
    );
    Ok(())
}

fn ensure_known(users: &[String], name: &str) -> Result<()> {
    ensure!(
        users.iter().any(|user| user == name),
        "there is no user {name}; see `seam user list`"
    );
    Ok(())
}

async fn set_password(admin: &Operator, name: &str, out: &mut Out) -> Result<()> {
    let password = draw_password();
    let user = Box::new(new_user(name, &password));
    let lagging = change(admin, vec![PolicyChange::SetUser(user)])
        .await?
        .lagging_routers;
    out.json_or_line(
        &json!({ "user": name, "password": password, "lagging_routers": lagging }),
        format!("User:{name} has this password, which no command shows again:\n{password}"),
    )
}
