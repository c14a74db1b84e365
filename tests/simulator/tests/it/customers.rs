//! The customer model.

use bizra_simulator::customers;

#[test]
fn customers_make_honest_origins_cautious_and_use_no_more_than_half_an_allowance() {
    let summary = customers::run(1..17);
    assert_eq!(summary.violations, []);
    assert!(summary.counts().iter().all(|(_, count)| *count > 0), "{summary:?}");
}
