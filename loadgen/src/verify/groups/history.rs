//! Checks what the members of one group get from a range, and what the group commits there.
//!
//! The caller notes each event when it happens, so the checks see all members in one order.

/// A broken promise, with the offset that shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Breach {
    /// A member has got a record after a later owner got one (invariant G1).
    TwoOwners(u64),
    /// An owner has got another record than the one after its last.
    Reordered(u64),
    /// A new owner has started after records that no member has got.
    Skipped(u64),
    /// A new owner has started before the group's commit.
    Repeated(u64),
    /// The group has committed records that no member has got.
    CommitAhead(u64),
}

#[derive(Clone, Debug, Default)]
pub struct RangeHistory {
    /// The offset after the last acked record.
    pub acked: u64,
    /// Whether the writer has its last ack.
    pub is_complete: bool,
    /// The highest commit that a router has described.
    pub committed: u64,
    /// How often the next record went to another member than the last one.
    pub handovers: u64,
    /// The offset after the highest record that any member has got.
    delivered: u64,
    last: Option<Delivery>,
}

#[derive(Clone, Copy, Debug)]
pub struct Delivery {
    /// The number of the member's join.
    pub member: u64,
    pub fencing_token: u64,
    pub offset: u64,
}

impl RangeHistory {
    pub fn deliver(&mut self, new: Delivery) -> Result<(), Breach> {
        let offset = new.offset;
        match self.last.replace(new) {
            Some(last) if new.fencing_token <= last.fencing_token => {
                if (new.member, new.fencing_token) != (last.member, last.fencing_token) {
                    return Err(Breach::TwoOwners(offset));
                } else if offset != last.offset + 1 {
                    return Err(Breach::Reordered(offset));
                }
            }
            _ if offset > self.delivered => return Err(Breach::Skipped(offset)),
            _ if offset < self.committed => return Err(Breach::Repeated(offset)),
            last => self.handovers += u64::from(last.is_some_and(|it| it.member != new.member)),
        }
        self.delivered = self.delivered.max(offset + 1);
        Ok(())
    }

    /// Notes a commit that a router has described. The group may have a later one by now.
    pub fn commit(&mut self, offset: u64) -> Result<(), Breach> {
        if offset > self.delivered {
            return Err(Breach::CommitAhead(offset));
        }
        self.committed = self.committed.max(offset);
        Ok(())
    }

    /// Returns whether the group has committed the end, and so has got every acked record.
    pub fn is_consumed(&self) -> bool {
        self.is_complete && self.committed == self.acked
    }
}

#[test]
fn each_broken_promise_is_found_and_an_uncommitted_record_may_come_again() {
    let delivery = |member, fencing_token, offset| Delivery {
        member,
        fencing_token,
        offset,
    };
    let mut range = RangeHistory::default();
    (range.acked, range.is_complete) = (3, true);
    for offset in 0..3 {
        assert_eq!(range.deliver(delivery(1, 5, offset)), Ok(()));
    }
    assert_eq!((range.commit(2), range.commit(1)), (Ok(()), Ok(())));
    assert_eq!(range.commit(4), Err(Breach::CommitAhead(4)));
    for (next, breach) in [
        (delivery(2, 4, 3), Breach::TwoOwners(3)),
        (delivery(2, 5, 3), Breach::TwoOwners(3)),
        (delivery(1, 5, 2), Breach::Reordered(2)),
        (delivery(1, 5, 4), Breach::Reordered(4)),
        (delivery(2, 6, 4), Breach::Skipped(4)),
        (delivery(2, 6, 1), Breach::Repeated(1)),
    ] {
        assert_eq!(range.clone().deliver(next), Err(breach));
    }
    assert_eq!(range.deliver(delivery(2, 6, 2)), Ok(()));
    assert_eq!((range.handovers, range.is_consumed()), (1, false));
    assert_eq!((range.commit(3), range.is_consumed()), (Ok(()), true));
}
