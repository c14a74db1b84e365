//! Divides CPU-bound work among the cores that the process may use (ADR 0068).

use std::num::NonZeroUsize;
use std::sync::LazyLock;
use std::thread;

/// Respects the CPU affinity and a container's CPU limit.
static CORES: LazyLock<usize> = LazyLock::new(|| thread::available_parallelism().map_or(1, NonZeroUsize::get));

/// Applies `work` to consecutive pieces of `items`, at most one for each core, and returns the results in order.
///
/// The first piece runs on the calling thread, and each other on a new one. Choose `piece_min` so that a piece takes
/// at least a millisecond. The number of pieces differs between nodes, so the combined result must not depend on it.
pub fn map_pieces<T: Sync, R: Send>(items: &[T], piece_min: usize, work: impl Fn(&[T]) -> R + Sync) -> Vec<R> {
    map_in((items.len() / piece_min).clamp(1, *CORES), items, &work)
}

fn map_in<T: Sync, R: Send>(pieces: usize, items: &[T], work: &(impl Fn(&[T]) -> R + Sync)) -> Vec<R> {
    let mut pieces = items.chunks(items.len().div_ceil(pieces).max(1));
    let first = pieces.next();
    thread::scope(|scope| {
        let spawn = |piece| thread::Builder::new().spawn_scoped(scope, move || work(piece)).map_err(|_| piece);
        let others: Vec<_> = pieces.map(spawn).collect();
        let others = others.into_iter().map(|other| match other {
            Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            // The process has reached its limit on threads.
            Err(piece) => work(piece),
        });
        first.map(work).into_iter().chain(others).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_is_processed_once_and_in_order_for_any_number_of_pieces() {
        for (count, pieces) in (0..20).flat_map(|count| (1..8).map(move |pieces| (count, pieces))) {
            let items: Vec<u32> = (0..count).collect();
            let results = map_in(pieces, &items, &<[u32]>::to_vec);
            assert!(results.len() <= pieces && results.concat() == items, "{pieces} pieces: {results:?}");
        }
    }

    #[test]
    fn only_enough_items_leave_the_calling_thread() {
        let threads = |count| map_pieces(&vec![(); count], 10, |_| thread::current().id());
        assert_eq!(threads(19), [thread::current().id()]);
        assert_eq!(threads(20).into_iter().collect::<std::collections::HashSet<_>>().len(), CORES.min(2));
    }
}
