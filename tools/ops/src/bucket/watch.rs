//! Follows the bucket while an operation waits for it, and names the cause if the time runs out.

use crate::Progress;
use crate::error::{OpsError, Result};
use crate::health::{Finding, bucket_obstacle};
use seamlog::unstable::{BucketHealth, HealthState, Operator};
use std::time::{Duration, Instant};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Watch<'a> {
    admin: &'a Operator,
    progress: &'a Progress,
    began: Instant,
    timeout: Duration,
    /// What held the uploads up at the last look, as a sentence.
    cause: Option<String>,
}

impl<'a> Watch<'a> {
    pub fn new(admin: &'a Operator, timeout: Duration, progress: &'a Progress) -> Self {
        Watch {
            admin,
            progress,
            began: Instant::now(),
            timeout,
            cause: None,
        }
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() >= self.timeout
    }

    /// Repeats a request while its error is retryable and time is left, and shows the error.
    pub async fn retry<F>(&mut self, request: impl Fn() -> F) -> Result<()>
    where
        F: Future<Output = std::result::Result<(), seamlog::Error>>,
    {
        while let Err(error) = request().await {
            if !error.is_retryable() || self.is_late() {
                return Err(error.into());
            }
            self.wait(&format!("waiting: {error}")).await?;
        }
        Ok(())
    }

    /// Like [`Self::look_at_any`], but fails if the cluster only reads the bucket.
    pub async fn look(&mut self) -> Result<BucketHealth> {
        let mut bucket = self.look_at_any().await?;
        match bucket.read_only.take() {
            Some(why) => Err(OpsError::BucketReadOnly(why)),
            None => Ok(bucket),
        }
    }

    /// Returns the state of the bucket, and waits out a change of metad's leader. Fails if the
    /// cluster has no bucket.
    pub async fn look_at_any(&mut self) -> Result<BucketHealth> {
        loop {
            match self.admin.health().await {
                Ok(mut health) => match health.bucket.take() {
                    Some(bucket) => {
                        let obstacle = bucket_obstacle(health);
                        self.cause = obstacle.as_ref().map(Finding::sentence);
                        self.progress.explain(obstacle);
                        return Ok(bucket);
                    }
                    // A new leader may not have heard from the nodes yet.
                    None if health.copies.state == HealthState::Unknown => {}
                    None => return Err(OpsError::NoBucket),
                },
                Err(error) if error.is_retryable() => self.cause = Some(error.to_string()),
                Err(error) => return Err(error.into()),
            }
            self.wait("waiting for metad's leader").await?;
        }
    }

    /// Shows what the operation is `doing`, and pauses. Fails if the time has run out.
    pub async fn wait(&mut self, doing: &str) -> Result<()> {
        if self.is_late() {
            let slow =
                "nothing fails, so give it a longer --timeout, and watch `seam bucket status`";
            return Err(OpsError::BucketTimedOut {
                waited: self.timeout,
                doing: doing.to_owned(),
                cause: self.cause.take().unwrap_or_else(|| slow.to_owned()),
            });
        }
        self.progress.show(doing);
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(())
    }
}
