//! Tests `explain` against a real engine and a real history, on a virtual clock.

mod backup;
mod confirmation;
mod counters;
mod course;
mod escalations;
mod forwarding;
mod instance;
mod missing_evidence;
mod only_an_end;
mod period;
mod reasons;
mod report;
mod report_totals;
mod rules;
mod should_page;
mod simulation;
mod timeline;
mod verdicts;
