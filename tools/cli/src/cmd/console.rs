//! `seam console`: serves the console until a signal ends it.

use crate::{global::Global, interrupt::Signals, output::Out, session};
use anyhow::Result;
use clap::Args;
use seam_console::{Options, Server, TlsFiles};
use serde_json::json;
use std::{net::SocketAddr, path::PathBuf};

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Whoever has the token acts with the rights of the client file. With --oidc there is no token: each
person logs in at your identity provider, and has their own rights. Beyond this machine, give the
console a certificate, or a proxy with TLS. See docs/guides/console.md.

Examples:
  seam console                  then open the address that it prints
  seam console --read-only --config monitor.toml
  seam console --listen 0.0.0.0:7300 --allow-host seam.example.com --token-file token
  seam console --listen 0.0.0.0:7300 --tls-cert console.crt --tls-key console.key --oidc oidc.toml
  seam console --trace-url 'http://127.0.0.1:16686/trace/{trace_id}'")]
pub struct Console {
    /// The address to serve on. Port 0 takes any free port.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7300")]
    listen: SocketAddr,
    /// A name under which browsers reach the console, beside localhost and the IP of --listen.
    /// Repeat the flag for several.
    #[arg(long, value_name = "NAME")]
    allow_host: Vec<String>,
    /// Take the token from this file, and do not print it [default: a new token at each start].
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Let people log in at the identity provider that this file names, in place of a token.
    #[arg(long, value_name = "FILE", conflicts_with = "token_file")]
    oidc: Option<PathBuf>,
    /// Serve https with the certificate in this PEM file. The console reloads it when it changes.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The PEM file with that certificate's private key.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Offer no actions, and refuse them.
    #[arg(long)]
    read_only: bool,
    /// Link each roll to this address of a trace viewer, with its id in place of {trace_id}.
    #[arg(
        long,
        value_name = "URL",
        env = "SEAM_TRACE_URL",
        hide_env_values = true
    )]
    trace_url: Option<String>,
}

impl Console {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let options = Options {
            listen: self.listen,
            allowed_hosts: self.allow_host,
            token_file: self.token_file,
            oidc_file: self.oidc,
            tls: self
                .tls_cert
                .zip(self.tls_key)
                .map(|(cert, key)| TlsFiles { cert, key }),
            read_only: self.read_only,
            trace_url: self.trace_url,
        };
        let server = Server::bind(&session::prepare(global)?, options).await?;
        seam_ops::activity::clear();
        crate::output::warn(&server.warnings().await);
        let mut signals = Signals::watch()?;
        let url = server.url();
        out.json_or_line(
            &json!({ "console": url }),
            format!("the console is at {url}"),
        )?;
        out.flush()?;
        tokio::select! {
            () = server.run() => {}
            _ = signals.next() => {}
        }
        Ok(())
    }
}
