//! The data directory across crashes, failing disks and upgrades.

mod disk_failures;
mod durability;
mod file_systems;
mod journal_size;
mod small_volume;
mod upgrades;
