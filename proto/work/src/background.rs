//! A second runtime for background work. Its threads have a low priority, so on a busy machine the
//! appends run first (ADR 109).

use std::io;
use tokio::runtime::{Builder, Handle, Runtime};

/// How much higher the threads' nice value is than that of the process. With 10 a thread gets a
/// tenth of a contested core, so a repair still ends.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// The two runtimes of a service. In a simulation they are the same.
#[derive(Clone, Debug)]
pub struct Runtimes {
    /// Serves appends, replication and live tails.
    pub foreground: Handle,
    /// Its tasks must hold no lock that the foreground needs while they copy data or make a system
    /// call. The kernel may stop them there for many milliseconds.
    pub background: Handle,
}

/// Stops the background runtime when it is dropped. It does not wait for blocking calls.
pub struct BackgroundRuntime(Option<Runtime>);

impl Runtimes {
    /// Starts a background runtime with as many threads as the current one, which becomes the
    /// foreground.
    pub fn start() -> io::Result<(Runtimes, BackgroundRuntime)> {
        let foreground = Handle::current();
        let threads = foreground.metrics().num_workers();
        let is_real = !cfg!(feature = "simulated");
        let runtime = is_real.then(|| build(threads)).transpose()?;
        let background = runtime.as_ref().map_or(&foreground, Runtime::handle);
        let runtimes = Runtimes {
            background: background.clone(),
            foreground,
        };
        Ok((runtimes, BackgroundRuntime(runtime)))
    }
}

impl Drop for BackgroundRuntime {
    fn drop(&mut self) {
        self.0
            .take()
            .into_iter()
            .for_each(Runtime::shutdown_background);
    }
}

fn build(threads: usize) -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(threads).thread_name("background");
    // On other systems a priority belongs to the whole process.
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{getpriority_process, setpriority_process};
        let nice = getpriority_process(None)? + NICENESS;
        builder.on_thread_start(move || {
            if let Err(error) = setpriority_process(None, nice) {
                static WARNING: std::sync::Once = std::sync::Once::new();
                let what = "background work keeps its priority, so writers feel it more";
                WARNING.call_once(|| tracing::warn!(%error, "{what}; allow setpriority"));
            }
        });
    }
    builder.enable_all().build()
}

#[cfg(all(test, target_os = "linux", not(feature = "simulated")))]
#[tokio::test]
async fn only_the_threads_of_the_background_have_a_low_priority() {
    let nice = || rustix::process::getpriority_process(None).expect("a priority");
    let before = nice();
    let (runtimes, _running) = Runtimes::start().expect("threads");
    let both = async move || [nice(), crate::blocking(nice).await.expect("no panic")];
    let background = runtimes
        .background
        .spawn(async move { both().await })
        .await
        .expect("no panic");
    assert_eq!(background, [(before + NICENESS).min(19); 2]);
    assert_eq!(both().await, [before; 2]);
}
