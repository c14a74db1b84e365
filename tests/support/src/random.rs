//! A seeded, reproducible random number generator.

use std::time::Duration;

/// `SplitMix64`.
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns the next 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a number below `bound`, which must be positive.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.next_u64() % bound.max(1)
    }

    /// Returns a duration between `from` and `to` milliseconds.
    pub fn milliseconds(&mut self, from: u64, to: u64) -> Duration {
        // Use microsecond resolution, so that the result can fall between timer ticks.
        Duration::from_micros(from * 1_000 + self.below((to - from) * 1_000 + 1))
    }

    /// Returns true with a probability of `chance` percent.
    pub fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }

    /// Picks a subset of `nodes` validators: usually one, and sometimes several or all.
    pub fn victims(&mut self, nodes: usize) -> Vec<usize> {
        let count = match self.below(100) {
            0..55 => 1,
            55..75 => 2,
            75..85 => 3,
            _ => nodes,
        };
        let mut all: Vec<usize> = (0..nodes).collect();
        for position in (1..all.len()).rev() {
            all.swap(position, self.below(position as u64 + 1) as usize);
        }
        all.truncate(count.min(nodes));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn victims_are_reproducible_and_cover_every_node() {
        let draw = |seed| {
            let mut random = Random::new(seed);
            (0..200).map(|_| random.victims(4)).collect::<Vec<_>>()
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
        for node in 0..4 {
            assert!(draw(7).iter().any(|victims| victims == &[node]), "{node} alone");
        }
        assert!(draw(7).iter().any(|victims| victims.len() == 4), "all at once");
    }
}
