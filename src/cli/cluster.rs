//! `tocsin cluster show`, compatible with amtool.

use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::amtool::{Amtool, Output, Table, json_line};
use crate::model::{ClusterStatus, PeerStatus, printable};

#[derive(Debug, Subcommand)]
pub(super) enum Cluster {
    /// Show the cluster's status and peers.
    Show(Show),
}

#[derive(Debug, Args)]
pub(super) struct Show {
    #[command(flatten)]
    amtool: Amtool,
}

impl Cluster {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let Self::Show(Show { amtool }) = self;
        amtool.run(async |client| {
            print!("{}", printable(&render(client.status().await?.cluster, amtool.output)?));
            Ok(ExitCode::SUCCESS)
        })
    }
}

fn render(cluster: ClusterStatus, output: Output) -> anyhow::Result<String> {
    if output == Output::Json {
        return Ok(json_line(&cluster)? + "\n");
    }
    let mut text =
        format!("Cluster Status:  {}\nNode Name:       {}\n", cluster.status, cluster.name);
    if output == Output::Extended {
        let mut peers = cluster.peers.unwrap_or_default();
        peers.sort_by_key(sort_key);
        let mut table = Table::new(&["Address", "Name"]);
        peers.into_iter().for_each(|peer| table.row([peer.address, peer.name]));
        text.push('\n');
        // amtool does not pad the last column of this table.
        text.extend(table.text().lines().map(|line| format!("{}\n", line.trim_end())));
    }
    Ok(text)
}

/// Sorts peers by IP address and port. Unparsable addresses come last, sorted as text.
fn sort_key(peer: &PeerStatus) -> (bool, [u8; 16], u16, String) {
    match peer.address.parse::<SocketAddr>() {
        Ok(address) => {
            let bytes = match address.ip() {
                IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
                IpAddr::V6(ip) => ip.octets(),
            };
            (false, bytes, address.port(), String::new())
        }
        Err(_) => (true, [0; 16], 0, peer.address.clone()),
    }
}
