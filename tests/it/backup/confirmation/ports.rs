//! An Alertmanager that advertises the wrong cluster port.

use super::{Receivers, fire, sidecar, wait_for_readiness};
use crate::harness::{Release, in_own_network};

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_default_port_is_tried_if_the_web_port_is_advertised() {
    let name = "the_default_port_is_tried_if_the_web_port_is_advertised";
    in_own_network(module_path!(), name, async {
        let receivers = Receivers::start().await;
        let advice = [
            "cluster port 127.0.0.1:9093 (the advertised port): ",
            "cluster port 127.0.0.1:9094 (the default port): ",
            "advertises its web port: set its --cluster.advertise-address",
        ];
        for (port, expected) in [(9094, &["1 confirmed"][..]), (9095, &advice)] {
            let flags = [
                "--web.listen-address=127.0.0.1:9093".to_owned(),
                "--cluster.advertise-address=127.0.0.1:9093".to_owned(),
                format!("--cluster.listen-address=127.0.0.1:{port}"),
            ];
            let mut alertmanager = receivers.alertmanager(Release::Newest, &flags).await;
            let tocsin = sidecar(&["127.0.0.1:9093".to_owned()]);
            let tocsin = tocsin.flag("--cluster.tcp-timeout=2s").start().await;
            fire(&tocsin, &["Delivered"]).await;
            wait_for_readiness(&tocsin, expected).await;
            alertmanager.kill().await;
        }
    })
    .await;
}
