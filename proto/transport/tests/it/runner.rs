//! Tests that the runner's alarm follows a machine's deadlines.

use crate::world::soon;
use seamlog_transport::{clock::Clock, runner::Runner};
use seamlog_wire::{Machine, Tick};

/// Takes its next deadline as the input, and repeats it as an effect when it settles.
struct Sleeper(Option<Tick>);

impl Machine for Sleeper {
    type Input = Tick;
    type Effect = Tick;
    type Shared = ();

    fn take(&mut self, _: Tick, deadline: Tick, (): &(), _: &mut Vec<Tick>) {
        self.0 = Some(deadline);
    }

    fn settle(&mut self, _: Tick, (): &(), out: &mut Vec<Tick>) {
        out.extend(self.0);
    }

    fn next_deadline(&self) -> Option<Tick> {
        self.0
    }
}

#[tokio::test]
async fn an_earlier_deadline_wakes_a_task_that_already_waits() {
    let clock = Clock::new();
    let far = Tick(3_600_000_000);
    let mut runner = Runner::new(Sleeper(None), clock);
    // The second round sets a deadline that has already passed.
    for near in [Tick(20_000), Tick(0)] {
        runner.step(far, &());
        let alarm = runner.alarm.clone();
        let waiting = tokio::spawn(async move { alarm.rings().await });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        runner.step(near, &());
        soon("the alarm rings", waiting).await.unwrap();
        assert!(clock.now() >= near);
        assert!(std::iter::from_fn(|| runner.next_effect()).eq([far, near]));
    }
}
