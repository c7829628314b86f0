//! Splits a workload among several processes.
//!
//! Each share writes and reads topics of its own. So it checks its records alone, and times each
//! of them on one clock.

use super::{Pace, Workload, WorkloadError};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// One of `count` parts of a workload. `index` counts from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub index: u32,
    pub count: u32,
}

impl FromStr for Share {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |(index, count): (&str, &str)| index.parse().ok().zip(count.parse().ok());
        match text.split_once('/').and_then(parse) {
            Some((index, count)) if index < count && count <= 1000 => Ok(Share { index, count }),
            _ => Err("write INDEX/COUNT, such as 0/3, 1/3 or 2/3; the count is at most 1000"),
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

impl Share {
    /// Returns this share's part of `whole`. It takes whole topics if there are enough, and
    /// otherwise some ranges of each. The rate and the other amounts follow in proportion.
    pub fn of(self, whole: &Workload) -> Result<Workload, WorkloadError> {
        let count = self.count;
        let by_topics = whole.topics >= count;
        let units = if by_topics {
            whole.topics
        } else {
            whole.ranges
        };
        let problem = if matches!(whole.pace, Pace::Search { .. }) && count > 1 {
            Some("shares cannot search together; pass a --rate, and leave out --max-p99".into())
        } else if !by_topics && !whole.topic_names.is_empty() {
            Some(format!("{count} shares need {count} names in --topic"))
        } else {
            (units < count).then(|| format!("{count} shares need {count} --topics or --ranges"))
        };
        if let Some(problem) = problem {
            return Err(WorkloadError::Invalid(problem));
        }

        let scale = |amount: u64, by: u64, of: u32| {
            (u128::from(amount) * u128::from(by) / u128::from(of)) as u64
        };
        let [first, end] = [0, 1].map(|n| scale(units.into(), (self.index + n).into(), count));
        // The parts of all shares add up to the amount, unless a part would be 0.
        let part = |amount: u64| {
            (scale(amount, end, units) - scale(amount, first, units)).max(amount.min(1))
        };
        let small_part = |amount: u32| part(amount.into()) as u32;
        let mut own = whole.clone();
        if by_topics {
            own.topics = small_part(whole.topics);
            let names = whole.topic_names.get(first as usize..end as usize);
            own.topic_names = names.unwrap_or_default().to_vec();
        } else {
            own.ranges = small_part(whole.ranges);
            own.producers = small_part(whole.producers);
            own.members = small_part(whole.members);
        }
        own.window = small_part(whole.window);
        own.backlog_bytes = part(whole.backlog_bytes);
        if let Pace::Fixed(rate) = &mut own.pace {
            *rate = part(*rate);
        }
        Ok(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn thirds(topics: u32, ranges: u32) -> Result<Vec<Workload>, WorkloadError> {
        let whole = Workload {
            topics,
            ranges,
            producers: 4,
            pace: Pace::Fixed(1_000),
            ..Workload::default()
        };
        let share = |index| Share { index, count: 3 }.of(&whole);
        (0..3).map(share).collect()
    }

    #[test]
    fn shares_add_up_to_the_workload_and_load_each_range_alike() {
        let sizes = |topics, ranges| {
            let shares = thirds(topics, ranges).expect("enough ranges").into_iter();
            Vec::from_iter(shares.map(|it| (it.topics, it.ranges, it.producers, it.pace)))
        };
        let [few, many] = [300, 400].map(Pace::Fixed);
        let by_topics = [(3, 2, 4, few), (3, 2, 4, few), (4, 2, 4, many)];
        assert_eq!(sizes(10, 2), by_topics);
        let by_ranges = [(2, 3, 1, few), (2, 3, 1, few), (2, 4, 2, many)];
        assert_eq!(sizes(2, 10), by_ranges);
        assert!(thirds(2, 2).is_err());
    }

    #[test]
    fn an_index_lies_below_the_count() {
        assert_eq!("2/3".parse(), Ok(Share { index: 2, count: 3 }));
        for bad in ["3/3", "0/0", "1", "-1/2", "a/b"] {
            assert!(bad.parse::<Share>().is_err(), "{bad}");
        }
    }
}
