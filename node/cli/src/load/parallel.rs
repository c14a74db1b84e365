//! Spreads the derivation of keys and the signing over all cores.

use bizra_node::background;
use bizra_node::parallel;

const ITEMS_PER_CORE_MIN: usize = 64;

/// Like [`Iterator::filter_map`]. The work has a low priority: on a machine shared with nodes, it must not delay them,
/// since remote clients would not.
pub(super) fn filter_map<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> Option<R> + Sync) -> Vec<R> {
    let run = || {
        // New threads inherit the priority, and the caller keeps its own.
        background::yield_here();
        parallel::map_pieces(items, ITEMS_PER_CORE_MIN, |piece| piece.iter().filter_map(&work).collect::<Vec<_>>())
    };
    let pieces = std::thread::scope(|scope| scope.spawn(run).join());
    pieces.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).into_iter().flatten().collect()
}
