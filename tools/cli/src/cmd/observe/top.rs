//! `seam top`: redraws a terminal with each sample, or prints samples one after another.

use super::{screen::Screen, view};
use crate::{global::Global, interrupt::Signals, output::Out, session, units};
use anyhow::Result;
use clap::Args;
use seam_ops::{activity, sample::Sampler};
use std::io::{IsTerminal, stdout};
use std::{cell::RefCell, time::Duration, time::Instant};

/// How often the command checks the terminal's size and the keyboard.
const REDRAW: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
In a terminal the view stays until you press q. It shows as many of the busiest topics, the largest
lags and the fullest disks as fit. Without a terminal, the command prints one whole sample.

ROLLS counts since the command began. SEALED is the size of one copy. LAG counts the records that a
group has not committed. A dash stands for a figure that nobody gave.

Examples:
  seam top
  seam top --count 60 --interval 1m > hour.txt
  seam top --json | jq '.groups[0]'                the largest lag")]
pub struct Top {
    /// The time between two samples. It grows if they take long.
    #[arg(long, value_name = "TIME", value_parser = units::parse_duration, default_value = "2s")]
    interval: Duration,
    /// Print this number of samples one after another, and exit.
    #[arg(long, short = 'n', value_name = "N")]
    count: Option<u64>,
}

impl Top {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let mut sampler = Sampler::connect(session::open(global)?.config(), global.wait).await?;
        if self.count.is_none() && !out.is_json() && stdout().is_terminal() {
            return self.live(sampler).await;
        }
        sampler.take().await?;
        activity::set(format!(
            "measuring rates for {}",
            units::span(self.interval)
        ));
        for _ in 0..self.count.unwrap_or(1) {
            sampler.rest(self.interval).await;
            let sample = sampler.take().await?;
            match out.is_json() {
                true => out.json_line(&sample)?,
                false => out.line(view::lines(&sample, usize::MAX).join("\n") + "\n")?,
            }
            out.flush()?;
        }
        Ok(())
    }

    /// Shows the latest sample until the user quits. While metad does not answer, the last sample
    /// stays and is marked as out of date.
    async fn live(&self, mut sampler: Sampler) -> Result<()> {
        let latest = RefCell::new((sampler.take().await?, Instant::now(), None));
        let mut sampling = std::pin::pin!(async {
            loop {
                sampler.rest(self.interval).await;
                match sampler.take().await {
                    Ok(sample) => *latest.borrow_mut() = (sample, Instant::now(), None),
                    Err(error) => latest.borrow_mut().2 = Some(error),
                }
            }
        });
        activity::clear();
        let mut signals = Signals::watch()?;
        let mut screen = Screen::open()?;
        while !screen.wants_to_quit() {
            screen.draw(|rows| {
                let (sample, at, error) = &*latest.borrow();
                let age = units::span(at.elapsed());
                let state = match error {
                    Some(error) => format!("OUT OF DATE by {age}: {error}"),
                    None if at.elapsed().saturating_sub(self.interval) > activity::QUIET => {
                        format!("OUT OF DATE by {age}: waiting for the cluster")
                    }
                    None => format!("every {}", units::span(self.interval)),
                };
                [
                    vec![format!("Seamlog (q quits), {state}")],
                    view::lines(sample, rows - 1),
                ]
                .concat()
            })?;
            tokio::select! {
                () = &mut sampling => {}
                () = tokio::time::sleep(REDRAW) => {}
                _ = signals.next() => break,
            }
        }
        Ok(())
    }
}
