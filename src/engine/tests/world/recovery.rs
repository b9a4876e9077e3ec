//! Checks that tocsin could recover its durable state.

use std::sync::Arc;

use crate::engine::Engine;
use crate::engine::tests::sim::Sim;
use crate::model::AtBackup;

/// Recovers copies from the journal and from a snapshot. The journal stays as it is, so that a
/// later crash depends on every record.
pub(super) fn assert_recoverable(sim: &Sim) {
    let engine = &sim.engine;
    let snapshot = engine.snapshot().into_bytes();
    let restored = Engine::restore(engine.limits.clone(), &snapshot[..]).unwrap();

    for (source, mut copy) in [("journal", sim.recovered()), ("snapshot", restored)] {
        copy.poll(sim.now);
        adopt_backup_states(&mut copy, engine);

        // The bytes cover all of these, but their difference is hard to read.
        assert_eq!(copy.delivery.needs, engine.delivery.needs, "from the {source}");
        assert_eq!(copy.backup.awaited, engine.backup.awaited, "from the {source}");
        assert_eq!(copy.backup.missed, engine.backup.missed, "from the {source}");
        let firings = |it: &Engine| it.backup.outcomes.as_ref().map(|open| open.stored());
        assert_eq!(firings(&copy), firings(engine), "from the {source}");
        assert!(
            copy.snapshot().into_bytes() == snapshot,
            "from the {source}: {:?}\nrunning: {:?}",
            copy.snapshot(),
            engine.snapshot()
        );
    }
}

/// Of a firing's state at the backup, only the paged receivers are durable. The rest depends on
/// recent requests to the Alertmanagers, which the journal leaves out.
fn adopt_backup_states(copy: &mut Engine, engine: &Engine) {
    let (Some(copy), Some(running)) = (&mut copy.backup.outcomes, &engine.backup.outcomes) else {
        return;
    };
    let paged = |backup: &AtBackup| match backup {
        AtBackup::Paged(receivers, _) => receivers.clone(),
        _ => Vec::new(),
    };

    for (copy, running) in copy.all.values_mut().zip(running.all.values()) {
        if paged(&copy.facts.backup) == paged(&running.facts.backup) {
            Arc::make_mut(&mut copy.facts).backup = running.facts.backup.clone();
        }
    }
}
