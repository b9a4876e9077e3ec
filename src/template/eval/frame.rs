//! The state of one running template: its variables, and its share of the rendering's limits.

use crate::template::{
    error::Error, machine::Machine, program::Unit, syntax::Site, value::Value, view::View,
};

/// The error is boxed to keep the results on the hot path small.
pub(super) type Evaluated<T> = Result<T, Box<Error>>;

/// The steps that setting up one variable slot costs.
const SLOT_COST: usize = 4;

pub(super) struct Frame<'a, 'm> {
    pub(super) machine: &'a mut Machine<'m>,
    pub(super) unit: &'a Unit,
    /// A slot is `None` until its declaration has run.
    pub(super) variables: Vec<Option<Value>>,
    /// The arguments of all calls in progress. Sharing one stack saves an allocation per call.
    pub(super) arguments: &'a mut Vec<Value>,
}

impl<'a, 'm> Frame<'a, 'm> {
    pub(super) fn new(
        machine: &'a mut Machine<'m>,
        arguments: &'a mut Vec<Value>,
        unit: &'a Unit,
        dot: View<'_>,
    ) -> Result<Self, String> {
        let mut variables = Vec::new();
        if unit.definition.slots > 0 {
            machine.spend(unit.definition.slots * SLOT_COST)?;
            variables.resize(unit.definition.slots, None);
            variables[0] = Some(dot.to_value());
        }
        Ok(Self { machine, unit, variables, arguments })
    }

    #[cold]
    pub(super) fn error(&self, site: Site, message: String) -> Box<Error> {
        Box::new(self.unit.error(site, message))
    }

    #[inline]
    pub(super) fn spend(&mut self, steps: usize, site: &Site) -> Evaluated<()> {
        self.machine.spend(steps).map_err(|message| self.error(*site, message))
    }

    /// Runs `inner` one level deeper. The depth limit keeps recursion within the stack.
    #[inline]
    pub(super) fn nested<T>(
        &mut self,
        site: &Site,
        inner: impl FnOnce(&mut Self) -> Evaluated<T>,
    ) -> Evaluated<T> {
        let limit = self.machine.environment.limits.depth;
        if self.machine.depth >= limit {
            return Err(self.error(*site, format!("exceeded maximum template depth ({limit})")));
        }
        self.machine.depth += 1;
        let result = inner(self);
        self.machine.depth -= 1;
        result
    }
}
