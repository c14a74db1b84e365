//! Finds the strongest group of validators in which no two are in conflict, which is a maximum-weight clique.

use super::Key;

/// Bounds the search, because members choose the conflicts that they report. A search that ends early returns a valid
/// group that may not be the strongest, which can only delay maintenance.
const BRANCHES_MAX: u32 = 512;

/// Validators as a bit mask. A validator set has at most 128 members.
type Group = u128;

/// Returns the members of that group, each with its power. A conflict counts if either side reports it.
pub(super) fn strongest_group(members: &[(Key, u64)], in_conflict: impl Fn(&Key, &Key) -> bool) -> Vec<(Key, u64)> {
    let group = |includes: &dyn Fn(&Key) -> bool| -> Group {
        (0..Group::BITS).zip(members).filter(|(_, (key, _))| includes(key)).map(|(index, _)| 1 << index).sum()
    };
    let conflicts_of = |key| group(&|other| other != key && (in_conflict(key, other) || in_conflict(other, key)));
    let conflicts = members.iter().map(|(key, _)| conflicts_of(key)).collect();
    let mut search = Search { members, conflicts, best: 0, branches_left: BRANCHES_MAX };
    search.explore(group(&|_| true));
    indices(search.best).map(|index| members[index]).collect()
}

fn indices(group: Group) -> impl Iterator<Item = usize> {
    (0..group.bit_width() as usize).filter(move |index| (group >> index) & 1 == 1)
}

struct Search<'a> {
    members: &'a [(Key, u64)],
    conflicts: Vec<Group>,
    best: Group,
    branches_left: u32,
}

impl Search<'_> {
    fn power(&self, group: Group) -> u128 {
        indices(group).map(|index| u128::from(self.members[index].1)).sum()
    }

    /// Tries the group without the member that has the most conflicts, and then without that member's opponents.
    fn explore(&mut self, group: Group) {
        if self.power(group) <= self.power(self.best) {
            return;
        }
        let opponents = indices(group).map(|index| (index, self.conflicts[index] & group));
        match opponents.max_by_key(|(_, opponents)| opponents.count_ones()) {
            None | Some((_, 0)) => self.best = group,
            Some(_) if self.branches_left == 0 => {}
            Some((index, opponents)) => {
                self.branches_left -= 1;
                self.explore(group & !(1 << index));
                self.explore(group & !opponents);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bizra_test_support::random::Random;

    use super::*;

    #[test]
    fn the_group_is_as_strong_as_the_best_of_all_subsets() {
        for seed in 0..200 {
            let mut random = Random::new(seed);
            let members: Vec<(Key, u64)> = (0..8).map(|index| ([index; 32], 1 + random.below(5))).collect();
            let reports: Vec<bool> = (0..64).map(|_| random.percent(seed % 40)).collect();
            let in_conflict = |one: &Key, other: &Key| one != other && reports[usize::from(8 * one[0] + other[0])];
            let valid_power = |group: Vec<(Key, u64)>| {
                let is_valid = group.iter().all(|one| group.iter().all(|other| !in_conflict(&one.0, &other.0)));
                is_valid.then(|| group.iter().map(|one| one.1).sum::<u64>())
            };
            let subset = |mask: u8| members.iter().copied().filter(|(key, _)| mask & (1 << key[0]) != 0).collect();
            let best = (0..=u8::MAX).map(subset).filter_map(valid_power).max();
            assert_eq!(valid_power(strongest_group(&members, in_conflict)), best, "seed {seed}");
        }
    }

    #[test]
    fn false_reports_cost_no_more_power_than_their_senders_have() {
        let members: Vec<(Key, u64)> = (0..128).map(|index| ([index; 32], 1)).collect();
        assert_eq!(strongest_group(&members, |one, _| one[0] == 5), [&members[..5], &members[6..]].concat());
        assert_eq!(strongest_group(&members, |one, other| one[0] < 42 && other[0] == one[0] + 42).len(), 128 - 42);
    }
}
