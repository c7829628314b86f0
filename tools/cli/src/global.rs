//! The flags that every command takes.

use clap::Args;
use std::path::PathBuf;

/// The default path of the client config file. `seam dev up` writes the file there.
pub const DEFAULT_CONFIG: &str = "./.seam/client.toml";

/// Flags that every command takes.
#[derive(Clone, Debug, Args)]
pub struct Global {
    /// The client config file, which names the routers, metad members and certificates.
    #[arg(long, global = true, default_value = DEFAULT_CONFIG, value_name = "FILE")]
    #[arg(env = "SEAM_CONFIG", hide_env_values = true)]
    pub config: PathBuf,
    /// Print JSON. Later releases keep the keys and may add new ones.
    #[arg(long, global = true)]
    pub json: bool,
    /// How long to wait for a cluster that does not answer, such as 10m or forever [default: 4s at
    /// the start].
    #[arg(long, global = true, value_name = "TIME", value_parser = seam_ops::reach::parse_wait)]
    pub wait: Option<std::time::Duration>,
}
