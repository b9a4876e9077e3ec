//! The running server: its listeners, APIs, metrics and clock.

mod access;
mod alertmanager_metrics;
mod api_v2;
mod clock;
mod dashboard;
mod operations;
mod reverse_proxy;
mod slips;
mod stalls;
mod ui_data;
mod web;
