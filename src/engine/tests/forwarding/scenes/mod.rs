//! Fixed sequences, for what the search does not see or once found only by chance.

mod aftermath;
mod backup;
mod events;
mod findings;
mod late;
mod missed;
mod outlasting_outages;
mod partitions;
mod resolves;
mod restarts;
mod site;
mod trials;
