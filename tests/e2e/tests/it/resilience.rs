//! The faults that would do the most harm if the operator mishandled them. They share one network, so that `make test` can afford them.

use bizra_e2e::{scene::SceneError, stage::Stage};
use serde_json::json;

use crate::{changes, faults, healing, replacement};

#[tokio::test(flavor = "multi_thread")]
async fn a_network_serves_clients_through_crashes_corruption_a_drain_a_lost_key_and_an_upgrade()
-> Result<(), SceneError> {
    // A new key takes effect at the end of an epoch.
    let short_epochs = json!({"epochBlocks": 32});
    let mut stage =
        Stage::start("resilience", |network| network["spec"]["genesis"]["parameters"] = short_epochs).await?;
    faults::lose_pod_process_and_link(&mut stage).await?;
    healing::corrupt_database(&mut stage, "demo-v0").await?;
    changes::drain_two_hosts(&mut stage).await?;
    replacement::replace_key(&mut stage, "demo-v3").await?;
    changes::upgrade(&mut stage).await?;
    stage.finish().await
}
