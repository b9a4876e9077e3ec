//! Gives the incidents of local routes their own group keys. A *local route* is one on which tocsin
//! notifies a receiver itself, beside the Alertmanagers.
//!
//! Services identify an incident by the group key. Suppose that two hosts group by `alertname`, and
//! both page for `DiskFull`. With Alertmanager's key, the first host's resolve would close the
//! incident while the second disk is still full. So the key contains tocsin's name.
//!
//! That name can change, as in an upgrade. A group keeps its key while its incident is open.

use super::group::GroupSlot;
use super::local_delivery::LocalDelivery;
use super::member::GroupMember;

impl LocalDelivery {
    /// Gives a group the key for the configured name, unless a receiver may know it under its old
    /// key.
    pub(super) fn update_key(&mut self, slot: GroupSlot) {
        let (Some(plan), Some(group)) = (&self.plan, self.dispatcher.group_mut(slot)) else {
            return;
        };
        let Some(route) = group.route.and_then(|index| plan.routes.get(index)) else { return };
        if group.members.iter().any(GroupMember::is_known) {
            return;
        }
        let key = route.options.key(&route.key, &group.labels);
        if group.key == key {
            return;
        }

        // A peer may have opened the incident.
        group.mark_logged(&self.nflog);
        let is_sending = group.flush.as_ref().is_some_and(|it| !it.unconfirmed_alerts().is_empty());
        if !is_sending && !group.members.iter().any(GroupMember::is_known) {
            group.key = key;
        }
    }
}
