//! A replica leaves the Alertmanagers' cluster, and joins it again.

use super::{Link, World};
use crate::engine::{Cluster, DeliveryInput, Input};

impl World {
    /// The replica takes the first position of a cluster of its own, and the others move up.
    pub(crate) fn leave_cluster(&mut self, index: usize) {
        self.alertmanagers[index].broken.insert(Link::Gossip);
        self.assign_positions();
    }

    /// The replicas exchange their states when they connect.
    pub(crate) fn rejoin_cluster(&mut self, index: usize) {
        self.alertmanagers[index].broken.remove(&Link::Gossip);

        let mut members =
            Vec::from_iter(self.alertmanagers.iter_mut().filter(|it| it.has(Link::Gossip)));
        let events = Vec::from_iter(members.iter().flat_map(|it| it.state()));
        for member in &mut members {
            for event in &events {
                member.sim.handle(Input::Delivery(event.clone()));
            }
        }

        self.assign_positions();
    }

    fn assign_positions(&mut self) {
        let mut members = 0;
        for one in self.alertmanagers.iter_mut().filter(|it| !it.is_frozen) {
            let is_member = one.has(Link::Gossip);
            let cluster = Cluster { position: if is_member { members } else { 0 }, settled: true };
            members += u32::from(is_member);

            one.sim.cluster = cluster;
            one.sim.handle(Input::Delivery(DeliveryInput::ClusterChanged(cluster)));
        }
    }
}
