//! `kubectl bizra status` as it is typed, on a network in each state that somebody is woken for.

use std::{
    path::{Path, PathBuf},
    time::Instant,
};

use bizra_e2e::{
    hosts::{Hosts, run},
    scene::{Scene, SceneError, small_network},
    stage::NETWORK,
    watch::lose,
};
use serde_json::{Value, json};

type Outcome = Result<(), SceneError>;

/// Somebody with a kubeconfig.
struct Person<'a> {
    scene: &'a Scene,
    kubeconfig: PathBuf,
}

impl Person<'_> {
    /// Exit code and all that was printed.
    async fn types(&self, command: &str) -> (Option<i32>, String) {
        let plugin = bizra_test_support::named("BIZRA_NODE_BINARY").with_file_name("kubectl-bizra");
        let mut plugin = tokio::process::Command::new(plugin);
        plugin.env("KUBECONFIG", &self.kubeconfig).args(["--namespace", &self.scene.namespace]);
        let output = plugin.args(command.split(' ')).output().await.unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    async fn orders(&self, command: &str) {
        let (code, said) = self.types(command).await;
        assert_eq!(code, Some(0), "{command}: {said}");
    }

    /// Asks once; the output must have this exit code and these words in their order.
    async fn reads(&self, state: &str, code: i32, words: &[&str]) {
        let asked = Instant::now();
        let (ended, said) = self.types("status").await;
        let took = asked.elapsed();
        println!("{state}, after {:.1} s:\n{said}", took.as_secs_f64());
        let rest = words.iter().try_fold(said.as_str(), |rest, words| Some(rest.split_once(words)?.1));
        assert!(ended == Some(code) && rest.is_some(), "{state}: {ended:?}, {words:?}");
    }

    async fn waits_until_all_is_well(&self) -> Outcome {
        let is_well = || async {
            let (code, said) = self.types("status").await;
            Ok(if code == Some(0) { Ok(()) } else { Err(said) })
        };
        self.scene.wait("all is well", 120, is_well).await
    }

    /// The same as another user, whose kubeconfig goes into this folder.
    fn acting_as(&self, user: &str, folder: &Path) -> Self {
        let mut config: Value = serde_yaml_ng::from_slice(&std::fs::read(&self.kubeconfig).unwrap()).unwrap();
        config["users"][0]["user"]["as"] = json!(user);
        let kubeconfig = folder.join(user);
        std::fs::write(&kubeconfig, config.to_string()).unwrap();
        Self { scene: self.scene, kubeconfig }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn status_reports_each_state() -> Outcome {
    let scene = Scene::start("status").await?;
    scene.apply(&small_network("status-1")?).await?;
    scene.wait_ready(NETWORK, 120).await?;
    let admin = Person { scene: &scene, kubeconfig: bizra_test_support::named("KUBECONFIG") };
    admin.waits_until_all_is_well().await?;
    admin.reads("healthy", 0, &["power in sync 4 of 4"]).await;

    let folder = tempfile::tempdir().unwrap();
    let guest = admin.acting_as("guest", folder.path());
    guest.reads("without any right", 2, &["cannot read networks", "forbidden"]).await;
    for what in ["role guest --verb=list --resource=networks,bizranodes", "rolebinding guest --role=guest --user=guest"]
    {
        let line = format!("kubectl --namespace {} create {what}", scene.namespace);
        run(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()).await?;
    }
    guest.reads("without the right to ask nodes", 2, &["no node could be queried", "no permission"]).await;

    let margin = "one more validator down stops the chain";
    admin.orders("fence demo-v3").await;
    admin.reads("one fenced", 1, &[margin, "demo-v3 is fenced"]).await;
    admin.orders("unfence demo-v3").await;
    admin.waits_until_all_is_well().await?;

    let cut = Hosts::embedded()?.cut_link(&scene.host_of("demo-v2").await?).await?;
    admin.reads("one cut off", 1, &[margin, "demo-v2 cannot be queried"]).await;
    cut.heal().await?;
    admin.waits_until_all_is_well().await?;

    let first = lose(&scene, &["demo-v0"]).await?;
    admin.reads("one down", 1, &[margin, "demo-v0 cannot be queried"]).await;
    let second = lose(&scene, &["demo-v1"]).await?;
    // A pause counts from its fourth second on.
    let is_halted = || async {
        let (_, said) = admin.types("status").await;
        Ok(if said.contains("THE CHAIN IS HALTED") { Ok(()) } else { Err(said) })
    };
    scene.wait("the status reports the halt", 30, is_halted).await?;
    admin.reads("halted", 1, &["THE CHAIN IS HALTED", "demo-v0 ", "demo-v1 "]).await;
    drop((first, second));
    scene.remove().await
}
