//! Events: the alerts of senders that push only when something happens.

mod checker;
mod scenarios;
mod sender;
mod simulation;
