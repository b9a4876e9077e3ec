//! Events: the alerts of senders that push only when something happens.

mod backup;
mod checker;
mod kept;
mod observed;
mod resolves;
mod run;
mod scenarios;
mod script;
mod sender;
mod simulation;
mod site;
